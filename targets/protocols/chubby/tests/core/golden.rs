//! Golden scripts, named after the situations in the paper.

use splitbrain_stage::scripts;

use crate::act::ChubbyAct;

scripts! { ChubbyAct:
    cache_read_again_asks_nobody
    fail_over_calls_wait_out_the_grace_period
    fail_over_master_waits_for_sessions_it_inherits
    lock_delay_begins_when_the_holder_has_failed
    master_cut_off_answers_nothing_when_its_lease_is_over
    session_cut_off_empties_its_cache_when_its_lease_is_over
    write_waits_for_caches_to_drop_the_file
    write_waits_out_the_lease_of_a_node_that_was_cut_off
}
