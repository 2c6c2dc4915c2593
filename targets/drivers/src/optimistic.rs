//! Optimistic transactions. The driver reads the objects, applies the steps locally, and writes the changes on the
//! condition that nothing that it read has changed. If the condition fails, the transaction had no effect and starts
//! again.

use std::fmt::Write as _;

use splitbrain_consensus::Version;
use splitbrain_service::forms::TranslatedRequest;
use splitbrain_service::objects::{Content, Object, Objects, Step};
use splitbrain_service::wire::{ErrorCode, ReplyBody};
use tokio::time::Instant;

use crate::call::TOO_LARGE;
use crate::client::{MALFORMED, UNAUTHORIZED, malformed};

/// Why a request failed. The code determines whether it may have taken effect.
pub(crate) type RequestError = (ErrorCode, String);

/// Makes an error definite, for an operation that has sent only reads and so cannot have taken effect.
pub(crate) fn without_effect((code, text): RequestError) -> RequestError {
    match code {
        MALFORMED | UNAUTHORIZED | TOO_LARGE => (code, text),
        _ => (ErrorCode::TEMPORARILY_UNAVAILABLE, text),
    }
}

/// An object as it was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Versioned<V> {
    /// Its content.
    pub(crate) content: Content,
    /// The version, which distinguishes this content from all earlier and later ones of the object.
    pub(crate) version: V,
}

/// A store whose objects have versions.
pub(crate) trait Store {
    /// A version.
    type Version;

    /// Reads a consistent snapshot of these objects, which may be stale.
    async fn read_snapshot(
        &mut self,
        objects: &[Object],
    ) -> Result<Vec<Versioned<Self::Version>>, RequestError>;

    /// Writes the objects that differ in `after`, if each object still has the version that was read. Returns whether
    /// it did.
    async fn replace(
        &mut self,
        objects: &[Object],
        before: &[Versioned<Self::Version>],
        after: &[Content],
    ) -> Result<bool, RequestError>;
}

/// Executes a request. A read-only one is served from the first snapshot.
pub(crate) async fn serve(
    store: &mut impl Store,
    TranslatedRequest { steps, form }: &TranslatedRequest,
    deadline: Instant,
) -> Result<ReplyBody, RequestError> {
    let Some(touched) = touched(steps) else {
        let text = "the system does not support this request";
        return Ok(ReplyBody::error(ErrorCode::NOT_SUPPORTED, text));
    };
    let reads: Vec<Step> = touched.iter().cloned().map(Step::Read).collect();
    loop {
        let started = Instant::now();
        let before = store.read_snapshot(&touched).await.map_err(without_effect)?;
        let contents = before.iter().map(|held| held.content.clone());
        let mut objects: Objects = touched.iter().cloned().zip(contents).collect();
        // The store has versions of its own.
        let Ok(results) = objects.execute(Version(0), steps) else {
            // Every workload stores one type in each of its objects.
            return Err(malformed("an object does not have the type that was written"));
        };
        let is_done = steps.iter().all(Step::is_read) || {
            let after = objects.answer(&reads).expect("every object can be read");
            store.replace(&touched, &before, &after).await?
        };
        if is_done {
            return Ok(ReplyBody::Other(form.answer(results)));
        }
        // An attempt that missed the deadline would have an unknown outcome.
        if Instant::now() + started.elapsed() > deadline {
            let text = "too many conflicts with concurrent updates to the same objects";
            return Ok(ReplyBody::error(ErrorCode::TXN_CONFLICT, text));
        }
    }
}

/// The distinct objects that the steps access. It is `None` if a step depends on the version at which it is executed.
fn touched(steps: &[Step]) -> Option<Vec<Object>> {
    let object = |step: &Step| match step {
        Step::Read(object)
        | Step::ReadFrom(object, _)
        | Step::Write(object, _)
        | Step::Append(object, _)
        | Step::Take(object)
        | Step::Add(object, _) => Some(object.clone()),
        Step::Acquire { .. } | Step::Release(..) | Step::Put(..) => None,
    };
    let mut objects: Vec<Object> = steps.iter().map(object).collect::<Option<_>>()?;
    objects.sort_unstable();
    objects.dedup();
    Some(objects)
}

/// The key of an object in the store.
pub(crate) fn name(Object { kind, key }: &Object) -> String {
    format!("{kind:?}-{key}")
}

