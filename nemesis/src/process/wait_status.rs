//! Serializes an exit status as the number that wait(2) returns.

use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;

use serde::{Deserialize as _, Deserializer, Serialize as _, Serializer};

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
pub(crate) fn serialize<S: Serializer>(status: &ExitStatus, output: S) -> Result<S::Ok, S::Error> {
    status.into_raw().serialize(output)
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(input: D) -> Result<ExitStatus, D::Error> {
    i32::deserialize(input).map(ExitStatus::from_raw)
}

pub(crate) mod optional {
    use super::*;

    #[expect(
        clippy::trivially_copy_pass_by_ref,
        clippy::ref_option,
        reason = "serde passes a reference"
    )]
    pub(crate) fn serialize<S: Serializer>(
        status: &Option<ExitStatus>,
        output: S,
    ) -> Result<S::Ok, S::Error> {
        status.map(ExitStatus::into_raw).serialize(output)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(input: D) -> Result<Option<ExitStatus>, D::Error> {
        Ok(Option::deserialize(input)?.map(ExitStatus::from_raw))
    }
}
