//! Tests every fault on real processes. The assertions are in `scenarios/`.

use crate::support::succeed;

#[test]
fn network_of_many_nodes_connects_all() {
    succeed(&["network", "40"]);
}

#[test]
fn process_is_started_paused_and_killed_and_its_exit_is_reported() {
    succeed(&["process"]);
}

#[test]
fn faults_affect_all_processes_of_a_node() {
    succeed(&["group"]);
}

#[test]
fn partition_blocks_the_links_of_its_grudge_and_heals() {
    succeed(&["partition"]);
}

#[test]
fn cut_blocks_the_links_of_its_grudge_and_heals() {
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
fn loss_drops_the_requested_fraction_on_targeted_links_only() {
    succeed(&["loss"]);
}

#[test]
fn impairments_affect_targeted_links_only() {
    for kind in ["delay", "reorder", "duplicate", "corrupt"] {
        succeed(&["impair", kind]);
    }
}

#[test]
#[ignore = "needs tc; run make test-systems"]
fn overlapping_impairments_are_confirmed_independently() {
    succeed(&["impair-together"]);
}

#[test]
#[ignore = "needs tc; run make test-systems"]
fn slow_links_are_confirmed_alone_and_in_a_schedule() {
    succeed(&["impair", "slow"]);
    succeed(&["conduct", "1", "1"]);
}

#[test]
fn clocks_are_skewed_as_requested_and_healed() {
    succeed(&["clock"]);
}

#[test]
fn nodes_are_byzantine_only_during_the_fault() {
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
fn terminate_kills_only_processes_that_ignore_sigterm() {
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
fn memory_is_limited_and_restored() {
    succeed(&["memory"]);
}

#[test]
fn overlapping_faults_heal_in_either_order() {
    succeed(&["overlap"]);
}

#[test]
fn fault_reports_that_no_leader_was_known() {
    succeed(&["leaderless"]);
}

#[test]
fn node_that_stops_too_late_is_resumed() {
    succeed(&["late"]);
}

#[test]
fn all_faults_of_a_schedule_are_confirmed() {
    for group in ["0", "2"] {
        succeed(&["conduct", group, "1"]);
    }
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn all_disk_faults_of_a_schedule_are_confirmed() {
    for seed in ["1", "2"] {
        succeed(&["conduct", "3", seed]);
    }
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn disk_supports_the_file_operations_of_databases() {
    succeed(&["files"]);
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn every_way_to_sync_makes_data_durable() {
    succeed(&["syncs"]);
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn unsynced_data_survives_a_kill_but_not_a_power_failure() {
    succeed(&["power"]);
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn torn_write_keeps_a_part_of_what_was_not_synced() {
    succeed(&["torn-write"]);
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn disk_errors_explain_only_clean_exits() {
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
fn corrupt_log_is_detected_and_restored() {
    succeed(&["corrupt-file"]);
}

#[test]
#[ignore = "needs /dev/fuse; run make test-systems"]
fn node_whose_corrupted_file_was_modified_is_kept_down() {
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
fn a_fault_that_awaits_a_packet_outlasts_the_wait_of_another() {
    succeed(&["postponed"]);
}

#[test]
fn stop_request_heals_at_once() {
    succeed(&["interrupt"]);
}

#[test]
fn crashed_node_is_reported_and_not_restarted() {
    succeed(&["death"]);
}

#[test]
fn failing_fault_is_an_error_and_the_others_heal() {
    succeed(&["broken"]);
}
