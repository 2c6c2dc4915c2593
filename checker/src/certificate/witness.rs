//! The file format of certificates, which `docs/reference/witnesses.md` describes.

use serde::{Deserialize, Serialize};

use super::Certificate;

/// The value of the field `splitbrain` in a witness.
const MAGIC: &str = "witness";
/// The version of the format.
const VERSION: u32 = 1;

/// A certificate, with the history and model that it applies to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Witness {
    splitbrain: String,
    version: u32,
    /// The SHA-256 of the history's file, in hexadecimal digits.
    pub history_sha256: String,
    /// The format in which the file was read. The indices of operations depend on it.
    pub format: String,
    /// The name of the model.
    pub model: String,
    /// The read mode whose reads were checked, together with all updates. `None` if all reads were.
    pub read_mode: Option<String>,
    /// The initial value of registers or counters, in EDN. `None` for nil or 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub initial: Option<String>,
    /// The certificate.
    pub certificate: Certificate,
}

/// Why a text is not a witness.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BadWitness {
    /// It is not valid JSON, or does not match the schema.
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    /// It is another type of Splitbrain file.
    #[error("it identifies itself as `{0}`, expected `{MAGIC}`")]
    SomethingElse(String),
    /// Its format version is not supported.
    #[error("it has format version {0}, but this program supports version {VERSION}")]
    Version(u32),
}

impl Witness {
    /// A certificate about the history with this hash, read in this format and checked as this model.
    #[must_use]
    pub fn new(
        certificate: Certificate,
        history_sha256: String,
        format: &str,
        model: &str,
        read_mode: Option<String>,
    ) -> Self {
        Self {
            splitbrain: MAGIC.to_owned(),
            version: VERSION,
            history_sha256,
            format: format.to_owned(),
            model: model.to_owned(),
            read_mode,
            initial: None,
            certificate,
        }
    }

    /// Sets the initial value of registers or counters.
    #[must_use]
    pub fn beginning_with(self, initial: Option<String>) -> Self {
        Self { initial, ..self }
    }

    /// Serializes it as one line of JSON.
    #[must_use]
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).expect("a witness is plain data") + "\n"
    }

    /// Reads what [`Witness::to_json`] wrote.
    ///
    /// # Errors
    /// If the text is not a witness of a supported version.
    pub fn from_json(text: &str) -> Result<Self, BadWitness> {
        /// The fields that all versions have.
        #[derive(Deserialize)]
        struct Head {
            splitbrain: String,
            version: u32,
        }
        // Report a wrong type or version before any schema error.
        let head: Head = serde_json::from_str(text)?;
        if head.splitbrain != MAGIC {
            return Err(BadWitness::SomethingElse(head.splitbrain));
        }
        if head.version != VERSION {
            return Err(BadWitness::Version(head.version));
        }
        Ok(serde_json::from_str(text)?)
    }
}
