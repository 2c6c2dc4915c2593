//! Interprets the completion of a call as the response to an operation. Real and simulated clients share this.

use serde_json::Value as Json;
use splitbrain_check::OpKind;
use splitbrain_checker::history::{Action, CompletionDetails, NodeName, Outcome, Value, Version};
use splitbrain_consensus::NodeId;
use splitbrain_drivers::Completion;
use splitbrain_service::wire::{self, Era, ErrorCode, ReplyBody};

use crate::history::Response;
use crate::workload::ops::{Effect, Op, OpGenerator};
use crate::workload::{self, Thread};

/// The response to `op` in a cluster of so many `nodes`, which the generator learns of. If it is malformed, the outcome is unknown
/// and the second value completes the sentence "the response ...".
pub fn interpret(
    generator: &mut dyn OpGenerator,
    (thread, op): (Thread, &Op),
    completion: Completion,
    nodes: usize,
) -> (Response, Option<String>) {
    let mut response = Response {
        outcome: outcome(completion.outcome),
        answer: answer(op.kind(), &completion, nodes),
        value: Ok(Json::Null),
    };
    let (register, is_client_failure) = (op.as_register(), completion.is_client_failure());
    let malformed = match (
        completion.reply.map(|reply| reply.body),
        register.map(|request| request.action),
    ) {
        _ if is_client_failure => Some(format!("is missing or invalid: {}", completion.text)),
        _ if completion.is_unreadable => Some(format!("cannot be parsed: {}", completion.text)),
        (None | Some(ReplyBody::Error { .. }), _) if response.outcome != Outcome::Ok => {
            if register.is_none() {
                let code = completion.error.map(|code| format!("{}: ", code.0));
                response.value = Err(code.unwrap_or_default() + &completion.text);
            }
            None
        }
        (Some(ReplyBody::ReadOk { .. }), Some(Action::Read))
        | (Some(ReplyBody::WriteOk { .. }), Some(Action::Write { .. }))
        | (Some(ReplyBody::CasOk { .. }), Some(Action::Cas { .. })) => None,
        (Some(ReplyBody::Other(fields)), None) => match generator.complete(thread, op, &fields) {
            Ok(value) => {
                response.value = Ok(value);
                None
            }
            Err(expected) => Some(format!(
                "is {}, where {expected} is expected",
                Json::Object(fields)
            )),
        },
        (body, _) => Some(format!("does not match the request: {body:?}")),
    };
    let failure = malformed
        .map(|problem| Completion::without_reply(ErrorCode::CRASH, op.effect == Effect::Reads, problem));
    if let Some(failure) = &failure {
        response = Response {
            outcome: outcome(failure.outcome),
            answer: answer(op.kind(), failure, nodes),
            value: Err(format!("the response {}", failure.text)),
        };
    }
    if let Some(request) = register {
        generator.observe(&workload::Completion {
            request,
            outcome: response.outcome,
            observed: response.answer.observed,
        });
    }
    (response, failure.map(|failure| failure.text))
}

/// Performs an operation that needs no request.
pub fn perform(generator: &mut dyn OpGenerator, thread: Thread, op: &Op) -> Response {
    let value = generator.act(thread, op);
    Response {
        outcome: if value.is_ok() { Outcome::Ok } else { Outcome::Fail },
        answer: CompletionDetails::default(),
        value,
    }
}

fn outcome(outcome: wire::Outcome) -> Outcome {
    match outcome {
        wire::Outcome::Ok => Outcome::Ok,
        wire::Outcome::Fail => Outcome::Fail,
        wire::Outcome::Info => Outcome::Info,
    }
}

/// What a completion says of its op, in the history's words.
fn answer(kind: OpKind, completion: &Completion, nodes: usize) -> CompletionDetails {
    let mut answer = CompletionDetails {
        error: completion.error.map(|code| code.0),
        ..CompletionDetails::default()
    };
    let Some(reply) = &completion.reply else {
        return answer;
    };
    let is_cas = kind == OpKind::Cas;
    answer.term = reply.served.era.map(Era::number);
    answer.served_by = reply.served.node.and_then(|node| node_name(node, nodes));
    match &reply.body {
        ReplyBody::ReadOk { value, version } => {
            answer.observed = Some(value.map(Value));
            answer.version = Some(Version(version.0));
        }
        ReplyBody::WriteOk { version } | ReplyBody::CasOk { version } => {
            answer.version = Some(Version(version.0));
        }
        // A failed compare that carries the value found is as good as a read; an error of another op is not.
        ReplyBody::Error {
            code: ErrorCode::PRECONDITION_FAILED,
            found: Some((value, version)),
            ..
        } if is_cas => {
            answer.observed = Some(Some(Value(*value)));
            answer.version = Some(Version(version.0));
        }
        // It found nil: a register that was never written is of version 0.
        ReplyBody::Error {
            code: ErrorCode::KEY_DOES_NOT_EXIST,
            ..
        } if is_cas => {
            answer.observed = Some(None);
            answer.version = Some(Version(0));
        }
        _ => {}
    }
    answer
}

