//! The requests of the workload `register-delete`.

use serde_json::{Map, Value};
use splitbrain_service::forms::integer;
use splitbrain_service::wire::ReplyBody;

use crate::optimistic::RequestError;

pub(crate) const REGISTER_DELETE: &str = "register-delete";

#[derive(Clone, Copy, Debug)]
pub(crate) enum KeyAccess {
    Get,
    Set(i64),
    Unset,
}

impl KeyAccess {
    /// The key and the access, or `None` for a request of another workload.
    pub(crate) fn parse(body: &Map<String, Value>) -> Result<Option<(u64, Self)>, RequestError> {
        let access = match body.get("type").and_then(Value::as_str) {
            Some("get") => Self::Get,
            Some("set") => Self::Set(integer(body, "value")?),
            Some("unset") => Self::Unset,
            _ => return Ok(None),
        };
        Ok(Some((integer(body, "key")?.cast_unsigned(), access)))
    }

    /// Its response. Only a `get` reports the value that was `found`.
    pub(crate) fn reply(self, found: Option<i64>) -> ReplyBody {
        let (kind, value) = match self {
            Self::Get => ("get_ok", Some(("value".to_owned(), found.into()))),
            Self::Set(_) => ("set_ok", None),
            Self::Unset => ("unset_ok", None),
        };
        ReplyBody::Other(
            [("type".to_owned(), kind.into())]
                .into_iter()
                .chain(value)
                .collect(),
        )
    }
}
