//! The event log of a report, in a browser.

use splitbrain_reports::event_log::{Cause, Entry, Excerpt, Row};
use splitbrain_reports::render_run;

use crate::{browser, sample_run};

const MARKUP: &str = "</script><img src=x onerror=window.injected=1>";
const CURRENT: &str = "document.querySelector('#log-view [aria-current]')";

#[test]
#[ignore = "needs Chromium; run make test-systems"]
fn the_log_opens_at_the_anomaly_is_searchable_and_follows_the_timeline() {
    let run = sample_run::run(7, 3_000);
    let step_ns = run.history.ops.last().unwrap().invoked_ns / 1000;
    let entry = |at: u64| {
        Entry::new(
            at * step_ns,
            Some(["n1", "n2"][at as usize % 2]),
            "stderr",
            format!("line {at} {MARKUP}"),
        )
    };
    let (mut cause, mut log) = (Cause::default(), Excerpt::default());
    log.rows = (0..1000).map(|at| Row::new(entry(at), at == 690)).collect();
    (cause.anomaly_ns, cause.events, cause.unusual) =
        (Some(700 * step_ns), vec![entry(700)], vec![entry(690)]);
    cause.warnings.push(MARKUP.to_owned());
    let dir = tempfile::tempdir().unwrap();
    let page = dir.path().join("report.html");
    std::fs::write(&page, render_run(&run.report(), &[], &cause, &log)).unwrap();

    let mut browser = browser::start(1280, 900);
    browser.open_file(&page, "window.timeline && window.timeline.layout");
    browser.wait(&format!("{CURRENT}.textContent.includes('line 700 </script>')"));
    browser.wait("document.querySelector('#log-view .unusual').textContent.includes('line 690')");

    browser.eval(&format!(
        "timeline.view.set({}, {}); timeline.changed()",
        90 * step_ns / 1000,
        109 * step_ns / 1000
    ));
    browser.wait(&format!("{CURRENT}.textContent.includes('line 100 ')"));

    browser.eval("const search = document.getElementById('log-text'); search.value = 'LINE 555'; search.dispatchEvent(new Event('input'))");
    assert_eq!(
        browser.eval("document.querySelectorAll('#log-view li').length"),
        1
    );
    browser.eval("document.querySelector('#log-view button').click()");
    browser.wait(&format!(
        "timeline.view.from < {0} && {0} < timeline.view.to",
        555 * step_ns / 1000
    ));
    assert_eq!(browser.eval("window.injected ?? 0"), 0);
    assert_eq!(browser.complaints, [""; 0]);
}
