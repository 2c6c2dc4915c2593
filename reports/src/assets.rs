//! The embedded style sheets and scripts, and the Content Security Policy that allows only them.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest, Sha256};

/// The style sheets of a run's page, in the order of the cascade.
pub(crate) const STYLES: [&str; 6] = [
    include_str!("../assets/tokens.css"),
    include_str!("../assets/page.css"),
    include_str!("../assets/timeline.css"),
    include_str!("../assets/messages.css"),
    include_str!("../assets/event_log.css"),
    include_str!("../assets/print.css"),
];

/// The style sheets of a comparison's page.
pub(crate) const COMPARISON_STYLES: [&str; 4] = [
    include_str!("../assets/tokens.css"),
    include_str!("../assets/page.css"),
    include_str!("../assets/comparison.css"),
    include_str!("../assets/print.css"),
];

/// The scripts of a comparison's page.
pub(crate) const COMPARISON_SCRIPTS: [&str; 1] = [include_str!("../assets/copy.js")];

/// The style sheets of a campaign's page.
pub(crate) const CAMPAIGN_STYLES: [&str; 4] = [
    include_str!("../assets/tokens.css"),
    include_str!("../assets/page.css"),
    include_str!("../assets/campaign.css"),
    include_str!("../assets/print.css"),
];

/// The scripts of a campaign's page, in dependency order.
pub(crate) const CAMPAIGN_SCRIPTS: [&str; 6] = [
    include_str!("../assets/copy.js"),
    include_str!("../assets/window.js"),
    include_str!("../assets/sortable.js"),
    include_str!("../assets/grid.js"),
    include_str!("../assets/runs_table.js"),
    include_str!("../assets/campaign.js"),
];

/// The scripts of a run's page, in dependency order.
pub(crate) const SCRIPTS: [&str; 15] = [
    include_str!("../assets/copy.js"),
    include_str!("../assets/columns.js"),
    include_str!("../assets/window.js"),
    include_str!("../assets/filters.js"),
    include_str!("../assets/layout.js"),
    include_str!("../assets/folds.js"),
    include_str!("../assets/draw.js"),
    include_str!("../assets/run_painter.js"),
    include_str!("../assets/details.js"),
    include_str!("../assets/table.js"),
    include_str!("../assets/gestures.js"),
    include_str!("../assets/stage.js"),
    include_str!("../assets/timeline.js"),
    include_str!("../assets/messages.js"),
    include_str!("../assets/event_log.js"),
];

/// The style sheets of the page of a checked history.
pub(crate) const CHECK_STYLES: [&str; 5] = [
    include_str!("../assets/tokens.css"),
    include_str!("../assets/page.css"),
    include_str!("../assets/timeline.css"),
    include_str!("../assets/check.css"),
    include_str!("../assets/print.css"),
];

/// The scripts of the page of a checked history, in dependency order.
pub(crate) const CHECK_SCRIPTS: [&str; 13] = [
    include_str!("../assets/columns.js"),
    include_str!("../assets/window.js"),
    include_str!("../assets/draw.js"),
    include_str!("../assets/details.js"),
    include_str!("../assets/table.js"),
    include_str!("../assets/gestures.js"),
    include_str!("../assets/stage.js"),
    include_str!("../assets/history_ops.js"),
    include_str!("../assets/history_lanes.js"),
    include_str!("../assets/linearizations.js"),
    include_str!("../assets/history_painter.js"),
    include_str!("../assets/history_table.js"),
    include_str!("../assets/history_view.js"),
];

/// The style sheets of the lists of a store, which have no script.
pub(crate) const STORE_STYLES: [&str; 3] = [
    include_str!("../assets/tokens.css"),
    include_str!("../assets/page.css"),
    include_str!("../assets/store.css"),
];

/// The scripts of all stored pages: those of runs, comparisons and campaigns.
fn all_scripts() -> Vec<&'static str> {
    [
        &SCRIPTS[..],
        &COMPARISON_SCRIPTS,
        &CAMPAIGN_SCRIPTS,
        &CHECK_SCRIPTS,
    ]
    .concat()
}

/// The style sheets of all stored pages.
fn all_styles() -> Vec<&'static str> {
    [&STYLES[..], &COMPARISON_STYLES, &CAMPAIGN_STYLES, &CHECK_STYLES].concat()
}

/// The hashes of earlier releases' assets with this suffix. Existing stores still have pages that embed them.
fn released(ending: &str) -> impl Iterator<Item = String> {
    let lines = include_str!("../assets/released.txt").lines();
    let lines = lines.filter(move |line| !line.starts_with('#') && line.ends_with(ending));
    lines.map(|line| line.split(' ').next().unwrap_or_default().to_owned())
}

/// The hashes of all scripts that a stored page may run: those of this version and of earlier releases.
pub(crate) fn admitted_scripts() -> BTreeSet<String> {
    let own = all_scripts().into_iter().map(hash);
    own.chain(released(".js")).collect()
}

/// The Content-Security-Policy of stored pages, whichever version rendered them.
pub(crate) fn stored_policy() -> String {
    let styles: BTreeSet<String> = all_styles()
        .into_iter()
        .map(hash)
        .chain(released(".css"))
        .collect();
    policy_of(&sources(&admitted_scripts()), &sources(&styles))
}

/// The Content-Security-Policy: nothing may be fetched, and only these scripts and styles may run, by their hash.
pub(crate) fn policy(scripts: &[&str], styles: &[&str]) -> String {
    let hashes = |texts: &[&str]| texts.iter().copied().map(hash).collect::<Vec<_>>();
    policy_of(&sources(&hashes(scripts)), &sources(&hashes(styles)))
}

fn policy_of(scripts: &str, styles: &str) -> String {
    format!(
        "default-src 'none'; script-src {scripts}; style-src {styles}; img-src data:; base-uri 'none'; form-action 'none'"
    )
}

/// The hash of a script or style sheet, in the format that a policy uses.
pub(crate) fn hash(text: &str) -> String {
    format!("sha256-{}", STANDARD.encode(Sha256::digest(text.as_bytes())))
}

/// Hashes as the sources of a policy.
fn sources<'a>(hashes: impl IntoIterator<Item = &'a String>) -> String {
    let quoted: Vec<String> = hashes.into_iter().map(|hash| format!("'{hash}'")).collect();
    match quoted.is_empty() {
        true => "'none'".to_owned(),
        false => quoted.join(" "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn assets_cannot_end_their_own_element() {
        for asset in all_styles().iter().chain(&all_scripts()).chain(&STORE_STYLES) {
            let lower = asset.to_lowercase();
            assert!(!lower.contains("</script") && !lower.contains("</style") && !lower.contains("<!--"));
        }
    }

    #[test]
    fn scripts_never_parse_markup() {
        for script in SCRIPTS.into_iter().chain(CHECK_SCRIPTS).chain(CAMPAIGN_SCRIPTS) {
            for sink in [
                "innerHTML",
                "outerHTML",
                "insertAdjacentHTML",
                "document.write",
                "eval(",
                "Function(",
            ] {
                assert!(!script.contains(sink), "{sink}");
            }
            assert!(script.starts_with("'use strict';"));
        }
    }
}
