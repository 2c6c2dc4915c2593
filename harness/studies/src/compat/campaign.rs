//! The released functions that format the results of a campaign. They know no builds and no bugs.

use crate::campaign::findings::Findings;
use crate::campaign::report::Report;
use crate::failure::Result;

/// See [`Report::text`].
#[must_use]
pub fn text(findings: &Findings, width: usize) -> String {
    Report::from(findings.clone()).text(width)
}

/// See [`Report::markdown`].
#[must_use]
pub fn markdown(findings: &Findings, max: usize) -> String {
    Report::from(findings.clone()).markdown(max)
}

/// See [`Report::junit`].
///
/// # Errors
/// As that.
pub fn junit(findings: &Findings) -> Result<String> {
    Report::from(findings.clone()).junit()
}

/// See [`Report::prometheus`].
#[must_use]
pub fn prometheus(findings: &Findings) -> String {
    Report::from(findings.clone()).prometheus()
}
