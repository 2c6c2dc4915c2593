//! Finding the primary: by replication, Sentinel or Cluster.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use splitbrain_consensus::{NodeId, Role};

use super::wire::{Frame, Link, command};
use super::{Account, Config, accepted};
use crate::client::{UNAUTHORIZED, malformed, unavailable};
use crate::driver::Endpoint;
use crate::optimistic::RequestError;
use crate::status::NodeStatus;

/// What a server reports about its place in the cluster.
pub(super) struct Report {
    /// The output of `INFO replication`.
    replication: String,
    /// In a Cluster, the response to a read of a key in the slot that the clients use.
    slot: Option<Frame>,
}

impl Report {
    pub(super) async fn of(link: &mut Link, config: &Config) -> Result<Self, RequestError> {
        let commands = [
            command(&[&"INFO", &"replication"]),
            command(&[&"INFO", &"cluster"]),
            command(&[&"EXISTS", &config.tag]),
        ];
        let [replication, cluster, slot] =
            <[Frame; 3]>::try_from(link.exchange(&commands).await?).expect("each command has a response");
        let text = |frame| match frame {
            Frame::Text(text) => text,
            // A proxy may not implement INFO.
            _ => String::new(),
        };
        let is_cluster = text(cluster).contains("cluster_enabled:1");
        let is_about_slot = |text: &str| text.starts_with("MOVED") || text.starts_with("CLUSTERDOWN");
        if !matches!(&slot, Frame::Error(text) if is_about_slot(text)) {
            accepted(slot.clone())?;
        }
        if let Frame::Error(error) = &replication
            && error.starts_with("NOPERM")
            && config.needs_roles
        {
            let advice = "the driver needs INFO to find the primary, so grant the account `+info`";
            return Err((UNAUTHORIZED, format!("{error}; {advice}")));
        }
        Ok(Self {
            replication: text(replication),
            slot: is_cluster.then_some(slot),
        })
    }

    fn field(&self, name: &str) -> Option<&str> {
        let mut lines = self.replication.lines();
        lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
    }

    fn is_replica(&self) -> bool {
        matches!(self.field("role"), Some("slave" | "replica"))
    }

    /// The address of the primary, unless it is this server.
    fn primary(&self) -> Result<Option<String>, RequestError> {
        match (&self.slot, self.field("master_host"), self.field("master_port")) {
            (Some(Frame::Error(text)), ..) if text.starts_with("MOVED") => {
                Ok(text.rsplit(' ').next().map(str::to_owned))
            }
            (Some(Frame::Error(text)), ..) => Err(unavailable(text)),
            (None, Some(host), Some(port)) if self.is_replica() => Ok(Some(format!("{host}:{port}"))),
            _ => Ok(None),
        }
    }

    pub(super) fn status(&self) -> NodeStatus {
        let is_linked = !self.is_replica() || self.field("master_link_status") == Some("up");
        let role = match self.primary() {
            Ok(None) => Role::Leader,
            Ok(Some(_)) if is_linked => Role::Follower,
            _ => Role::Candidate,
        };
        // The offsets of different shards are unrelated.
        let offset = self.field("master_repl_offset").filter(|_| self.slot.is_none());
        NodeStatus::new(role, 0).at(offset.and_then(|offset| offset.parse().ok()).unwrap_or(0))
    }
}

impl Config {
    /// Connects to a server and authenticates.
    pub(super) async fn open(&self, addr: SocketAddr) -> Result<Link, RequestError> {
        self.log_in(&self.account, addr).await
    }

    async fn log_in(&self, account: &Account, addr: SocketAddr) -> Result<Link, RequestError> {
        let mut link = Link::open(&self.connector, addr).await?;
        let auth = match (&account.user, &account.password) {
            (Some(user), Some(password)) => command(&[&"AUTH", user, password]),
            (None, Some(password)) => command(&[&"AUTH", password]),
            (_, None) => return Ok(link),
        };
        match link.request(auth).await? {
            Frame::Error(text) => Err((
                UNAUTHORIZED,
                format!(
                    "{}; correct `user` and `password` in [client]",
                    text.trim_end_matches('.')
                ),
            )),
            _ => Ok(link),
        }
    }

