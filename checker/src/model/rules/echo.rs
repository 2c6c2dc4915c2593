//! Maelstrom's echo workload: each response must equal its request. Its responses are whole messages with the text
//! under `echo`.

use super::{Example, Findings, RuleInput, RuleReport, Source, Stop};
use crate::call::contrasted;
use crate::model::lower::{BadCall, no_such, ok_result};

pub(in crate::model) fn check(input: &RuleInput<'_, impl Source>) -> Result<RuleReport, Stop> {
    let mut findings = Findings::new(&["echoed"], &["changed"]);
    input.calls.each(|at, call| {
        input.budget.spend(0)?;
        if &*call.f != "echo" {
            return Err(BadCall::of(at, call, no_such("echo", call, "echo")).into());
        }
        let Some(result) = ok_result(call) else {
            return Ok(());
        };
        let echo = result.get("echo").unwrap_or(result);
        // What was sent may be such a message itself.
        if *result == call.argument || *echo == call.argument {
            findings.count("echoed", 1);
            return Ok(());
        }
        if call.argument.get("echo") == Some(echo) {
            findings.inconclusive(|| {
                let (who, [sent, result]) = (&call.process, contrasted([&call.argument, result]));
                format!("process {who} sent {sent} and received {result}: only `echo` matches")
            });
            return Ok(());
        }
        findings.found("changed", || {
            let (who, [sent, echo]) = (&call.process, contrasted([&call.argument, echo]));
            Example::new([at], format!("process {who} sent {sent} but received {echo}"))
        });
        Ok(())
    })?;
    Ok(findings.report(1))
}
