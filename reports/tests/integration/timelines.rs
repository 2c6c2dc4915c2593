//! The timelines of both pages in a browser: they move by keys, buttons and wheel, and no string is injected.

use std::fs;

use serde_json::{Value, json};
use splitbrain_check::Operation;
use splitbrain_checker::history::{NodeName, Outcome};
use splitbrain_reports::check::{CheckReport, CheckedOp};
use splitbrain_reports::messages::{Diagram, Message};
use splitbrain_reports::results::ClaimVerdict;
use splitbrain_reports::{RunData, check_page};

use crate::browser;
use crate::sample_run;
use crate::sample_run::run_page;

const MARKUP: &str = "\"'`></title></script><script>window.injected=1</script><img src=x onerror=window.injected=2>--!>\u{2028}";

fn check(text: &str) -> String {
    let ops: Vec<CheckedOp> = (0..400)
        .map(|at| CheckedOp {
            index: at,
            process: format!("{}{text}", at % 4),
            object: format!("{}{text}", at % 2),
            text: format!("read {at}{text}"),
            outcome: if at % 50 == 3 { Outcome::Info } else { Outcome::Ok },
            is_read: true,
            start: at * 1_000_000,
            end: Some(at * 1_000_000 + 900_000),
            error: text.to_owned(),
        })
        .collect();
    check_page(&CheckReport {
        file: text,
        version: "0.0.0",
        format: "jepsen-edn",
        model: "kv",
        consistency: "linearizable",
        read_mode: None,
        verdict: ClaimVerdict::Valid,
        reason: text,
        warnings: &[],
        parse_ms: 1.0,
        check_ms: 1.0,
        counterexample: None,
        certainty: "",
        cycle: &[],
        ops: &ops,
        is_timed: true,
        orders: &[],
        orders_note: "",
    })
}

