use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::json;

use super::*;

/// A database of one client, in which each step can be made to fail.
#[derive(Default)]
struct Rows {
    held: BTreeMap<String, String>,
    /// The writes of the open transaction.
    open: BTreeMap<String, String>,
    /// The error of a commit, if it fails.
    commit: Option<StatementError>,
    /// The error of a write, if it fails.
    write: Option<StatementError>,
    /// Whether it has stopped responding to reads.
    is_silent: bool,
    levels: Vec<String>,
    read_only: Vec<bool>,
    /// The statements on rows, and the result of each.
    statements: Vec<String>,
    table: Table,
    padding: Padding,
    commit_lock: Option<Arc<Mutex<()>>>,
}

impl Rows {
    fn change(&mut self, name: &str, text: String) -> Result<(), StatementError> {
        self.open.insert(name.to_owned(), text);
        self.write.clone().map_or(Ok(()), Err)
    }
}

impl Session for Rows {
    fn padding(&self) -> Padding {
        self.padding
    }

    fn commit_lock(&self) -> Option<Arc<Mutex<()>>> {
        self.commit_lock.clone()
    }

    async fn begin(&mut self, read_mode: &str, is_read_only: bool) -> Result<(), StatementError> {
        self.levels.push(read_mode.to_owned());
        self.read_only.push(is_read_only);
        self.open = self.held.clone();
        Ok(())
    }

    async fn read(&mut self, name: &str) -> Result<Option<String>, StatementError> {
        if self.is_silent {
            std::future::pending::<()>().await;
        }
        Ok(self.open.get(name).cloned())
    }

    async fn write(&mut self, name: &str, text: &str) -> Result<(), StatementError> {
        self.change(name, text.to_owned())
    }

    async fn append(&mut self, name: &str, text: &str) -> Result<(), StatementError> {
        let before = self.open.get(name).cloned().unwrap_or_default();
        self.change(name, before + text)
    }

    async fn query(&mut self, sql: &str) -> Result<Table, StatementError> {
        self.statements.push(sql.to_owned());
        Ok(self.table.clone())
    }

    async fn commit(&mut self) -> Result<(), StatementError> {
        match &self.commit {
            Some(error) => Err(error.clone()),
            None => {
                self.held = self.open.clone();
                Ok(())
            }
        }
    }

    async fn roll_back(&mut self) -> Result<(), StatementError> {
        self.open.clear();
        Ok(())
    }
}

