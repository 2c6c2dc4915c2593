//! Golden scripts, each named `subject_condition_outcome`.

use splitbrain_stage::scripts;

use crate::cluster::ZabAct;

scripts! { ZabAct:
    broadcast_batch_shares_a_sync
    broadcast_commit_waits_for_a_quorum
    broadcast_committed_write_survives_its_leader
    broadcast_counter_used_up_begins_an_epoch
    broadcast_leader_without_quorum_steps_down
    broadcast_lost_frames_are_sent_again
    broadcast_write_commits_and_is_answered
    discovery_epoch_is_above_all_that_a_quorum_accepted
    discovery_later_promise_brings_a_later_epoch
    discovery_leader_behind_its_followers_gives_up
    discovery_promise_waits_for_the_disk
    election_cut_off_server_does_not_lead
    election_equal_histories_greatest_myid_leads
    election_latest_history_leads
    election_lone_server_elects_nobody
    election_restarted_server_joins_the_leader
    election_single_server_leads_alone
    observer_is_informed_and_serves
    observer_is_no_part_of_a_quorum
    read_local_is_stale_behind_a_partition
    read_quorum_needs_a_quorum
    read_refused_while_looking
    read_sync_is_stale_at_an_isolated_leader
    read_sync_waits_behind_outstanding_proposals
    session_server_that_is_behind_refuses
    sync_crash_before_the_history_is_on_disk_changes_nothing
    sync_diff_brings_what_is_missing
    sync_history_is_taken_over_when_it_is_on_disk
    sync_snap_when_the_log_does_not_reach_back
    sync_trunc_and_diff
    sync_trunc_deletes_what_was_never_committed
}
