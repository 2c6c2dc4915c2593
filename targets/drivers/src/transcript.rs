//! The requests and responses of a driver in its own protocol, which `doctor` displays.

use std::cell::RefCell;

use crate::secrets::{Length, redact, truncated};

tokio::task_local! {
    static LINES: RefCell<Vec<String>>;
}

/// Awaits `work`, and returns what drivers sent (`>`) and received (`<`) meanwhile.
pub async fn record<T>(work: impl Future<Output = T>) -> (T, Vec<String>) {
    LINES
        .scope(RefCell::default(), async {
            (work.await, LINES.with(RefCell::take))
        })
        .await
}

/// Awaits `work`, and keeps its requests out of the transcript unless it fails.
pub(crate) async fn unless_ok<T, E>(work: impl Future<Output = Result<T, E>>) -> Result<T, E> {
    let before = LINES.try_with(|lines| lines.borrow().len());
    let result = work.await;
    if let (Ok(before), true) = (before, result.is_ok()) {
        LINES.with(|lines| lines.borrow_mut().truncate(before));
    }
    result
}

/// Awaits `work`, which sends or receives credentials, and keeps it out of the transcript.
pub(crate) async fn omitted<T>(work: impl Future<Output = T>) -> T {
    record(work).await.0
}

/// Notes a request. `text` is called only while a transcript is recorded.
pub fn sent(text: impl FnOnce() -> String) {
    add('>', text);
}

/// Notes a response.
pub fn received(text: impl FnOnce() -> String) {
    add('<', text);
}

fn add(direction: char, text: impl FnOnce() -> String) {
    let _ = LINES.try_with(|lines| {
        lines
            .borrow_mut()
            .push(format!("{direction} {}", redact(&text())));
    });
}

/// The beginning of a response, on one line and without secrets, for an error message.
pub(crate) fn excerpt(bytes: &[u8]) -> String {
    const BYTES_MAX: usize = 300;
    let text = truncated(&String::from_utf8_lossy(bytes), Length::Bytes(BYTES_MAX), "…");
    let words: Vec<&str> = text
        .split(|c: char| c.is_whitespace() || c.is_control())
        .filter(|word| !word.is_empty())
        .collect();
    words.join(" ")
}
