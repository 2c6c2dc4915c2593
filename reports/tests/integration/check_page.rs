//! Tests of the page of a checked history: content, size and escaping.

use splitbrain_checker::history::Outcome;
use splitbrain_reports::check::{CheckReport, CheckedEnd, CheckedOp, CheckedOrders, CheckedStep};
use splitbrain_reports::check_page;
use splitbrain_reports::results::{ClaimVerdict, Counterexample, CounterexampleOp};

use crate::browser;

const MARKUP: &str = "</script><script>alert(1)</script><!--<img src=x onerror=alert(2)>\u{2028}&amp;'\"";

fn op(at: u64, text: &str) -> CheckedOp {
    CheckedOp {
        index: at,
        process: (at % 10).to_string(),
        object: (at % 3).to_string(),
        text: text.to_owned(),
        outcome: if at % 500 == 3 { Outcome::Info } else { Outcome::Ok },
        is_read: at.is_multiple_of(2),
        start: at * 1_000,
        end: Some(at * 1_000 + 9_000),
        error: String::new(),
    }
}

fn report<'a>(ops: &'a [CheckedOp], orders: &'a [CheckedOrders]) -> CheckReport<'a> {
    CheckReport {
        file: "history.edn",
        version: "0.0.0",
        format: "jepsen-edn",
        model: "kv",
        consistency: "linearizable",
        read_mode: None,
        verdict: ClaimVerdict::Valid,
        reason: "held",
        warnings: &[],
        parse_ms: 1.0,
        check_ms: 1.0,
        counterexample: None,
        certainty: "",
        cycle: &[],
        ops,
        is_timed: true,
        orders,
        orders_note: "",
    }
}

