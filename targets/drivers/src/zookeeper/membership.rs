//! ZooKeeper's dynamic reconfiguration. A member's address is what follows `server.ID=` in the configuration.

use async_trait::async_trait;
use splitbrain_consensus::Version;

use super::client::{ZooKeeperConn, indeterminate};
use super::jute::{CLOSE_SESSION, RECONFIG};
use super::{Access, SESSION_TIMEOUT_MS};
use crate::client::within;
use crate::driver::Endpoint;
use crate::membership::{Member, Membership};
use crate::optimistic::RequestError;
use crate::status::StatusError;

/// The length of a null string.
const NULL: i32 = -1;

/// Opens a session, and reads the configuration that the server has applied.
async fn configuration(access: &Access, at: Endpoint) -> Result<(ZooKeeperConn, String), RequestError> {
    let connected = ZooKeeperConn::connect(access, at).await;
    let mut conn = connected.map_err(|error| indeterminate(error.to_string()))?;
    conn.begin(Version(0), SESSION_TIMEOUT_MS).await?;
    let (data, _) =
        (conn.get("/zookeeper/config").await?).ok_or_else(|| indeterminate("there is no configuration"))?;
    Ok((conn, String::from_utf8_lossy(&data).into_owned()))
}

async fn reconfigure(
    access: &Access,
    at: Endpoint,
    leaving: Option<&Member>,
    joining: Option<&Member>,
) -> Result<(), RequestError> {
    let (mut conn, text) = configuration(access, at).await?;
    // The version makes a delayed request fail.
    let version = text.lines().find_map(|line| line.strip_prefix("version="));
    let version = version.and_then(|hex| i64::from_str_radix(hex, 16).ok());
    let version = version.ok_or_else(|| indeterminate("the configuration has no version"))?;
    let joining = joining.map(|member| format!("server.{}={}", member.id.0, member.address));
    let leaving = leaving.map(|member| member.id.0.to_string());
    let response = conn.request(RECONFIG, |frame| {
        let frame = [&joining, &leaving]
            .into_iter()
            .fold(frame, |frame, list| match list {
                Some(list) => frame.text(list),
                None => frame.int(NULL),
            });
        frame.int(NULL).long(version)
    });
    let response = response.await?;
    match response.error {
        0 => Ok(()),
        _ => Err(response.refusal()),
    }
}

#[async_trait]
impl Membership for Access {
    async fn list(&self, at: Endpoint) -> Result<Vec<String>, StatusError> {
        within(at.timeout, async {
            let (mut conn, text) = configuration(self, at).await?;
            conn.request(CLOSE_SESSION, |frame| frame).await?;
            let voters = text.lines().filter(|line| line.contains(":participant"));
            Ok(voters.map(str::to_owned).collect())
        })
        .await
    }

    async fn add(&self, at: Endpoint, member: &Member) -> Result<(), StatusError> {
        within(at.timeout, reconfigure(self, at, None, Some(member))).await
    }

    async fn remove(&self, at: Endpoint, member: &Member) -> Result<(), StatusError> {
        within(at.timeout, reconfigure(self, at, Some(member), None)).await
    }

    fn can_replace(&self) -> bool {
        true
    }

    async fn replace(&self, at: Endpoint, old: &Member, new: &Member) -> Result<(), StatusError> {
        within(at.timeout, reconfigure(self, at, Some(old), Some(new))).await
    }
}
