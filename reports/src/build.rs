//! The build of the system that a run tested.

use std::fmt;

use serde::{Deserialize, Serialize};

/// How many hexadecimal digits of the digest are displayed.
const DIGEST_CHARS: usize = 12;
/// How many characters of the label and of the version are displayed.
const TEXT_CHARS: usize = 48;

/// Identifies the tested code. Two runs tested the same build if their values are equal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Build {
    /// The output of the system's version command, trimmed, bounded in length and without secrets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The SHA-256 over the system's programs or images, in hexadecimal. An existing cluster has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
    /// The value of `--build`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
}

/// One short line, such as `nightly-42, 1.4.0-7-gabc1234, digest 3f9a1c07be52`.
impl fmt::Display for Build {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let first_line = |text: &String| {
            let line = text.lines().next()?.trim().replace(char::is_control, " ");
            let ellipsis = if line.chars().count() > TEXT_CHARS {
                "…"
            } else {
                ""
            };
            Some(format!("{line:.TEXT_CHARS$}{ellipsis}"))
        };
        let mut parts: Vec<String> = self
            .label
            .iter()
            .chain(&self.version)
            .filter_map(first_line)
            .collect();
        parts.dedup();
        parts.extend(
            self.digest
                .iter()
                .map(|digest| format!("digest {digest:.DIGEST_CHARS$}")),
        );
        match parts.is_empty() {
            true => f.pad("unidentified"),
            false => f.pad(&parts.join(", ")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_is_displayed_as_one_short_line() {
        let build = Build {
            version: Some("store 1.4.0\nbuilt with Go".into()),
            digest: Some("3f9a1c07be52".repeat(5)),
            label: Some("x".repeat(100)),
        };
        let expected = format!("{}…, store 1.4.0, digest 3f9a1c07be52", "x".repeat(TEXT_CHARS));
        assert_eq!(build.to_string(), expected);
        assert_eq!(Build::default().to_string(), "unidentified");
    }
}
