//! Witnesses of isolation levels: their file format, and their verification against a history.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use splitbrain_check::isolation;
use splitbrain_checker::codec::{Content, Imported};
use splitbrain_isolation::{Level, Proof, Refusal};
use splitbrain_reports::results::ClaimVerdict;

use super::witness::About;
use crate::check::HistoryOptions;
use crate::output;

/// The value of the field `splitbrain`.
const MAGIC: &str = "isolation-witness";
/// The version of the format.
const VERSION: u32 = 1;

/// A proof and its subject. `docs/reference/witnesses.md` describes the fields.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(super) struct LevelWitness {
    splitbrain: String,
    version: u32,
    pub(super) history_sha256: String,
    format: String,
    model: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    initial: Option<String>,
    level: String,
    certificate: Proof,
}

impl LevelWitness {
    pub(super) fn new(level: Level, proof: Proof, history_sha256: String, about: &About<'_>) -> Self {
        Self {
            splitbrain: MAGIC.to_owned(),
            version: VERSION,
            history_sha256,
            format: about.format.to_owned(),
            model: about.model.to_owned(),
            initial: about.initial.map(str::to_owned),
            level: level.name().to_owned(),
            certificate: proof,
        }
    }

    /// Serializes it as one line of JSON.
    pub(super) fn to_json(&self) -> String {
        serde_json::to_string(self).expect("a witness is plain data") + "\n"
    }

    /// Parses a witness, and returns it with its level. Returns `None` if the text does not declare itself as
    /// one.
    pub(super) fn from_json(text: &str) -> Result<Option<(Self, Level)>, String> {
        #[derive(Deserialize)]
        struct Head {
            splitbrain: String,
            version: Value,
        }
        let head = serde_json::from_str::<Head>(text).ok();
        let Some(Head { version, .. }) = head.filter(|head| head.splitbrain == MAGIC) else {
            return Ok(None);
        };
        if version != VERSION {
            return Err(format!(
                "it has format version {version}, but this program supports version {VERSION}"
            ));
        }
        let witness: Self = serde_json::from_str(text).map_err(|error| error.to_string())?;
        let level = witness
            .level
            .parse::<Level>()
            .map_err(|error| error.to_string())?;
        Ok(Some((witness, level)))
    }

    pub(super) fn about(&self) -> About<'_> {
        About {
            format: &self.format,
            model: &self.model,
            read_mode: None,
            initial: self.initial.as_deref(),
        }
    }

    /// Verifies the witness. Returns the verdict that it proves with the reason, or why it proves nothing.
    pub(super) fn hold_against(
        &self,
        read: &Imported,
        level: Level,
        by: &HistoryOptions,
    ) -> Result<(ClaimVerdict, String), String> {
        let calls = match &read.content {
            Content::Calls(calls)
                if !calls.calls.is_empty() && self.model.parse().is_ok_and(isolation::has_transactions) =>
            {
                calls
            }
            _ => return Err("the history has no transactions".to_owned()),
        };
        let count = |txns: &[u32]| output::plural(txns.len() as u64, "transaction");
        match (
            self.certificate
                .validate(calls, level, &isolation::limits(&by.options())),
            &self.certificate,
        ) {
            (Err(Refusal::Wrong(why)), _) => Err(why),
            (Err(Refusal::Undecided(why)), _) => Ok((ClaimVerdict::Unknown, why)),
            (Ok(()), Proof::Valid { commits }) => Ok((
                ClaimVerdict::Valid,
                format!("the order given for {} explains every read", count(commits)),
            )),
            (Ok(()), Proof::Invalid { transactions }) => Ok((
                ClaimVerdict::Invalid,
                format!(
                    "{} cannot commit in any order, regardless of the other operations",
                    count(transactions)
                ),
            )),
        }
    }
}
