//! `check --html`: renders a checked history as an HTML page.

use std::path::Path;
use std::time::Duration;

use splitbrain_check::as_registers;
use splitbrain_check::explanation::Explanation;
use splitbrain_checker::call::{Call, Calls};
use splitbrain_checker::codec::{Content, Imported};
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::{Action, History, Op};
use splitbrain_checker::linearizable::Options;
use splitbrain_checker::model::BuiltIn;
use splitbrain_checker::orders::{ObjectOrders, OrdersEnd, register_orders};
use splitbrain_reports::check::{CheckReport, CheckedEnd, CheckedOp, CheckedOrders, CheckedStep};
use splitbrain_reports::check_page;

use super::check::CheckArgs;
use super::check_report::FileReport;
use super::history_file::{history_of, is_same_file};

use crate::failure::{Failure, Result};
use crate::output;
use crate::store::output_file::{self, Kind};
use crate::workload::Model;

/// The time limit of the search for linearizations. The verdict does not depend on them.
const ORDERS_TIME_MAX: Duration = Duration::from_secs(30);
/// A longer history of transactions is decided by its dependencies, and the search would cost many times more.
const TRANSACTIONS_MAX: usize = 1_000;

/// Checks that the page is requested for a single file, and would not overwrite another file of this check.
pub(super) fn admits(args: &CheckArgs) -> Result<()> {
    let is_taken = |page: &Path| {
        let histories = args
            .files()
            .iter()
            .any(|file| is_same_file(page, &history_of(file)));
        histories
            || args
                .witness
                .file()
                .is_some_and(|witness| witness == page || is_same_file(witness, page))
    };
    match (args.html(), args.files().len()) {
        (Some(page), _) if is_taken(page) => Err(Failure::Usage(format!(
            "--html {} is the history itself, or its witness; choose another file",
            page.display()
        ))),
        (Some(_), files) if files > 1 => Err(Failure::Usage(format!(
            "--html requires a single history, but {files} files were given; check them one at a time"
        ))),
        (page, _) => page.map_or(Ok(()), |page| output_file::check(page, Kind::Page)),
    }
}

/// Writes the page of a file that was checked.
pub(super) fn write(
    html: &Path,
    read: &Imported,
    model: Model,
    report: &FileReport,
    args: &CheckArgs,
) -> Result<()> {
    let consistency = report.consistency;
    let mut orders_note = "";
    let mut orders = Vec::new();
    if model.has_transactions() && report.ops > TRANSACTIONS_MAX {
        orders_note = "Linearizations are not shown for so many transactions.";
    } else if let (Some(built_in), true) = (model.built_in(), consistency == Consistency::Linearizable.name())
    {
        let options = match model.has_transactions() {
            true => args.by.options().for_explanation(report.ops),
            false => args.by.options(),
        };
        match found_orders(read, built_in, report, &options.limits()) {
            Some(found) => orders = found,
            None => {
                orders_note = "Linearizations are not shown for transactions on sets or counters, with versions, or on registers beside lists.";
            }
        }
    } else if model.built_in().is_some() {
        orders_note = "Linearizations are shown only when a history is checked for `linearizable`.";
    }
    let (mut ops, is_timed) = match &read.content {
        Content::Native(parsed) => (register_ops(&parsed.history), true),
        Content::Calls(calls) => (call_ops(calls), calls.has_times),
    };
    let orders: Vec<CheckedOrders> = orders.into_iter().map(|found| named(found, &mut ops)).collect();
    let warnings: Vec<String> = read
        .warnings
        .iter()
        .map(ToString::to_string)
        .chain(report.warnings.iter().cloned())
        .map(|warning| format!("{warning}."))
        .collect();
    let explanation = report.explanation.as_ref();
    let page = check_page(&CheckReport {
        file: &report.file,
        version: env!("CARGO_PKG_VERSION"),
        format: report.format,
        model: report.model,
        consistency: report.claim_in_words(),
        read_mode: report.read_mode.as_deref(),
        verdict: report.verdict,
        reason: &report.reason,
        warnings: &warnings,
        parse_ms: report.parse_ms,
        check_ms: report.check_ms,
        counterexample: report.shown_counterexample().as_ref(),
        certainty: &explanation.map_or(String::new(), Explanation::certainty),
        cycle: &Vec::from_iter(
            explanation
                .iter()
                .flat_map(|it| &it.steps)
                .map(|step| CheckedStep {
                    depth: step.depth,
                    text: &step.text,
                }),
        ),
        ops: &ops,
        is_timed,
        orders: &orders,
        orders_note,
    });
    output_file::write(html, Kind::Page, page.as_bytes())?;
    output::note(&format!("page: {}", html.display()));
    Ok(())
}

