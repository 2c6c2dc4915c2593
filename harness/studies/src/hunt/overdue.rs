//! Runs in progress whose cluster should have recovered by now. It may have lost its service.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::pacing::Times;
use super::script::RECOVERY_PHASES;
use crate::store::RunDirectory;
use crate::trials::retention::runs_in;

/// On a busy host, even a fast cluster may take this long to recover.
const RECOVERY_MIN: Duration = Duration::from_secs(10);

/// The runs in `store` that have healed all their faults, and have been waiting for longer than a recovery takes.
pub(super) fn runs(store: &Path, times: Times, speed: u32) -> Vec<PathBuf> {
    let usual = RECOVERY_MIN.max(Duration::from_millis(RECOVERY_PHASES * times.phase_ms()) / speed);
    let waited = |run: &Path| {
        let file = RunDirectory::open(run).ok()?.recovering();
        file.metadata().and_then(|it| it.modified()).ok()?.elapsed().ok()
    };
    let mut runs = runs_in(store);
    runs.retain(|run| waited(run) > Some(usual));
    runs
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn only_a_run_that_has_waited_for_several_elections_is_overdue() {
        let store = tempfile::tempdir().unwrap();
        let [_under_load, _recovering, late] = [None, Some(0), Some(600)].map(|waited_s: Option<u64>| {
            let run = RunDirectory::create(store.path(), "hunt", "time", waited_s.unwrap_or(1), &[]).unwrap();
            File::create(run.test_json()).unwrap();
            if let Some(seconds) = waited_s {
                let since = SystemTime::now() - Duration::from_secs(seconds);
                File::create(run.recovering())
                    .unwrap()
                    .set_modified(since)
                    .unwrap();
            }
            run.path().to_owned()
        });
        assert_eq!(runs(store.path(), Times::FAST, 1), [late]);
        let slow = Times {
            failover_ms: 300_000,
            ..Times::FAST
        };
        assert_eq!([1, 10].map(|speed| runs(store.path(), slow, speed).len()), [0, 1]);
    }
}
