//! The page of a campaign: what is new, and all nights.

mod dashboard;
mod grid;
mod listing;
mod nights;
mod page;
mod results;

pub use dashboard::{Bug, Dashboard, Gate};
pub use page::NIGHTS_MAX;
pub use results::{Campaign, Failure, FailureState, Kept, Night, Shape, State, Unit};

pub(crate) use nights::NightFigures;
