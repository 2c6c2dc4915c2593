//! The role of a server, from variables that every account may read.

type Row = Vec<Option<String>>;

/// These statements return rows of a name and a value.
pub(super) const READ_ONLY: &str = "SELECT 'read_only', @@read_only";
pub(super) const LOG_BIN: &str = "SHOW GLOBAL VARIABLES LIKE 'log_bin'";
/// Only MariaDB has these. `Slaves_running` counts applier threads, which keep running while the primary is unreachable.
pub(super) const REPLICATION: &str = "SHOW GLOBAL STATUS LIKE 'Slaves%'";

pub(super) struct Replication<'a>(&'a [Row]);

impl<'a> Replication<'a> {
    pub(super) fn of(rows: &'a [Row]) -> Self {
        Self(rows)
    }

    fn is_on(&self, variable: &str) -> bool {
        self.0.iter().any(|row| match &row[..] {
            [Some(name), Some(value)] => {
                name.eq_ignore_ascii_case(variable) && value != "0" && value != "OFF"
            }
            _ => false,
        })
    }

    /// Replicas are writable by default. The active server of a pair that replicates both ways is a replica that has a replica.
    pub(super) fn is_primary(&self) -> bool {
        !self.is_on("read_only") && (!self.is_on("Slaves_running") || self.is_on("Slaves_connected"))
    }

    /// Whether it is a writable replica without a binary log.
    pub(super) fn is_unlogged_writable_replica(&self) -> bool {
        self.is_on("Slaves_running") && !self.is_on("read_only") && !self.is_on("log_bin")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_writable_replica_is_not_the_primary() {
        for (enabled, expected) in [
            (&[][..], (true, false)),
            (&["read_only"], (false, false)),
            (&["Slaves_running"], (false, true)),
            (&["Slaves_running", "log_bin"], (false, false)),
            (&["Slaves_running", "read_only"], (false, false)),
            (&["Slaves_running", "Slaves_connected", "log_bin"], (true, false)),
        ] {
            let row = |name: &str| {
                vec![
                    Some(name.to_owned()),
                    Some(u8::from(enabled.contains(&name)).to_string()),
                ]
            };
            let rows = ["read_only", "log_bin", "Slaves_running", "Slaves_connected"].map(row);
            let server = Replication::of(&rows);
            assert_eq!(
                (server.is_primary(), server.is_unlogged_writable_replica()),
                expected,
                "{enabled:?}"
            );
        }
    }
}
