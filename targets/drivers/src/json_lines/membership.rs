//! Membership changes through the requests `members` and `change_members`.

use async_trait::async_trait;
use splitbrain_consensus::NodeId;
use splitbrain_service::wire::{ReplyBody, RequestBody};

use super::{Over, succeed};
use crate::driver::{Driver as _, Endpoint};
use crate::membership::{Member, Membership};
use crate::status::StatusError;

impl Over {
    async fn send(&self, at: Endpoint, body: RequestBody<'_>) -> Result<ReplyBody, StatusError> {
        succeed(&mut *self.connect(at, "admin").await?, body, at.timeout).await
    }

    async fn voters(&self, at: Endpoint) -> Result<Vec<NodeId>, StatusError> {
        let problem = match self.send(at, RequestBody::Members).await? {
            ReplyBody::MembersOk(it) if it.committed && it.outgoing.is_empty() => return Ok(it.voters),
            ReplyBody::MembersOk(_) => "a change is in progress".to_owned(),
            other => format!("an unexpected response: {other:?}"),
        };
        Err(StatusError::NoAnswer(problem))
    }

    async fn change(
        &self,
        at: Endpoint,
        leaving: Option<NodeId>,
        joining: Option<NodeId>,
    ) -> Result<(), StatusError> {
        let mut members = self.voters(at).await?;
        members.retain(|member| ![leaving, joining].contains(&Some(*member)));
        members.extend(joining);
        members.sort_unstable();
        self.send(at, RequestBody::ChangeMembers { members })
            .await
            .map(drop)
    }
}

#[async_trait]
impl Membership for Over {
    async fn list(&self, at: Endpoint) -> Result<Vec<String>, StatusError> {
        Ok(self.voters(at).await?.iter().map(NodeId::to_string).collect())
    }

    async fn add(&self, at: Endpoint, member: &Member) -> Result<(), StatusError> {
        self.change(at, None, Some(member.id)).await
    }

    async fn remove(&self, at: Endpoint, member: &Member) -> Result<(), StatusError> {
        self.change(at, Some(member.id), None).await
    }

    fn can_replace(&self) -> bool {
        true
    }

    async fn replace(&self, at: Endpoint, old: &Member, new: &Member) -> Result<(), StatusError> {
        self.change(at, Some(old.id), Some(new.id)).await
    }
}
