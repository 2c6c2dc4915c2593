//! Common uses of znodes: a set has one for each element, a queue has sequential ones, and an ID is the zxid of a
//! write.

use splitbrain_service::objects::Content;

use super::client::ZooKeeperConn;
use super::jute::{
    ANY_VERSION, CREATE2, DELETE, GET_CHILDREN, NO_NODE, NODE_EXISTS, PERSISTENT, PERSISTENT_SEQUENTIAL,
};
use crate::client::malformed;
use crate::optimistic::{RequestError, without_effect};

const SET: &str = "set";
const QUEUE: &str = "queue";
/// A znode that is written only to obtain versions.
const IDS: &str = "ids";

impl ZooKeeperConn {
    pub(super) async fn add(&mut self, element: i64) -> Result<Content, RequestError> {
        self.create_below(&self.path(SET), &element.to_string(), "", PERSISTENT)
            .await?;
        Ok(Content::Nothing)
    }

    pub(super) async fn elements(&mut self) -> Result<Content, RequestError> {
        let elements = self.children(&self.path(SET)).await?;
        let elements = elements.iter().map(|element| element.parse().ok());
        let invalid = || malformed("the set contains an element that no client adds");
        elements
            .collect::<Option<_>>()
            .map(Content::List)
            .ok_or_else(invalid)
    }

    pub(super) async fn new_id(&mut self) -> Result<Content, RequestError> {
        Ok(Content::Number(self.write(&self.path(IDS), "").await?.0 as i64))
    }

    pub(super) async fn enqueue(&mut self, value: i64) -> Result<Content, RequestError> {
        self.create_below(&self.path(QUEUE), "", &value.to_string(), PERSISTENT_SEQUENTIAL)
            .await?;
        Ok(Content::Nothing)
    }

    /// Removes the first znode that still exists. A stale list of children is safe: earlier znodes have been deleted,
    /// and newer ones have higher numbers. Only an empty queue must be confirmed by a read that follows all
    /// acknowledged writes.
    pub(super) async fn dequeue(&mut self) -> Result<Content, RequestError> {
        let mut is_fresh = false;
        loop {
            let mut children = self.children(&self.path(QUEUE)).await.map_err(without_effect)?;
            if children.is_empty() && is_fresh {
                return Ok(Content::Nothing);
            }
            children.sort_unstable();
            for child in &children {
                let path = self.path(&format!("{QUEUE}/{child}"));
                let Some((data, _)) = self.get(&path).await.map_err(without_effect)? else {
                    continue;
                };
                let value = str::from_utf8(&data).ok().and_then(|text| text.parse().ok());
                let value = value.ok_or_else(|| {
                    without_effect(malformed("the queue contains an element that no client enqueues"))
                })?;
                if self.delete(&path).await? {
                    return Ok(Content::Number(value));
                }
            }
            self.catch_up(None).await.map_err(without_effect)?;
            is_fresh = true;
        }
    }

    /// The names of a znode's children. The list is empty if the znode does not exist.
    pub(super) async fn children(&mut self, path: &str) -> Result<Vec<String>, RequestError> {
        let response = self
            .request(GET_CHILDREN, |frame| frame.text(path).byte(0))
            .await?;
        match response.error {
            0 => response.read(|reader| {
                let count = reader.int()?.max(0);
                let name = |_| Some(String::from_utf8_lossy(reader.buffer()?).into_owned());
                (0..count).map(name).collect()
            }),
            NO_NODE => Ok(Vec::new()),
            _ => Err(response.refusal()),
        }
    }

    /// Creates a znode of this type, and its parent if that is missing. It also succeeds if the znode exists. Returns
    /// its path.
    pub(super) async fn create_below(
        &mut self,
        above: &str,
        name: &str,
        data: &str,
        kind: i32,
    ) -> Result<String, RequestError> {
        let (path, is_private) = (format!("{above}/{name}"), self.is_private());
        loop {
            let response = self
                .request(CREATE2, |frame| {
                    frame.text(&path).text(data).acl(is_private).int(kind)
                })
                .await?;
            match response.error {
                0 => {
                    let created = response.read(|reader| reader.buffer().map(<[u8]>::to_owned))?;
                    return Ok(String::from_utf8_lossy(&created).into_owned());
                }
                NODE_EXISTS => return Ok(path),
                NO_NODE => drop(self.create(above, "").await.map_err(without_effect)?),
                _ => return Err(response.refusal()),
            }
        }
    }

    /// Deletes a znode. Returns whether it existed.
    pub(super) async fn delete(&mut self, path: &str) -> Result<bool, RequestError> {
        let response = self
            .request(DELETE, |frame| frame.text(path).int(ANY_VERSION))
            .await?;
        match response.error {
            0 => Ok(true),
            NO_NODE => Ok(false),
            _ => Err(response.refusal()),
        }
    }
}
