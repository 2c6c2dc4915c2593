//! Golden scripts, each named `subject_condition_outcome`.

use splitbrain_stage::scripts;

use crate::cluster::QuorumAct;

scripts! { QuorumAct:
    hand_off_sloppy_quorum_misses_an_acknowledged_write
    read_atomic_writes_back_before_it_answers
    read_one_is_stale_behind_a_partition
    read_quorum_beside_a_slow_write_shows_new_then_old
    read_repair_brings_a_replica_up_to_date
    waro_half_done_write_is_seen_at_some_nodes
    write_takes_a_version_above_what_a_quorum_holds
    write_versions_of_a_restarted_node_are_new
    write_waits_for_the_disks_of_a_quorum
    write_without_a_quorum_is_given_up
}
