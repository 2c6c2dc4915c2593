//! Probing what the host allows, before a run depends on it.

use std::fs::File;
use std::io::Read;
use std::os::fd::AsFd;

use nix::fcntl::OFlag;
use nix::sys::wait::waitpid;
use nix::unistd::pipe2;

use super::diagnosis::{self, Report};
use super::init::{self, Created};
use super::{SandboxError, failure, signals};
use crate::host_feature::{FeatureError, HostFeature};

/// What this host allows the current user to do.
#[derive(Debug)]
pub struct Probe {
    /// Whether the sandbox needs a user namespace, as it does for unprivileged users.
    pub user_namespace: bool,
    /// Whether a sandbox can be created.
    pub sandbox: Result<(), SandboxError>,
    /// The host features that do not work in it, with the reasons. None is tried if there is no sandbox.
    pub missing: Vec<(HostFeature, FeatureError)>,
}

impl Probe {
    /// Why `host_feature` cannot be used here, if it cannot.
    #[must_use]
    pub fn unavailable(&self, host_feature: HostFeature) -> Option<&FeatureError> {
        let mut missing = self.missing.iter();
        missing.find_map(|(missing, error)| (*missing == host_feature).then_some(error))
    }
}

/// Creates a temporary sandbox, and tries every [`HostFeature`] in it. This takes tens of milliseconds.
///
/// # Errors
/// If the program already has threads, or a pipe cannot be created. Restrictions of the host are reported in
/// the [`Probe`].
pub fn probe() -> Result<Probe, SandboxError> {
    probe_only(&HostFeature::ALL)
}

/// Like [`probe`], but faster: it tries only these features, and reports no other as lacking.
///
/// # Errors
/// As [`probe`].
pub fn probe_only(host_features: &[HostFeature]) -> Result<Probe, SandboxError> {
    diagnosis::require_single_thread()?;
    let (read, write) = pipe2(OFlag::O_CLOEXEC).map_err(|errno| failure("creating a pipe", errno))?;
    let mask = signals::block()?;
    let created = init::create(&[], None);
    let sandbox = match created {
        Ok(Created::Init(init)) => {
            drop(read);
            init.run(|| {
                // The parent's mask would be inherited by iptables.
                let _ = mask.thread_set_mask();
                for (index, host_feature) in HostFeature::ALL.into_iter().enumerate() {
                    if host_features.contains(&host_feature)
                        && let Err(error) = host_feature.probe()
                    {
                        let line = format!("{index} {}\n", error.to_string().replace('\n', " "));
                        let _ = nix::unistd::write(write.as_fd(), line.as_bytes());
                    }
                }
                0
            })
        }
        Ok(Created::Supervisor(sandbox)) => Ok(sandbox),
        Err(error) => Err(error),
    };
    drop(write);
    let mut errors = String::new();
    let sandbox = sandbox.and_then(|sandbox| {
        let report = Report::receive(sandbox.report);
        let _ = File::from(read).read_to_string(&mut errors);
        waitpid(sandbox.pid, None).map_err(|errno| failure("waiting for the sandbox process", errno))?;
        report.map_or(Ok(()), |report| Err(report.diagnose()))
    });
    mask.thread_set_mask()
        .map_err(|errno| failure("restoring the signal mask", errno))?;
    Ok(Probe {
        user_namespace: diagnosis::needs_user_namespace(),
        sandbox,
        missing: errors.lines().filter_map(missing).collect(),
    })
}

/// Parses a line from the sandbox: the feature's number and its error.
fn missing(line: &str) -> Option<(HostFeature, FeatureError)> {
    let (index, message) = line.split_once(' ')?;
    let host_feature = *HostFeature::ALL.get(index.parse::<usize>().ok()?)?;
    Some((host_feature, host_feature.parse_error(message.to_owned())))
}
