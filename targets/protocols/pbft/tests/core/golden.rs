//! Golden scripts, named after the situations in the papers.

use splitbrain_stage::scripts;

use crate::cluster::PbftAct;

scripts! { PbftAct:
    agreement_request_goes_through_three_phases
    agreement_request_that_nobody_made_is_not_accepted
    agreement_two_values_at_one_number_get_no_quorum
    checkpoint_brings_a_node_that_lacks_too_much
    checkpoint_that_a_quorum_has_moves_the_water_marks
    client_waits_for_f_plus_1_equal_answers
    read_local_is_stale_behind_a_partition
    read_only_is_ordered_where_answers_differ
    restart_primary_gives_up_its_view
    view_change_keeps_what_was_prepared
    view_change_one_impatient_node_changes_nothing
}