/// Both pages, each with its name in the browser.
fn pages(run: &sample_run::SyntheticRun, text: &str) -> [(&'static str, String); 2] {
    [
        ("timeline", run_page(&run.report())),
        ("historyView", check(text)),
    ]
}

#[test]
#[ignore = "needs Chromium; run make test-systems"]
fn windows_lanes_and_ops_are_moved_through() {
    let mut browser = browser::start(1280, 900);
    let directory = tempfile::tempdir().unwrap();
    for (name, html) in pages(&sample_run::run(7, 3_000), "") {
        let page = directory.path().join(format!("{name}.html"));
        fs::write(&page, html).unwrap();
        browser.open_file(&page, &format!("window.{name} && window.{name}.layout"));
        let length = format!("{name}.view.length");
        browser.eval(&format!(
            "{name}.command('all'); document.getElementById('canvas').focus()"
        ));
        let whole = browser.eval(&length).as_f64().unwrap();
        browser.press("+");
        browser.press("+");
        assert!(
            browser.eval(&length).as_f64().unwrap() < whole / 2.0,
            "{name}: keys zoom"
        );
        let from = browser.eval(&format!("{name}.view.from"));
        browser.press("ArrowRight");
        assert_ne!(
            browser.eval(&format!("{name}.view.from")),
            from,
            "{name}: keys pan"
        );
        browser.eval("document.querySelector('[data-act=all]').click()");
        assert_eq!(browser.eval(&length), whole, "{name}: buttons too");
        browser.press("ArrowDown");
        let first = browser.eval(&format!("{name}.selected")).as_u64().unwrap();
        browser.press(".");
        let second = browser.eval(&format!("{name}.selected")).as_u64().unwrap();
        assert_ne!(first, second, "{name}: the next op");
        let lane = format!("{name}.laneOf({name}.selected)");
        let before = browser.eval(&lane).as_u64().unwrap();
        browser.press("ArrowDown");
        assert_eq!(browser.eval(&lane), before + 1, "{name}: the next lane");
        assert_eq!(browser.eval("document.getElementById('details').hidden"), false);
        browser.press("Escape");
        assert_eq!(browser.eval(&format!("{name}.selected")), Value::Null);
        let wheel = "document.getElementById('canvas').dispatchEvent(new WheelEvent('wheel', { deltaY: -200, clientX: 700, clientY: 300, bubbles: true, cancelable: true }))";
        browser.eval(wheel);
        assert!(
            browser.eval(&length).as_f64().unwrap() < whole,
            "{name}: the wheel zooms"
        );
        // Dark and light are drawn anew.
        let pixel = "(() => { const c = document.getElementById('canvas'); return [...c.getContext('2d').getImageData(0, 0, c.width, c.height).data].reduce((sum, each) => (sum * 31 + each) % 1000003, 7); })()";
        let light = browser.eval(pixel);
        browser.dark(true);
        browser.wait(&format!("{pixel} !== {light}"));
        browser.dark(false);
        assert!(browser.complaints.is_empty(), "{name}: {:?}", browser.complaints);
    }
}

/// Each op is under the node that received it, even if its client changes nodes. Nodes can be collapsed with
/// a button, a key or a link.
#[test]
#[ignore = "needs Chromium; run make test-systems"]
fn clients_are_below_the_nodes_that_they_ask() {
    let mut browser = browser::start(1280, 900);
    let directory = tempfile::tempdir().unwrap();
    let page = directory.path().join("report.html");
    let mut run = sample_run::run(7, 3_000);
    // The client of n1 that is process 0 goes to n3 after half of the time.
    let moves =
        |op: &&mut Operation| op.process.0.is_multiple_of(run.concurrency) && op.invoked_ns > 10_000_000_000;
    for op in run.history.ops.iter_mut().filter(moves) {
        op.node = Some(NodeName(2));
    }
    fs::write(&page, run_page(&run.report())).unwrap();
    browser.open_file(&page, "window.timeline && window.timeline.layout");
    let below = "[...timeline.ops.lane].every((lane, row) => { \
                 const group = timeline.data.groups.find(({ first, lanes }) => lane < first + lanes); \
                 return group.node === timeline.data.nodes[timeline.ops.node[row] - 1]; })";
    assert_eq!(browser.eval(below), true);
    assert_eq!(
        browser.eval("timeline.data.groups.map(({ node, lanes }) => node + lanes)"),
        json!(["n12", "n22", "n33", "n42", "n52"])
    );
    // Its ops follow each other over both nodes.
    browser.eval("timeline.select(timeline.ops.lanes[0].rows.at(-1), false); timeline.command('next')");
    assert_eq!(
        browser.eval("timeline.data.nodes[timeline.ops.node[timeline.selected] - 1]"),
        "n3"
    );

    let heights = "timeline.layout.nodes.map(({ lanesTop, end }) => (end - lanesTop) / timeline.layout.lane)";
    let names = "[...document.querySelectorAll('.fold')].map((each) => each.getAttribute('aria-label'))";
    assert_eq!(browser.eval(names)[0], "Clients of n1");
    browser.eval("document.querySelectorAll('.fold')[1].click()");
    assert_eq!(browser.eval(heights), json!([2, 1, 3, 2, 2]), "one lane for n2");
    browser.wait("location.hash.includes('folded=1')");
    browser.eval("document.getElementById('canvas').focus()");
    browser.press("f");
    assert_eq!(browser.eval(heights), json!([2, 2, 3, 2, 2]), "all unfolded");
    browser.press("f");
    assert_eq!(browser.eval(heights), json!([1, 1, 1, 1, 1]), "all folded");
    // What is selected is shown on the lane of its own client.
    browser.press("v");
    let culprit = "timeline.data.groups.findIndex(({ first, lanes }) => timeline.ops.lane[timeline.data.culprits[0]] < first + lanes)";
    let unfolded = "timeline.layout.nodes.flatMap(({ isFolded }, at) => isFolded ? [] : [at])";
    assert_eq!(browser.eval(unfolded), json!([browser.eval(culprit)]));
    // The page's pending update of the hash could otherwise overwrite this one before it is read.
    browser.eval("clearTimeout(timeline.rest); location.hash = '#folded=0.4'");
    browser.wait(&format!("({heights}).join() === '1,2,3,2,1'"));
    assert!(browser.complaints.is_empty(), "{:?}", browser.complaints);
}

/// With many clients, all nodes start collapsed.
#[test]
#[ignore = "needs Chromium; run make test-systems"]
fn many_clients_are_folded_at_first() {
    let mut browser = browser::start(390, 844);
    let directory = tempfile::tempdir().unwrap();
    let page = directory.path().join("report.html");
    let mut run = sample_run::run(7, 20_000);
    // Each process has a lane of its own, and each op here a process.
    run.concurrency = 0;
    for (process, op) in (0..).zip(run.history.ops.iter_mut().take(200)) {
        op.process.0 = 1_000 + process;
    }
    fs::write(&page, run_page(&run.report())).unwrap();
    browser.open_file(&page, "window.timeline && window.timeline.layout");
    assert!(browser.eval("timeline.ops.lanes.length").as_u64().unwrap() > 100);
    assert_eq!(
        browser.eval("timeline.layout.nodes.every(({ isFolded }) => isFolded)"),
        true
    );
    assert_eq!(
        browser.eval("timeline.stage.scrollHeight <= timeline.stage.clientHeight && document.documentElement.scrollWidth <= 390"),
        true
    );
    browser.eval("document.querySelector('[data-act=fold]').click()");
    let any_folded = "timeline.layout.nodes.some(({ isFolded }) => isFolded)";
    assert_eq!(browser.eval(any_folded), false);
    // The address remembers that as well.
    browser.wait("location.hash.includes('folded=')");
    browser.eval("timeline.restore()");
    assert_eq!(browser.eval(any_folded), false);
    assert!(browser.complaints.is_empty(), "{:?}", browser.complaints);
}

/// An `info` op retires its process, and the client continues as a new process in the same lane.
#[test]
#[ignore = "needs Chromium; run make test-systems"]
fn a_lane_is_named_by_the_processes_in_view() {
    let mut browser = browser::start(1280, 900);
    let directory = tempfile::tempdir().unwrap();
    let page = directory.path().join("report.html");
    fs::write(&page, run_page(&sample_run::run(7, 3_000).report())).unwrap();
    browser.open_file(&page, "window.timeline && window.timeline.layout");
    browser.eval(
        "window.named = (row) => { const { painter, layout, view } = timeline; \
         return painter.processes(painter.visibleLanes(layout, view, 0).find((lane) => lane.at === timeline.ops.lane[row])); }",
    );
    let last = "[...timeline.ops.process.keys()].reduce((a, b) => timeline.ops.process[b] >= timeline.ops.process[a] ? b : a)";
    let process = browser.eval(&format!("window.row = {last}, String(timeline.ops.process[row])"));
    let process = process.as_str().unwrap();
    let whole = browser.eval("timeline.command('all'), named(row)");
    assert!(
        whole.as_str().unwrap().ends_with(&format!("…{process}")),
        "{whole}"
    );
    let near = browser.eval("timeline.view.set(timeline.ops.start[row], timeline.ops.end[row]), named(row)");
    assert_eq!(near, process);
    assert!(browser.complaints.is_empty(), "{:?}", browser.complaints);
}

/// Uses the run's page, whose lanes do not fit on this screen. Both timelines share the code under test.
#[test]
#[ignore = "needs Chromium; run make test-systems"]
fn paper_shows_every_lane() {
    let mut browser = browser::start(1280, 400);
    let directory = tempfile::tempdir().unwrap();
    let page = directory.path().join("report.html");
    fs::write(&page, run_page(&sample_run::run(7, 3_000).report())).unwrap();
    browser.open_file(&page, "window.timeline && window.timeline.layout");
    let shows_all = "document.getElementById('canvas').height >= timeline.layout.height";
    assert_eq!(browser.eval(shows_all), false, "the screen scrolls");
    browser.call("Emulation.setEmulatedMedia", &json!({"media": "print"}));
    browser.wait(shows_all);
    browser.call("Emulation.setEmulatedMedia", &json!({"media": ""}));
    browser.wait(&format!("!({shows_all})"));
    assert!(browser.complaints.is_empty(), "{:?}", browser.complaints);
}

#[test]
#[ignore = "needs Chromium; run make test-systems"]
fn in_a_browser_nothing_is_injected() {
    let mut browser = browser::start(1280, 900);
    let directory = tempfile::tempdir().unwrap();
    for (name, html) in pages(&sample_run::hostile(), MARKUP) {
        let page = directory.path().join(format!("{name}.html"));
        fs::write(&page, html).unwrap();
        browser.open_file(&page, &format!("window.{name} && window.{name}.layout"));
        // Details, tooltips and the table show what the ops say.
        browser.eval(&format!(
            "document.getElementById('ops-details').open = true; {name}.command('all'); {name}.changeLane(0)"
        ));
        browser.wait("document.querySelector('#ops tr')");
        browser.call(
            "Input.dispatchMouseEvent",
            &json!({"type": "mouseMoved", "x": 640, "y": 450}),
        );
        assert_eq!(browser.eval("window.injected ?? null"), Value::Null, "{name}");
        assert_eq!(
            browser.eval("document.querySelectorAll('main img, main iframe, main script').length"),
            0,
            "{name}"
        );
        assert!(browser.complaints.is_empty(), "{name}: {:?}", browser.complaints);
    }
}

#[test]
#[ignore = "needs Chromium; run make test-systems"]
fn the_message_diagram_pages_filters_and_shows_bodies_as_text() {
    let message = |at: u64| Message {
        from: "n1".to_owned(),
        to: "n2".to_owned(),
        kind: MARKUP.to_owned(),
        body: format!("{at} {MARKUP}"),
        sent_ns: at,
        received_ns: (at != 7).then_some(at + 1),
        dropped: (at == 7).then(|| "partition".to_owned()),
    };
    let (run, messages) = (sample_run::run(7, 100), (0..250).map(message).collect());
    let page = tempfile::Builder::new().suffix(".html").tempfile().unwrap();
    let diagram = Diagram { messages };
    fs::write(
        page.path(),
        run_page(&RunData {
            diagram: Some(&diagram),
            ..run.report()
        }),
    )
    .unwrap();
    let mut browser = browser::start(1280, 900);
    browser.open_file(page.path(), "!!document.querySelector('.message')");
    let text = |part: &str| format!("document.getElementById('messages-{part}').textContent");
    browser.eval("document.getElementById('messages-later').click()");
    assert_eq!(browser.eval(&text("count")), "101–200 of 250");
    browser.eval("document.getElementById('messages-lost').click()");
    browser.eval("document.querySelector('.message').dispatchEvent(new Event('click'))");
    let body = browser.eval(&text("body"));
    assert!(
        body.as_str()
            .unwrap()
            .ends_with(&format!("dropped (partition)\n7 {MARKUP}")),
        "{body}"
    );
    assert_eq!(browser.eval("window.injected ?? 0"), 0);
    assert_eq!(browser.complaints, [""; 0]);
}

#[test]
#[ignore = "needs Chromium; run make test-systems"]
fn a_link_selects_its_counterexample_in_a_narrow_window() {
    let (mut browser, directory) = (browser::start(390, 800), tempfile::tempdir().unwrap());
    let (run, page) = (sample_run::run(7, 3_000), directory.path().join("report.html"));
    fs::write(&page, run_page(&run.report())).unwrap();
    let culprit = run
        .results
        .counterexample
        .iter()
        .flat_map(|it| &it.ops)
        .find(|op| op.culprit)
        .unwrap();
    for (fragment, op) in [("counterexample", culprit.index), ("op=5&ops=4,5", 5)] {
        let is_selected = format!("window.timeline?.ops?.index[timeline.selected] === {op}");
        browser.open(&format!("file://{}#{fragment}", page.display()), &is_selected);
        assert_eq!(
            browser.eval("timeline.save(), location.hash"),
            format!("#{fragment}")
        );
    }
    // The page has not yet been notified of this fragment.
    let race = "timeline.select(0, false), location.hash = '#op=9', timeline.save(), location.hash";
    assert_eq!(browser.eval(race), "#op=9");
    let widths = "[...document.querySelectorAll('#plot-rate svg')].map((svg) => svg.getBoundingClientRect().width > 340)";
    assert_eq!(browser.eval(widths), json!([false, true]));
    assert_eq!(
        browser.eval("document.querySelector('.rerun button').textContent"),
        "Copy"
    );
    assert!(browser.complaints.is_empty(), "{:?}", browser.complaints);
}
