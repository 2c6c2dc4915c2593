//! Golden scripts, each named `subject_condition_outcome`.

use splitbrain_stage::scripts;

use crate::cluster::GossipAct;

scripts! { GossipAct:
    anti_entropy_brings_what_a_lost_rumour_missed
    anti_entropy_goes_both_ways_after_a_partition
    anti_entropy_large_difference_comes_in_pieces
    anti_entropy_overtaken_updates_are_not_sent
    anti_entropy_same_digest_is_not_answered
    counter_goes_both_ways_at_every_node
    disk_crash_before_sync_loses_what_nobody_heard_of
    disk_rewritten_log_holds_what_counts
    disk_write_is_answered_when_it_is_synced
    id_of_every_life_is_another
    mutant_digest_claims_gaps_misses_an_element
    refused_what_takes_agreement
    register_later_write_wins_whichever_arrives_last
    register_write_after_a_read_is_later
    rumour_reaches_all_and_dies
}
