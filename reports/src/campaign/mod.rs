//! The page of a campaign: new findings, and the results of all nightly runs.

mod comparison;
mod coverage;
mod dashboard;
mod grid;
mod listing;
mod nights;
mod page;
mod results;

pub use dashboard::{Bug, Dashboard, Gate};
pub use page::NIGHTS_MAX;
pub use results::{Campaign, Failure, FailureState, Kept, NO_FAULTS, Night, Shape, State, Unit};

pub(crate) use nights::NightFigures;
