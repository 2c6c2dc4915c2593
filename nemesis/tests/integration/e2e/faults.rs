//! Every fault on real processes, seen from the outside. See `scenarios/` for what is checked.

use crate::support::succeed;

#[test]
fn network_of_many_nodes_connects_all() {
    succeed(&["network", "40"]);
}

#[test]
fn what_nodes_say_to_each_other_is_heard_and_nothing_else() {
    succeed(&["hear"]);
}

#[test]
fn process_is_started_paused_killed_and_its_death_told() {
    succeed(&["process"]);
}

#[test]
fn a_node_of_several_processes_is_struck_whole() {
    succeed(&["group"]);
}

#[test]
fn partition_cuts_what_its_grudge_says_and_heals() {
    succeed(&["partition"]);
}

#[test]
fn cut_parts_what_its_grudge_says_and_heals() {
    succeed(&["cut"]);
}

#[test]
fn clients_are_cut_off_from_nodes_and_nodes_are_not_from_each_other() {
    succeed(&["clients"]);
}

#[test]
fn flapping_links_go_down_and_up() {
    succeed(&["flapping"]);
}

#[test]
fn loss_loses_its_share_and_nothing_else() {
    succeed(&["loss"]);
}

#[test]
fn impaired_links_do_to_packets_what_they_should_and_nothing_else() {
    for kind in ["delay", "reorder", "duplicate", "corrupt"] {
        succeed(&["impair", kind]);
    }
}

#[test]
#[ignore = "needs tc; run make test-systems"]
fn impairments_are_had_together_and_proven_one_by_one() {
    succeed(&["impair-together"]);
}

#[test]
#[ignore = "needs tc; run make test-systems"]
fn slow_links_are_confirmed_alone_and_in_a_schedule() {
    succeed(&["impair", "slow"]);
    succeed(&["conduct", "1", "1"]);
}

#[test]
fn clocks_go_wrong_by_what_was_meant_and_right_again() {
    succeed(&["clock"]);
}

#[test]
fn traitors_lie_as_long_as_they_are_told_to() {
    succeed(&["traitor"]);
}

#[test]
fn kill_ends_processes_and_starts_others() {
    succeed(&["kill"]);
}

#[test]
fn pause_stops_processes_and_continues_them() {
    succeed(&["pause"]);
}

#[test]
fn terminate_lets_processes_end_by_themselves_and_kills_those_that_do_not() {
    succeed(&["terminate"]);
}

#[test]
fn crash_loop_kills_one_process_after_the_other() {
    succeed(&["crash-loop"]);
}

#[test]
fn slow_cpu_leaves_a_fifth_of_the_time_and_yields_to_pauses() {
    succeed(&["slow-cpu"]);
}

#[test]
fn memory_is_denied_and_given_back() {
    succeed(&["memory"]);
}

#[test]
fn overlapping_faults_heal_in_either_order() {
    succeed(&["overlap"]);
}

#[test]
fn fault_without_a_leader_to_strike_says_so() {
    succeed(&["leaderless"]);
}

#[test]
fn node_that_stops_too_late_is_resumed() {
    succeed(&["late"]);
}

#[test]
fn schedule_is_carried_out_and_all_faults_are_proven() {
    for group in ["0", "2"] {
        succeed(&["conduct", group, "1"]);
    }
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn schedule_of_disk_faults_is_carried_out_and_all_are_proven() {
    for seed in ["1", "2"] {
        succeed(&["conduct", "3", seed]);
    }
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn databases_find_on_a_disk_what_they_know_of_others() {
    succeed(&["files"]);
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn every_way_to_sync_makes_data_durable() {
    succeed(&["syncs"]);
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn power_failure_takes_what_was_not_synced_and_a_kill_does_not() {
    succeed(&["power"]);
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn torn_write_keeps_a_part_of_what_was_not_synced() {
    succeed(&["torn-write"]);
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn refusing_disks_excuse_nodes_that_fail_cleanly_and_no_others() {
    succeed(&["refusing"]);
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn a_node_that_keeps_serving_after_a_disk_error_is_not_restarted() {
    succeed(&["surviving"]);
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn slow_disk_delays_syncs() {
    succeed(&["slow-disk"]);
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn corrupt_log_is_noticed_and_given_back() {
    succeed(&["corrupt-file"]);
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn node_that_goes_on_with_a_corrupted_file_is_kept_down() {
    succeed(&["unnoticed"]);
}

#[test]
fn isolated_leader_is_left_alone_while_all_others_are_killed() {
    succeed(&["alone"]);
}

#[test]
fn faults_that_come_late_keep_their_order() {
    succeed(&["in-order"]);
}

#[test]
fn stop_request_heals_at_once() {
    succeed(&["interrupt"]);
}

#[test]
fn node_that_dies_by_itself_is_reported_and_left_dead() {
    succeed(&["death"]);
}

#[test]
fn failing_fault_is_an_error_and_the_others_heal() {
    succeed(&["broken"]);
}
