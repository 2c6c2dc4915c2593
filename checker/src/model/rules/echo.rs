//! Maelstrom's echo workload: each response must equal its request. Its responses are whole messages with the text
//! under `echo`.

use super::{Example, Findings, RuleReport, Source, Stop, Whole};
use crate::model::lower::{BadCall, answer, no_such};
use crate::model::why::value;

pub(in crate::model) fn check(whole: &Whole<'_, impl Source>) -> Result<RuleReport, Stop> {
    let mut findings = Findings::new(&["echoed"], &["changed"]);
    whole.calls.each(|at, call| {
        whole.budget.spend(0)?;
        if &*call.f != "echo" {
            return Err(BadCall::of(at, call, no_such("echo", call, "echo")).into());
        }
        let Some(answer) = answer(call) else { return Ok(()) };
        let echo = answer.get("echo").unwrap_or(answer);
        // What was sent may be such a message itself.
        if *answer == call.argument || *echo == call.argument {
            findings.count("echoed", 1);
            return Ok(());
        }
        if call.argument.get("echo") == Some(echo) {
            findings.doubt(|| {
                let (who, sent, answer) = (&call.process, value(&call.argument), value(answer));
                format!("process {who} sent {sent} and received {answer}: only `echo` matches")
            });
            return Ok(());
        }
        findings.found("changed", || {
            let (who, sent, echo) = (&call.process, value(&call.argument), value(echo));
            Example::new([at], format!("process {who} sent {sent} but received {echo}"))
        });
        Ok(())
    })?;
    Ok(findings.report(1))
}
