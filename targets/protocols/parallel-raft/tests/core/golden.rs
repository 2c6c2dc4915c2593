//! Golden scripts, named after the situations in the papers.

use splitbrain_stage::scripts;

use crate::cluster::ParallelRaftAct;

scripts! { ParallelRaftAct:
    append_acknowledgement_waits_for_the_disk
    append_out_of_order_is_acknowledged_at_once
    apply_overtakes_a_missing_entry_of_another_key
    apply_transaction_waits_for_all_its_keys
    apply_waits_for_a_missing_entry_of_the_same_key
    catch_up_by_a_snapshot_keeps_what_was_applied_behind_it
    commit_of_a_later_entry_comes_first
    election_ghost_stays_dead
    election_hole_that_no_voter_can_fill_is_passed_over
    election_merge_brings_what_the_new_leader_lacks
    election_needs_what_the_voters_no_longer_hold
    forward_repeated_by_the_network_is_taken_once
    leader_takes_nothing_new_until_the_merged_log_is_committed
    read_index_of_a_key_that_the_log_has_forgotten_waits_for_all
    read_index_waits_for_its_own_key_only
    read_local_refused_until_caught_up_after_restart
    read_local_shows_a_later_write_without_an_earlier_one
    read_log_waits_for_its_own_key_only
    snapshot_waits_until_nothing_is_missing
}
