//! The user of a container's commands.

use std::fs;
use std::io;
use std::path::Path;

use nix::sched::{CloneFlags, unshare};
use nix::unistd::{Gid, Uid, setgid, setgroups, setuid};

use crate::fetch::image::paths::resolve;

/// A user with its groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct User {
    uid: u32,
    gid: u32,
    groups: Vec<Gid>,
    pub(super) home: String,
    /// Whether the sandbox has these IDs. If not, its root poses as the user.
    is_mapped: bool,
}

/// How many user and group IDs this process can use, from 0.
pub(super) fn ids() -> u32 {
    let count = |map: &str| {
        let text = fs::read_to_string(map).unwrap_or_default();
        let lengths = text
            .lines()
            .filter_map(|line| line.split_whitespace().nth(2)?.parse().ok());
        lengths.fold(0, u32::saturating_add)
    };
    count("/proc/self/uid_map").min(count("/proc/self/gid_map"))
}

/// Whether programs in this sandbox can change owners and users.
pub(crate) fn has_all_ids() -> bool {
    ids() > 1
}

/// Whether this process is in no user namespace.
pub(super) fn is_host_root() -> bool {
    ids() == u32::MAX
}

impl User {
    /// Looks up `USER[:GROUP]` in the files of a container.
    pub(super) fn find(spec: &str, root: &Path) -> io::Result<Self> {
        let read = |path: &str| {
            resolve(root, Path::new(path))
                .and_then(|path| fs::read_to_string(root.join(path)))
                .unwrap_or_default()
        };
        let user = Self::parse(spec, &read("/etc/passwd"), &read("/etc/group"), ids());
        user.ok_or_else(|| {
            io::Error::other(format!(
                "the image has no user or group `{spec}`; correct `user`, or give numbers"
            ))
        })
    }

    fn parse(spec: &str, passwd: &str, groups: &str, ids: u32) -> Option<Self> {
        fn records(text: &str, fields: usize) -> Vec<Vec<&str>> {
            text.lines()
                .map(|line| line.split(':').collect::<Vec<_>>())
                .filter(|record| record.len() >= fields)
                .collect()
        }
        let number = |name: &str| {
            if name == "root" {
                Some(0)
            } else {
                name.parse().ok()
            }
        };
        let (passwd, groups) = (records(passwd, 6), records(groups, 4));
        let (user, group) = spec.split_once(':').unwrap_or((spec, ""));
        let account = passwd
            .iter()
            .find(|record| record[0] == user || record[2] == user);
        let uid = number(account.map_or(user, |record| record[2]))?;
        let gid = number(match group {
            "" => account.map_or("0", |record| record[3]),
            group => groups
                .iter()
                .find(|record| record[0] == group)
                .map_or(group, |record| record[2]),
        })?;
        let is_member = |record: &&Vec<&str>| {
            group.is_empty() && account.is_some_and(|it| record[3].split(',').any(|name| name == it[0]))
        };
        let others = groups
            .iter()
            .filter(is_member)
            .filter_map(|record| number(record[2]));
        Some(Self {
            uid,
            gid,
            groups: others
                .chain([gid])
                .filter(|gid| *gid < ids)
                .map(Gid::from_raw)
                .collect(),
            home: account.map_or("/", |record| record[5]).to_owned(),
            is_mapped: ids > 1 && uid < ids && gid < ids,
        })
    }

    /// The owner of the files that the user is to own.
    pub(super) fn owner(&self) -> (u32, u32) {
        if self.is_mapped {
            (self.uid, self.gid)
        } else {
            (0, 0)
        }
    }

    /// Makes this process the user. It must have a single thread.
    pub(super) fn assume(&self) -> io::Result<()> {
        if self.is_mapped {
            setgroups(&self.groups)?;
            setgid(Gid::from_raw(self.gid))?;
            setuid(Uid::from_raw(self.uid))?;
        } else if (self.uid, self.gid) != (0, 0) {
            unshare(CloneFlags::CLONE_NEWUSER)?;
            fs::write("/proc/self/setgroups", "deny")?;
            fs::write("/proc/self/uid_map", format!("{} 0 1", self.uid))?;
            fs::write("/proc/self/gid_map", format!("{} 0 1", self.gid))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_are_resolved_as_docker_does() {
        let (passwd, groups) = (
            "root:x:0:0::/root:/bin/sh\ndb:x:999:998::/var/db:/bin/sh\n",
            "db:x:998:\nssl:x:101:www,db\n",
        );
        let find = |spec| {
            let user = User::parse(spec, passwd, groups, 65_536)?;
            Some((
                user.uid,
                user.gid,
                user.groups.iter().map(|gid| gid.as_raw()).collect::<Vec<_>>(),
                user.home,
            ))
        };
        assert_eq!(find("db"), Some((999, 998, vec![101, 998], "/var/db".to_owned())));
        assert_eq!(find("999"), find("db"));
        assert_eq!(find("db:ssl"), Some((999, 101, vec![101], "/var/db".to_owned())));
        assert_eq!(find("1001"), Some((1001, 0, vec![0], "/".to_owned())));
        assert_eq!((find("nobody"), find("db:none")), (None, None));
    }
}