    /// Connects to the server that the clients of a node ask for the primary: its Sentinel, or else the node itself.
    pub(super) async fn open_directory(&self, at: Endpoint) -> Result<Link, RequestError> {
        match &self.sentinel {
            Some(sentinel) => self.log_in(&sentinel.account, sentinel.addrs[&at.node]).await,
            None => self.open(at.addr).await,
        }
    }

    /// The primary, according to `directory`.
    pub(super) async fn locate(
        &self,
        directory: &mut Link,
        at: Endpoint,
    ) -> Result<(NodeId, SocketAddr), RequestError> {
        let address = match &self.sentinel {
            None => Report::of(directory, self).await?.primary()?,
            Some(sentinel) => {
                let request = command(&[&"SENTINEL", &"get-master-addr-by-name", &sentinel.master]);
                match accepted(directory.request(request).await?)? {
                    Frame::Array(address) if address.len() == 2 => {
                        Some(format!("{}:{}", address[0].text(), address[1].text()))
                    }
                    _ => return Err(unknown_master(&sentinel.master)),
                }
            }
        };
        match address {
            Some(address) => self.hosts.resolve(&address).map_err(unavailable),
            None => Ok((at.node, at.addr)),
        }
    }

    /// Succeeds once a failover is possible: all replicas are in sync, and each Sentinel knows them and the other Sentinels.
    pub(super) async fn check_formed(&self, at: Endpoint) -> Result<(), RequestError> {
        let mut replicas = 0;
        for host in self.hosts.with_clients() {
            let report = Report::of(&mut self.open(host.addr(at.addr.port())).await?, self).await?;
            if report.status().role == Role::Candidate {
                return Err(unavailable(format!("{} has no primary yet", host.id)));
            }
            replicas += usize::from(report.is_replica());
        }
        let Some(sentinel) = &self.sentinel else {
            return Ok(());
        };
        let addrs: BTreeSet<SocketAddr> = sentinel.addrs.values().copied().collect();
        for addr in &addrs {
            let request = command(&[&"SENTINEL", &"master", &sentinel.master]);
            let response = self
                .log_in(&sentinel.account, *addr)
                .await?
                .request(request)
                .await?;
            if matches!(&response, Frame::Error(text) if text.starts_with("NOAUTH")) {
                let text = format!(
                    "the Sentinel at {addr} requires a login; set `password` of `sentinel` in [client]"
                );
                return Err((UNAUTHORIZED, text));
            }
            let Frame::Array(fields) = response else {
                return Err(unknown_master(&sentinel.master));
            };
            let count = |name: &str| {
                let pair = fields.as_chunks().0.iter().find(|[key, _]| key.text() == name);
                pair.and_then(|[_, value]| value.text().parse().ok())
                    .unwrap_or(0_usize)
            };
            if count("num-slaves") < replicas || count("num-other-sentinels") + 1 < addrs.len() {
                return Err(unavailable(format!(
                    "the Sentinel at {addr} has not discovered all replicas and Sentinels"
                )));
            }
        }
        Ok(())
    }
}

fn unknown_master(name: &str) -> RequestError {
    malformed(format!(
        "no Sentinel monitors a master named `{name}`; correct `sentinel` in [client]"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leader_is_the_primary_that_holds_the_keys() {
        let replica =
            |link| format!("role:slave\r\nmaster_host:n1\r\nmaster_port:1\r\nmaster_link_status:{link}\r\n");
        let (master, error) = ("role:master\r\n".to_owned(), |text: &str| {
            Some(Frame::Error(text.to_owned()))
        });
        for (replication, slot, role) in [
            (master.clone(), None, Role::Leader),
            (replica("up"), None, Role::Follower),
            (replica("down"), None, Role::Candidate),
            (master.clone(), Some(Frame::Integer(0)), Role::Leader),
            (master.clone(), error("MOVED 3 n2:1"), Role::Follower),
            (master, error("CLUSTERDOWN The cluster is down"), Role::Candidate),
        ] {
            assert_eq!(Report { replication, slot }.status().role, role);
        }
    }
}