/// The linearizations of what the verdict is about: the entire history, or the part for one read mode.
/// Returns `None` if the search does not support a history that was checked by other means.
fn found_orders(
    read: &Imported,
    model: BuiltIn,
    report: &FileReport,
    options: &Options,
) -> Option<Vec<ObjectOrders>> {
    let time_limit = options
        .time_limit
        .map_or(ORDERS_TIME_MAX, |limit| limit.min(ORDERS_TIME_MAX));
    let options = Options {
        time_limit: Some(time_limit),
        ..options.clone()
    };
    let calls = match &read.content {
        Content::Native(parsed) => {
            let part = part(&parsed.history, report.read_mode.as_deref());
            let mut orders = register_orders(&part, &options);
            let to_original_index = |at: &mut u32| *at = part.index_of(*at as usize).0;
            for found in &mut orders {
                found.ops.iter_mut().for_each(to_original_index);
                found
                    .orders
                    .iter_mut()
                    .flat_map(|order| &mut order.order)
                    .for_each(to_original_index);
                if let OrdersEnd::Stuck(at) = &mut found.end {
                    to_original_index(at);
                }
            }
            return Some(orders);
        }
        Content::Calls(calls) => calls,
    };
    match as_registers(read, model) {
        Some(history) => Some(register_orders(&history, &options)),
        None => model.find_orders(calls, &options).ok(),
    }
}

/// The part of a history that a verdict on a read mode is about.
fn part(history: &History, mode: Option<&str>) -> History {
    let Some(mode) = mode else {
        return history.clone();
    };
    let named = history.read_modes.iter().position(|name| name == mode);
    let is_of_mode = |op: &Op| op.read_mode.map(|mode| usize::from(mode.0)) == named;
    history.filter(|op| op.action != Action::Read || is_of_mode(op))
}

/// Labels the linearizations and their operations with the names of their objects.
fn named(found: ObjectOrders, ops: &mut [CheckedOp]) -> CheckedOrders {
    let is_nameless = found.ops.iter().all(|op| ops[*op as usize].object.is_empty());
    let object = match found.object {
        // Key 0 is only a placeholder for a register without a key.
        Some(name) if is_nameless && name == "0" => String::new(),
        Some(name) => name,
        None => String::new(),
    };
    for op in &found.ops {
        object.clone_into(&mut ops[*op as usize].object);
    }
    CheckedOrders {
        object,
        end: match found.end {
            OrdersEnd::Linearizable => CheckedEnd::Linearizable,
            OrdersEnd::Stuck(op) => CheckedEnd::Stuck(op),
            OrdersEnd::LimitExceeded(spent) => CheckedEnd::Unknown(format!("not found: {spent}")),
        },
        orders: (found.orders.into_iter())
            .map(|found| (found.order, found.state))
            .collect(),
    }
}

fn register_ops(history: &History) -> Vec<CheckedOp> {
    let is_of_modes = history.read_modes.len() > 1;
    let op = |(at, op): (usize, &Op)| {
        let mode = op.read_mode.filter(|_| is_of_modes && op.action == Action::Read);
        let mode = mode.and_then(|mode| history.read_modes.get(usize::from(mode.0)));
        CheckedOp {
            index: u64::from(history.index_of(at).0),
            process: op.process.to_string(),
            object: op.key.to_string(),
            text: match mode {
                Some(mode) => format!("{} ({mode})", op.describe()),
                None => op.describe(),
            },
            outcome: op.outcome,
            is_read: op.action == Action::Read,
            start: op.invoked_ns,
            end: op.completed_ns,
            error: op.error.map(|code| format!("error {code}")).unwrap_or_default(),
        }
    };
    history.ops.iter().enumerate().map(op).collect()
}

fn call_ops(calls: &Calls) -> Vec<CheckedOp> {
    let op = |(at, call): (u64, &Call)| {
        let without_key = Call {
            key: None,
            ..call.clone()
        };
        CheckedOp {
            index: at,
            process: call.process.to_string(),
            object: call.key.as_ref().map(ToString::to_string).unwrap_or_default(),
            text: without_key.to_string(),
            outcome: call.outcome,
            is_read: matches!(&*call.f, "read" | "r" | "get" | "contains"),
            start: call.invoked_ns,
            end: call.completed_ns,
            error: call.error.as_ref().map(ToString::to_string).unwrap_or_default(),
        }
    };
    (0..).zip(&calls.calls).map(op).collect()
}