async fn execute_request(rows: &mut Rows, request: Value) -> Result<Value, RequestFailure> {
    let deadline = Instant::now() + Duration::from_millis(200);
    let body = request.as_object().unwrap().clone();
    match serve(rows, &RequestBody::Other { body, is_read: false }, deadline).await? {
        ReplyBody::Other(fields) => Ok(fields.into()),
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn transactions_read_their_own_and_earlier_writes() {
    let mut rows = Rows::default();
    let request = json!({"type": "txn", "read_mode": "serializable", "txn": [["append", 1, 7], ["r", 1, null], ["r", 2, null]]});
    let response = execute_request(&mut rows, request).await.unwrap();
    assert_eq!(
        response["txn"],
        json!([["append", 1, 7], ["r", 1, [7]], ["r", 2, null]])
    );
    let transfer = json!({"type": "transfer", "from": "0", "to": "1", "amount": 3});
    assert_eq!(
        execute_request(&mut rows, transfer).await.unwrap()["type"],
        "transfer_ok"
    );
    let read = json!({"type": "read", "workload": "bank", "accounts": [0, 1]});
    assert_eq!(
        execute_request(&mut rows, read).await.unwrap()["value"],
        json!({"0": -3, "1": 3})
    );
    assert_eq!(rows.levels[0], "serializable");
    assert_eq!(rows.read_only, [false, false, true]);
}

#[tokio::test]
async fn only_an_unknown_commit_outcome_is_indeterminate() {
    let request = || json!({"type": "txn", "txn": [["append", 1, 7]]});
    let text = || "told".to_owned();
    for (error, is_definite) in [
        (StatementError::Conflict(text()), true),
        (StatementError::Refused(text()), false),
        (StatementError::NoResponse(text()), false),
    ] {
        let mut at_commit = Rows {
            commit: Some(error.clone()),
            ..Rows::default()
        };
        let failure = execute_request(&mut at_commit, request()).await.unwrap_err();
        assert_eq!(
            (failure.code.is_definite(), failure.is_open),
            (is_definite, !is_definite)
        );
        let mut before = Rows {
            write: Some(error),
            ..Rows::default()
        };
        let failure = execute_request(&mut before, request()).await.unwrap_err();
        assert!(
            failure.code.is_definite() && !failure.is_open,
            "nothing was committed: {failure:?}"
        );
    }
}

#[tokio::test]
async fn a_transaction_without_a_response_stays_open_and_is_never_committed() {
    let mut rows = Rows {
        is_silent: true,
        ..Rows::default()
    };
    let request = json!({"type": "txn", "txn": [["append", 1, 7], ["r", 1, null]]});
    let failure = execute_request(&mut rows, request).await.unwrap_err();
    assert!(failure.code.is_definite() && failure.is_open, "{failure:?}");
    assert!(rows.held.is_empty());
}

#[tokio::test]
async fn an_invalid_stored_value_is_reported_verbatim() {
    let mut rows = Rows::default();
    rows.held.insert("Key-1".to_owned(), "7,x,".to_owned());
    let failure = execute_request(&mut rows, json!({"type": "txn", "txn": [["r", 1, null]]}))
        .await
        .unwrap_err();
    assert!(
        failure.code == MALFORMED && failure.text.contains("7,x,"),
        "{failure:?}"
    );
}

#[tokio::test]
async fn a_transaction_that_waits_too_long_for_the_commit_lock_fails_definitely() {
    let lock = Arc::new(Mutex::new(()));
    let mut rows = Rows {
        commit_lock: Some(Arc::clone(&lock)),
        ..Rows::default()
    };
    let request = || json!({"type": "txn", "txn": [["append", 1, 7]]});
    let guard = lock.lock().await;
    let failure = execute_request(&mut rows, request()).await.unwrap_err();
    assert!(failure.code.is_definite() && failure.is_open && rows.held.is_empty());
    drop(guard);
    execute_request(&mut rows, request()).await.unwrap();
    assert!(!rows.held.is_empty() && lock.try_lock().is_ok());
}

#[tokio::test]
async fn a_padded_value_is_read_only_if_it_is_intact() {
    let mut rows = Rows {
        padding: Padding::LARGE,
        ..Rows::default()
    };
    let object = Object {
        kind: Kind::Key,
        key: "k".to_owned(),
    };
    let value = (1..)
        .find(|value| rows.padding.encode(*value).len() > 100)
        .unwrap();
    execute_step(&mut rows, &Step::Write(object.clone(), value))
        .await
        .unwrap();
    assert_eq!(read_object(&mut rows, &object).await, Ok(Content::Number(value)));
    rows.open.get_mut(&name(&object)).unwrap().pop();
    assert_eq!(read_object(&mut rows, &object).await, Ok(Content::Number(-1)));
    rows.open.insert(name(&object), value.to_string());
    assert_eq!(read_object(&mut rows, &object).await, Ok(Content::Number(-1)));
    rows.open.insert(name(&object), "7,8,".to_owned());
    assert_eq!(
        read_object(&mut rows, &object).await,
        Ok(Content::List(vec![7, 8]))
    );
}

#[tokio::test]
async fn steps_on_rows_become_statements() {
    let mut rows = Rows {
        table: (1, vec![vec![Some("4".into()), Some("17".into())]]),
        ..Rows::default()
    };
    let steps = |selected| {
        json!([
            ["insert", 1, 12],
            ["update", 2, 13],
            ["delete", 3],
            ["rp", ["between", 10, 19], selected]
        ])
    };
    let response = execute_request(&mut rows, json!({"type": "txn", "txn": steps(Value::Null)})).await;
    assert_eq!(response.unwrap()["txn"], steps(json!([[4, 17]])));
    let expected = [
        "INSERT INTO objects_rows VALUES (1, 12)",
        "UPDATE objects_rows SET val = 13 WHERE id = 2",
        "DELETE FROM objects_rows WHERE id = 3",
        "SELECT id, val FROM objects_rows WHERE val BETWEEN 10 AND 19",
    ];
    assert_eq!(rows.statements, expected);
}

#[tokio::test]
async fn a_transaction_whose_update_matches_no_row_has_no_effect() {
    let request = json!({"type": "txn", "txn": [["update", 2, 13]]});
    let failure = execute_request(&mut Rows::default(), request).await.unwrap_err();
    assert!(failure.code.is_definite() && !failure.is_open, "{failure:?}");
}
