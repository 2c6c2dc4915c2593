//! The defect matrix: no defect that breaks a claim passes, and the server without a defect is never accused.

mod e2e;
#[path = "../../../tests/integration/support/reassess.rs"]
mod reassess;
mod support;