fn data(html: &str) -> serde_json::Value {
    let (_, rest) = html.split_once(r#"id="history-data">"#).expect("the data");
    serde_json::from_str(rest.split_once("</script>").expect("its end").0).expect("JSON")
}

/// The worst case within the op limit: long, distinct texts and a linearization of all ops.
#[test]
fn a_hundred_thousand_ops_stay_below_ten_megabytes() {
    let ops: Vec<CheckedOp> = (0..100_000)
        .map(|at| op(at, &format!("append {at} {}", "x".repeat(500))))
        .collect();
    let orders: Vec<CheckedOrders> = (0..3)
        .map(|object| CheckedOrders {
            object: object.to_string(),
            end: CheckedEnd::Linearizable,
            orders: vec![((object..100_000).step_by(3).collect(), String::new())],
        })
        .collect();
    let html = check_page(&report(&ops, &orders));
    assert!(html.len() < 10_000_000, "{} bytes", html.len());
    let data = data(&html);
    assert_eq!(data["rows"], 100_000);
    assert_eq!(data["orders"][2]["orders"][0]["length"], 33_333);
}

#[test]
fn a_truncated_page_states_which_ops_it_shows() {
    let ops: Vec<CheckedOp> = (0..150_000).map(|at| op(at, "read")).collect();
    let example = Counterexample {
        read_mode: String::new(),
        model: "linearizable".into(),
        key: 0,
        key_name: Some("\"k\"".into()),
        untimed: false,
        reason: "why".into(),
        ops: vec![CounterexampleOp {
            index: 140_000,
            process: 0,
            process_name: None,
            text: "read".into(),
            outcome: "ok".into(),
            start_ns: 140_000_000,
            end_ns: Some(140_009_000),
            culprit: true,
            in_short: None,
            counts_as: None,
        }],
        answered: Vec::new(),
        cycle: Vec::new(),
    };
    let orders = [CheckedOrders {
        object: "2".into(),
        end: CheckedEnd::Stuck(140_000),
        orders: vec![((2..140_000).step_by(3).collect(), "9".into())],
    }];
    let page = CheckReport {
        verdict: ClaimVerdict::Invalid,
        counterexample: Some(&example),
        ..report(&ops, &orders)
    };
    let html = check_page(&page);
    assert!(html.contains("This page shows 100,000 of 150,000 ops: from op 50000 to op 149999"));
    assert!(html.contains("Key &#34;k&#34;") || html.contains("Key &quot;k&quot;"));
    let data = data(&html);
    assert_eq!(data["culprits"], serde_json::json!([90_000]));
    assert_eq!(data["orders"][0]["culprit"], 90_000);
    assert_eq!(data["orders"][0]["orders"][0]["length"], 30_000);
}

#[test]
fn all_text_from_the_file_is_escaped() {
    let hostile = CheckedOp {
        process: MARKUP.into(),
        object: MARKUP.into(),
        error: MARKUP.into(),
        ..op(0, MARKUP)
    };
    let ops = [hostile];
    let orders = [CheckedOrders {
        object: MARKUP.into(),
        end: CheckedEnd::Unknown(MARKUP.into()),
        orders: vec![(vec![0], MARKUP.into())],
    }];
    let warnings = [MARKUP.to_owned()];
    let page = CheckReport {
        file: MARKUP,
        model: MARKUP,
        reason: MARKUP,
        warnings: &warnings,
        read_mode: Some(MARKUP),
        orders_note: MARKUP,
        ..report(&ops, &orders)
    };
    let html = check_page(&page);
    for markup in ["<script>alert", "<img", "<!--<"] {
        assert!(!html.contains(markup), "{markup}");
    }
    let data = data(&html);
    for place in [
        &data["processes"][0],
        &data["objects"][0],
        &data["texts"][0],
        &data["errors"][0],
    ] {
        assert!(place.as_str().expect("text").starts_with("</script>"), "{place}");
    }
    assert_eq!(
        html.matches("<script>").count() + 1,
        html.matches("<script").count()
    );
}

/// The policy admits the page's own scripts and styles by their hash, and nothing else.
#[test]
fn the_page_fetches_nothing() {
    let ops = [op(0, "read")];
    // A gradient of the drawing's own is no source.
    let html = check_page(&report(&ops, &[])).replace("url(#fade-", "");
    assert!(
        html.contains("default-src &#39;none&#39;")
            || html.contains("default-src 'none'")
            || html.contains("default-src &apos;none&apos;")
    );
    for source in ["http://", "https://", "src=", "@import", "url("] {
        assert!(!html.contains(source), "{source}");
    }
}

#[test]
fn a_history_without_times_counts_events() {
    let ops: Vec<CheckedOp> = (0..4)
        .map(|at| CheckedOp {
            start: at,
            end: Some(at + 1),
            ..op(at, "read")
        })
        .collect();
    let page = CheckReport {
        is_timed: false,
        ..report(&ops, &[])
    };
    let html = check_page(&page);
    assert!(html.contains("5 events") && html.contains("the history has no timestamps"));
    assert_eq!(data(&html)["timed"], false);
}

#[test]
fn an_empty_history_has_a_page() {
    let html = check_page(&report(&[], &[]));
    assert_eq!(data(&html)["rows"], 0);
}

fn counterexample(ops: &[CheckedOp], culprit: usize) -> Counterexample {
    let op = |(at, op): (usize, &CheckedOp)| CounterexampleOp {
        index: op.index,
        process: at as u64,
        process_name: None,
        text: op.text.clone(),
        outcome: "ok".into(),
        start_ns: op.start,
        end_ns: op.end,
        culprit: at == culprit,
        in_short: None,
        counts_as: None,
    };
    Counterexample {
        read_mode: String::new(),
        model: "linearizable".into(),
        key: 0,
        key_name: Some(String::new()),
        untimed: false,
        reason: "why".into(),
        ops: ops.iter().enumerate().map(op).collect(),
        answered: Vec::new(),
        cycle: Vec::new(),
    }
}

#[test]
fn every_step_of_a_cycle_has_its_reasons() {
    let ops = [op(0, "write 1"), op(1, "read -> 1")];
    let example = counterexample(&ops, 1);
    let step = |depth, text| CheckedStep { depth, text };
    let page = CheckReport {
        counterexample: Some(&example),
        cycle: &[
            step(0, "this before that"),
            step(1, "for a reason"),
            step(2, "which has one"),
        ],
        ..report(&ops, &[])
    };
    let html = check_page(&page);
    let told = "<li>this before that</li><li class=\"reason-1\">for a reason</li><li class=\"reason-2\">which has one</li>";
    assert!(html.contains(told), "{html}");
}

/// Records each text that is drawn on a canvas, with its extent.
const LISTEN: &str = "window.drawn = []; const paint = CanvasRenderingContext2D.prototype.fillText; \
    CanvasRenderingContext2D.prototype.fillText = function (text, x, y, most) { \
      const wide = this.measureText(text).width, from = { center: x - wide / 2, right: x - wide }[this.textAlign] ?? x; \
      window.drawn.push({ text, from, to: from + wide, y: Math.round(y) }); \
      return most === undefined ? paint.call(this, text, x, y) : paint.call(this, text, x, y, most); };";

/// Short bars show the start of their op's text, and linearization numbers do not cover it.
#[test]
#[ignore = "needs Chromium; run make test-systems"]
fn labels_of_ops_can_be_read() {
    let mut browser = browser::start(1280, 900);
    let ops: Vec<CheckedOp> = (0..12)
        .map(|at| CheckedOp {
            process: (at % 2).to_string(),
            object: String::new(),
            ..op(at, &format!("append {at} of the elements that a list takes"))
        })
        .map(|op| CheckedOp {
            start: op.start * 5,
            end: Some(op.start * 5 + 9_000),
            ..op
        })
        .collect();
    let orders = [CheckedOrders {
        object: String::new(),
        end: CheckedEnd::Linearizable,
        orders: vec![((0..12).collect(), String::new())],
    }];
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("page.html");
    std::fs::write(&file, check_page(&report(&ops, &orders))).unwrap();
    browser.call(
        "Page.addScriptToEvaluateOnNewDocument",
        &serde_json::json!({"source": LISTEN}),
    );
    browser.open_file(
        &file,
        "window.historyView && window.drawn.some(({ text }) => text === '12')",
    );
    let drawn = browser.eval("window.drawn");
    let drawn = drawn.as_array().unwrap();
    let is_label = |each: &&serde_json::Value| each["text"].as_str().unwrap().starts_with("app");
    let labels: Vec<_> = drawn.iter().filter(is_label).collect();
    assert!(labels.len() >= 12, "{drawn:#?}");
    let place = |each: &serde_json::Value, name: &str| each[name].as_f64().unwrap();
    for number in drawn
        .iter()
        .filter(|each| each["text"].as_str().unwrap().parse::<u32>().is_ok())
    {
        // The numbers of the processes stand left of all.
        let covered = labels.iter().find(|label| {
            (place(label, "y") - place(number, "y")).abs() < 8.0
                && place(label, "from") < place(number, "to") + 2.0
                && place(number, "from") < place(label, "to")
        });
        assert_eq!(covered, None, "{number}");
    }
    assert!(browser.complaints.is_empty(), "{:?}", browser.complaints);
}

/// On a phone, the entire drawing is visible from its start.
#[test]
#[ignore = "needs Chromium; run make test-systems"]
fn the_counterexample_fits_any_screen() {
    let ops = [
        op(0, "write 1"),
        op(1_000, "write 2"),
        op(90_000, "read -> a rather long answer, as of a list"),
    ];
    let example = counterexample(&ops, 2);
    let page = CheckReport {
        counterexample: Some(&example),
        ..report(&ops, &[])
    };
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("page.html");
    std::fs::write(&file, check_page(&page)).unwrap();
    for width in [400, 1280] {
        let mut browser = browser::start(width, 900);
        browser.open_file(&file, "window.historyView");
        let fits = "(() => { const box = document.querySelector('.drawing'); \
            const shown = [...box.querySelectorAll('svg')].filter((svg) => svg.getBoundingClientRect().width > 0); \
            const texts = [...shown[0].querySelectorAll('text')].map((text) => text.getBoundingClientRect()); \
            return shown.length === 1 && box.scrollLeft === 0 && box.scrollWidth <= box.clientWidth \
              && texts.every(({ left, right }) => left >= 0 && right <= innerWidth); })()";
        assert_eq!(browser.eval(fits), true, "{width}");
    }
}
