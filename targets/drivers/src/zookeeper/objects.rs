//! The requests of the workloads other than registers, and transactions with one znode for each object.

use serde_json::{Map, Value};
use splitbrain_service::forms;
use splitbrain_service::objects::{Content, Kind, Object, Step};
use splitbrain_service::wire::{ErrorCode, ReplyBody};

use super::client::{Response, ZooKeeperConn, indeterminate, refusal};
use super::jute::{
    ANY_VERSION, BAD_VERSION, CHECK, CREATE2, DELETE, ERROR, Frame, GET_DATA, MULTI, MULTI_READ, NO_NODE,
    NODE_EXISTS, PERSISTENT, Reader, SET_DATA,
};
use crate::optimistic::{self, RequestError, Store, Versioned, decode, encode, name};

impl ZooKeeperConn {
    /// Executes the request with these fields.
    pub(super) async fn serve(&mut self, body: &Map<String, Value>) -> Result<ReplyBody, RequestError> {
        match body.get("type").and_then(Value::as_str) {
            Some("acquire") => return self.acquire(body).await,
            Some("release") => return self.release(body).await,
            _ => {}
        }
        let asked = match forms::asked(body) {
            Ok(asked) => asked,
            Err((code, text)) => return Ok(ReplyBody::error(code, text)),
        };
        let read_mode = body.get("read_mode").and_then(Value::as_str);
        let result = match asked.steps.as_slice() {
            [Step::Append(object, element)] if object.kind == Kind::Set => self.add(*element).await?,
            [Step::Read(object)] if object.kind == Kind::Set => {
                self.catch_up(read_mode).await?;
                self.elements().await?
            }
            [Step::Append(object, value)] if object.kind == Kind::Queue => self.enqueue(*value).await?,
            [Step::Take(object)] if object.kind == Kind::Queue => self.dequeue().await?,
            [Step::Add(object, _)] if object.kind == Kind::Ids => self.new_id().await?,
            [
                Step::Append(Object { kind: Kind::Log, .. }, _) | Step::ReadFrom(..),
                ..,
            ]
            | [] => {
                let text = "the ZooKeeper client does not support this request";
                return Ok(ReplyBody::error(ErrorCode::NOT_SUPPORTED, text));
            }
            steps => {
                if steps.iter().all(Step::is_read) {
                    self.catch_up(read_mode).await?;
                }
                let deadline = self.deadline;
                return optimistic::serve(&mut Nodes(self), &asked, deadline).await;
            }
        };
        Ok(ReplyBody::Other(asked.form.answer(vec![result])))
    }
}

/// Objects that are stored as one znode each, below the root. None is ever deleted, so versions are never reused.
struct Nodes<'a>(&'a mut ZooKeeperConn);

fn path(root: &str, object: &Object) -> String {
    format!("{root}/{}", name(object))
}

impl Store for Nodes<'_> {
    /// The data version, or `None` if the znode does not exist.
    type Version = Option<i32>;

    /// A server reads several znodes atomically, because it applies no write while any client reads
    /// (`CommitProcessor`).
    async fn read_snapshot(
        &mut self,
        objects: &[Object],
    ) -> Result<Vec<Versioned<Option<i32>>>, RequestError> {
        let root = self.0.access.root.clone();
        let read = |frame: Frame, object| frame.step(GET_DATA).text(&path(&root, object)).byte(0);
        let fill = |frame| objects.iter().fold(frame, read).end_of_steps();
        let response = self.0.request(MULTI_READ, fill).await?;
        let held = |reader: &mut Reader<'_>| {
            Some(match reader.next_step()?? {
                ERROR => Err(reader.int()?),
                _ => Ok((reader.buffer()?.to_owned(), reader.stat()?)),
            })
        };
        let all = |reader: &mut Reader<'_>| objects.iter().map(|_| held(reader)).collect::<Option<Vec<_>>>();
        if response.error != 0 {
            return Err(response.refusal());
        }
        let held = response.read(all)?.into_iter().map(|held| match held {
            Ok((data, stat)) => Ok(Versioned {
                content: decode(&data)?,
                version: Some(stat.data_version),
            }),
            Err(NO_NODE) => Ok(Versioned {
                content: Content::Nothing,
                version: None,
            }),
            Err(error) => Err(refusal(error)),
        });
        held.collect()
    }

    async fn replace(
        &mut self,
        objects: &[Object],
        before: &[Versioned<Option<i32>>],
        after: &[Content],
    ) -> Result<bool, RequestError> {
        let (is_private, root) = (self.0.is_private(), self.0.access.root.clone());
        let step = |frame: Frame, ((object, held), after): ((&Object, &Versioned<Option<i32>>), &Content)| {
            let (path, data) = (path(&root, object), encode(after));
            let make = |frame: Frame| {
                let frame = frame.step(CREATE2).text(&path).text(&data);
                frame.acl(is_private).int(PERSISTENT)
            };
            match held.version {
                Some(version) if held.content == *after => frame.step(CHECK).text(&path).int(version),
                Some(version) => frame.step(SET_DATA).text(&path).text(&data).int(version),
                // The only way to check that a znode still does not exist is to create it.
                None if held.content == *after => make(frame).step(DELETE).text(&path).int(ANY_VERSION),
                None => make(frame),
            }
        };
        let each = || objects.iter().zip(before).zip(after);
        let response = self
            .0
            .request(MULTI, |frame| each().fold(frame, step).end_of_steps())
            .await?;
        is_done(&response)
    }
}

/// Returns `true` if all steps were executed, and `false` if none was because an object had changed.
fn is_done(response: &Response) -> Result<bool, RequestError> {
    /// The error codes of the steps before and after the one that failed.
    const SECONDARY_ERRORS: [i32; 2] = [0, -2];
    if response.error != 0 {
        return Err(response.refusal());
    }
    let mut errors = response.read(|reader| {
        let mut errors = Vec::new();
        // If one step succeeded, all did, so the remaining results are not needed.
        while reader.next_step()? == Some(ERROR) {
            errors.push(reader.int()?);
        }
        Some(errors)
    })?;
    if errors.is_empty() {
        return Ok(true);
    }
    errors.retain(|error| !SECONDARY_ERRORS.contains(error));
    match errors.as_slice() {
        [NO_NODE | BAD_VERSION | NODE_EXISTS] => Ok(false),
        [error] => Err(refusal(*error)),
        _ => Err(indeterminate(format!("ZooKeeper errors {errors:?}"))),
    }
}