/// The history's name of a node; none for a node that the run does not have, whatever the reply says.
fn node_name(node: NodeId, nodes: usize) -> Option<NodeName> {
    let index = node.0.checked_sub(1)?;
    (usize::from(index) < nodes).then_some(NodeName(index))
}

#[cfg(test)]
mod tests {
    use splitbrain_checker::history::Key;
    use splitbrain_consensus::{Role, Version as WireVersion};
    use splitbrain_drivers::CLIENT_FAILED;
    use splitbrain_service::wire::{Reply, Served};

    use super::*;
    use crate::workload::{Mix, Register, Request};

    fn completion(body: ReplyBody, outcome: wire::Outcome, error: Option<ErrorCode>) -> Completion {
        let served = Served {
            node: Some(NodeId(2)),
            incarnation: None,
            role: Some(Role::Leader),
            era: Some(Era::Term(7)),
        };
        let reply = Some(Reply {
            in_reply_to: Some(1),
            served,
            body,
        });
        Completion {
            outcome,
            reply,
            error,
            text: String::new(),
            is_unreadable: false,
        }
    }

    const CAS: Action = Action::Cas {
        from: Value(1),
        to: Value(2),
    };

    #[test]
    fn a_compare_on_a_register_never_written_observes_nil() {
        let code = ErrorCode::KEY_DOES_NOT_EXIST;
        let completion = completion(
            ReplyBody::error(code, "never written"),
            wire::Outcome::Fail,
            Some(code),
        );
        let answer = answer(CAS.into(), &completion, 3);
        assert_eq!((answer.observed, answer.version), (Some(None), Some(Version(0))));
    }

    #[test]
    fn a_failed_compare_observes_what_it_found() {
        let code = ErrorCode::PRECONDITION_FAILED;
        let body = ReplyBody::Error {
            code,
            text: String::new(),
            found: Some((5, WireVersion(9))),
        };
        let completion = completion(body, wire::Outcome::Fail, Some(code));
        let write = Action::Write { value: Value(1) };
        assert_eq!(answer(write.into(), &completion, 3).observed, None);
        let answer = answer(CAS.into(), &completion, 3);
        assert_eq!(answer.observed, Some(Some(Value(5))));
        assert_eq!((answer.version, answer.error), (Some(Version(9)), Some(22)));
        assert_eq!((answer.served_by, answer.term), (Some(NodeName(1)), Some(7)));
    }

    #[test]
    fn a_read_of_nil_is_an_observation() {
        let body = ReplyBody::ReadOk {
            value: None,
            version: WireVersion(0),
        };
        let answer = answer(Action::Read.into(), &completion(body, wire::Outcome::Ok, None), 3);
        assert_eq!((answer.observed, answer.error), (Some(None), None));
    }

    #[test]
    fn the_exit_of_a_client_is_not_described_as_a_malformed_response() {
        let op = Op::register(Request {
            key: Key(1),
            action: CAS,
        });
        let exit = Completion::without_reply(CLIENT_FAILED, false, "it exited".to_owned());
        let (response, _) = interpret(&mut Register::new(Mix::default(), 1), (Thread(0), &op), exit, 3);
        assert_eq!(response.outcome, Outcome::Info);
        assert_eq!(
            response.value.unwrap_err(),
            "the response is missing or invalid: it exited"
        );
    }

    #[test]
    fn a_node_that_does_not_exist_has_no_name() {
        assert_eq!(node_name(NodeId(4), 3), None);
        assert_eq!(node_name(NodeId(0), 3), None);
        assert_eq!(node_name(NodeId(3), 3), Some(NodeName(2)));
    }

    #[test]
    fn a_response_of_the_wrong_type_leaves_the_outcome_unknown() {
        let op = Op::register(Request {
            key: Key(1),
            action: CAS,
        });
        let body = ReplyBody::ReadOk {
            value: Some(1),
            version: WireVersion(3),
        };
        let completion = completion(body, wire::Outcome::Ok, None);
        let (response, malformed) = interpret(
            &mut Register::new(Mix::default(), 1),
            (Thread(0), &op),
            completion,
            3,
        );
        assert_eq!(
            (response.outcome, response.answer.observed),
            (Outcome::Info, None)
        );
        assert!(malformed.unwrap().contains("does not match the request"));
    }
}