/// Encodes the content of an object for the store.
pub(crate) fn encode(content: &Content) -> String {
    match content {
        Content::Nothing => String::new(),
        Content::Number(number) => number.to_string(),
        Content::List(list) => {
            let mut text = String::new();
            for element in list {
                let _ = write!(text, "{element},");
            }
            text
        }
        Content::Changes(_) | Content::Held(..) => unreachable!("requests for these are rejected earlier"),
    }
}

/// Decodes the content of an object from the store.
pub(crate) fn decode(text: &[u8]) -> Result<Content, RequestError> {
    let content = str::from_utf8(text).ok().and_then(|text| {
        Some(match text.strip_suffix(',') {
            _ if text.is_empty() => Content::Nothing,
            None => Content::Number(text.parse().ok()?),
            Some(list) => {
                let elements = list.split(',').map(|element| element.parse().ok());
                Content::List(elements.collect::<Option<_>>()?)
            }
        })
    });
    content.ok_or_else(|| {
        let text = String::from_utf8_lossy(text);
        malformed(format!("{text:?} is not a value that was written"))
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::{Value, json};
    use splitbrain_service::forms::asked;

    use super::*;

    /// A store of one number. Concurrent updates precede the first `others` writes, and `ends` is the result of each
    /// write.
    struct Number {
        value: i64,
        others: u32,
        ends: Result<(), RequestError>,
    }

    impl Store for Number {
        type Version = i64;

        async fn read_snapshot(&mut self, _objects: &[Object]) -> Result<Vec<Versioned<i64>>, RequestError> {
            Ok(vec![Versioned {
                content: decode(self.value.to_string().as_bytes())?,
                version: self.value,
            }])
        }

        async fn replace(
            &mut self,
            _objects: &[Object],
            before: &[Versioned<i64>],
            after: &[Content],
        ) -> Result<bool, RequestError> {
            if self.others > 0 {
                self.others -= 1;
                self.value += 10;
            }
            self.ends.clone()?;
            let is_same = before[0].version == self.value;
            if let (true, Content::Number(value)) = (is_same, &after[0]) {
                self.value = *value;
            }
            Ok(is_same)
        }
    }

    async fn add(store: &mut Number, within: Duration) -> Result<ReplyBody, RequestError> {
        let request = json!({"type": "add", "delta": 1});
        let asked = asked(request.as_object().unwrap()).unwrap();
        serve(store, &asked, Instant::now() + within).await
    }

    #[tokio::test]
    async fn concurrent_updates_are_not_overwritten() {
        let mut store = Number {
            value: 0,
            others: 3,
            ends: Ok(()),
        };
        let ReplyBody::Other(response) = add(&mut store, Duration::from_secs(60)).await.unwrap() else {
            panic!("it is refused");
        };
        assert_eq!((&response["type"], store.value), (&Value::from("add_ok"), 31));
    }

    #[tokio::test]
    async fn a_transaction_that_always_conflicts_fails_definitely() {
        let mut store = Number {
            value: 0,
            others: u32::MAX,
            ends: Ok(()),
        };
        let ReplyBody::Error { code, .. } = add(&mut store, Duration::ZERO).await.unwrap() else {
            panic!("it is served");
        };
        assert!(code == ErrorCode::TXN_CONFLICT && code.is_definite());
        assert_eq!(store.value % 10, 0);
    }

    #[tokio::test]
    async fn a_write_without_a_response_is_indeterminate() {
        let mut store = Number {
            value: 0,
            others: 0,
            ends: Err((ErrorCode::TIMEOUT, String::new())),
        };
        let (code, _) = add(&mut store, Duration::from_secs(60)).await.unwrap_err();
        assert!(!code.is_definite());
        assert!(without_effect((code, String::new())).0.is_definite());
    }

    #[test]
    fn content_survives_encoding_and_decoding() {
        for content in [
            Content::Nothing,
            Content::Number(-5),
            Content::List(vec![7]),
            Content::List(vec![1, -2]),
        ] {
            assert_eq!(decode(encode(&content).as_bytes()), Ok(content));
        }
        for invalid in ["x", "1,2", ",", "1,,"] {
            assert!(decode(invalid.as_bytes()).is_err(), "{invalid}");
        }
    }
}
