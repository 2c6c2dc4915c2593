//! Every workload against a perfect service: what that answers must be valid by the model that the workload names.

use std::path::Path;

use serde_json::{Map, Value};
use splitbrain_check::{Claim, Input, check};
use splitbrain_checker::codec::{Content, Format, read_bytes};
use splitbrain_checker::history::{Header, Outcome, ProcessId};
use splitbrain_consensus::Version;
use splitbrain_reports::results::ClaimVerdict;
use splitbrain_runner::check::run_options;
use splitbrain_runner::config::defaults::CHECK_TIME_LIMIT_DEFAULT;
use splitbrain_runner::history::{Buffer, Event, Response};
use splitbrain_service::forms::{TranslatedRequest, asked};
use splitbrain_service::objects::Refused;
use splitbrain_service::{Command, Registers, Response as ServiceResponse};
use splitbrain_workloads::ops::Ops;
use splitbrain_workloads::{Thread, WORKLOADS, Workload};

/// The answer of a perfect service, which refuses a lock that is held.
fn serve(state: &mut Registers, version: u64, request: &Map<String, Value>) -> Option<Map<String, Value>> {
    let TranslatedRequest { steps, form } = asked(request).unwrap();
    match state.execute(Version(version), Command::Steps(steps)) {
        ServiceResponse::Steps(brought) => Some(form.answer(brought)),
        ServiceResponse::Refused(Refused::Held(_)) => None,
        other => panic!("{request:?} brought {other:?}"),
    }
}

/// Three threads, one op after the other, and the last ops of each: the history in JSON.
fn play(workload: &Workload, ops: &Ops, seed: u64) -> String {
    let mut generator = (ops.generator)(&(workload.mix)(), seed);
    let header = Header {
        nodes: vec!["n1".into()],
        read_modes: vec!["log".into()],
        ..Header::default()
    };
    let (mut state, mut buffer) = (Registers::new(), Buffer::new(&header));
    let mut before = vec![None; 3];
    for turn in 0..600 {
        let thread = Thread(turn % 3);
        let op = match turn < 300 {
            true => generator.next(thread, thread.0 == 2),
            false => match generator.last(thread, before[thread.0].as_ref()) {
                Some(op) => op,
                None => continue,
            },
        };
        let event = Event {
            process: ProcessId(thread.0 as u64),
            op: &op,
            node: 0,
            read_mode: 0,
            response: None,
        };
        buffer.push(2 * turn as u64, &event);
        let value = match &op.request {
            Some(request) => serve(&mut state, turn as u64 + 1, request)
                .map(|answer| generator.complete(thread, &op, &answer).unwrap()),
            None => Some(generator.act(thread, &op).unwrap()),
        };
        let response = Response {
            outcome: if value.is_some() {
                Outcome::Ok
            } else {
                Outcome::Fail
            },
            answer: Default::default(),
            value: value.clone().ok_or_else(|| "held".to_owned()),
        };
        buffer.push(2 * turn as u64 + 1, &event.completed(&response));
        if turn >= 300 && value.is_some() {
            before[thread.0] = value;
        }
    }
    String::from_utf8(buffer.take().1).unwrap()
}

#[test]
fn what_a_perfect_service_answers_is_valid_by_the_model_of_each_workload() {
    for workload in WORKLOADS {
        let Some(ops) = workload.ops else { continue };
        let history = play(workload, ops, 7);
        let is_same = |seed| history == play(workload, ops, seed);
        // Who only asks for ids has nothing to draw.
        let draws = workload.name != "unique-ids";
        assert!(
            is_same(7) && is_same(8) != draws,
            "{}: the seed decides",
            workload.name
        );
        let read = read_bytes(history.as_bytes(), Format::ElleJson, "history").unwrap();
        let Content::Calls(calls) = &read.content else {
            panic!("{}: these are no registers", workload.name);
        };
        assert!(calls.calls.len() >= 300);
        let limits = run_options(CHECK_TIME_LIMIT_DEFAULT);
        for claim in ops.claims() {
            let file = Path::new("history");
            let history = Input::Calls {
                source: &read,
                calls,
                file,
            };
            let judged = check(history, &Claim::named(ops.model, claim), &limits).unwrap();
            assert_eq!(
                judged.verdict,
                ClaimVerdict::Valid,
                "{} {claim}: {}",
                workload.name,
                judged.reason
            );
        }
    }
}
