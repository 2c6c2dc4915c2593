//! The steps of the workload `predicate`. Its rows have a table of their own, with an index on their values.

use serde_json::{Value, json};
use splitbrain_service::wire::ErrorCode;

use super::transaction::{RequestFailure, Session};
use crate::client::MALFORMED;

/// The name and the columns of the table. The constraint creates the index, in the same way in every database.
pub(super) const TABLE: &str = "objects_rows (id BIGINT PRIMARY KEY, val BIGINT NOT NULL, UNIQUE (val, id))";

/// The result of a statement: the number of rows that it changed, and the columns of those that it returned.
pub(super) type Table = (u64, Vec<Vec<Option<String>>>);

/// A step with its statement.
pub(super) struct RowStep<'a> {
    request: &'a Value,
    sql: String,
}

impl<'a> RowStep<'a> {
    /// The steps of a transaction, if all of them are of this workload.
    pub(super) fn all(txn: &'a Value) -> Option<Vec<Self>> {
        txn.as_array()
            .filter(|steps| !steps.is_empty())?
            .iter()
            .map(Self::new)
            .collect()
    }

    fn new(request: &'a Value) -> Option<Self> {
        // Only integers become part of a statement.
        let (id, value) = (request[1].as_i64(), request[2].as_i64());
        let sql = match request[0].as_str()? {
            "insert" => format!("INSERT INTO objects_rows VALUES ({}, {})", id?, value?),
            "update" => format!("UPDATE objects_rows SET val = {} WHERE id = {}", value?, id?),
            "delete" => format!("DELETE FROM objects_rows WHERE id = {}", id?),
            "rp" if request[1][0] == "between" => {
                let (low, high) = (request[1][1].as_i64()?, request[1][2].as_i64()?);
                format!("SELECT id, val FROM objects_rows WHERE val BETWEEN {low} AND {high}")
            }
            _ => return None,
        };
        Some(Self { request, sql })
    }

    pub(super) fn is_read(&self) -> bool {
        self.request[0] == "rp"
    }

    /// Executes it, and returns it with its result.
    pub(super) async fn execute(&self, session: &mut impl Session) -> Result<Value, RequestFailure> {
        let (changed, rows) = session
            .query(&self.sql)
            .await
            .map_err(RequestFailure::before_commit)?;
        if self.is_read() {
            let integers = |row: &Vec<Option<String>>| {
                row.iter()
                    .map(|it| it.as_ref()?.parse::<i64>().ok())
                    .collect::<Option<Vec<_>>>()
            };
            let parsed: Option<Vec<Vec<i64>>> = rows.iter().map(integers).collect();
            let parsed = parsed.ok_or_else(|| {
                RequestFailure::new(MALFORMED, format!("the selected rows {rows:?} are not integers"))
            })?;
            return Ok(json!(["rp", self.request[1], parsed]));
        }
        // The transaction is rolled back, so that one that commits has all of its writes.
        match changed {
            0 => Err(RequestFailure::new(
                ErrorCode::TXN_CONFLICT,
                "the row to change does not exist",
            )),
            _ => Ok(self.request.clone()),
        }
    }
}
