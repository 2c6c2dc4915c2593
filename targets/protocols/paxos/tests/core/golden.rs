//! Golden scripts, named after the situations in the papers.

use splitbrain_stage::scripts;

use crate::cluster::PaxosAct;

scripts! { PaxosAct:
    acceptor_acceptance_waits_for_the_disk
    acceptor_promise_outlives_a_restart
    acceptor_refuses_an_earlier_ballot
    forward_repeated_by_the_network_is_taken_once
    leader_cut_off_node_disturbs_nobody
    leader_phase_1_once_for_many_slots
    leader_refused_for_a_failed_ballot_leads_on
    leader_without_a_majority_gives_up
    learner_lacking_a_slot_asks_for_it
    learner_needs_a_slot_that_nobody_proposed_in
    learner_slots_chosen_out_of_order_are_applied_in_order
    phase_1_accepted_value_is_proposed_again
    phase_1_gap_is_filled_with_a_noop
    phase_1_value_of_the_highest_ballot_wins
    read_local_is_stale_behind_a_partition
    read_local_refused_until_caught_up_after_restart
    rivals_request_that_lost_its_slot_gets_another
    rivals_starve_each_other
    rivals_with_a_leader_both_are_served
    snapshot_brings_a_node_that_lacks_too_much
}
