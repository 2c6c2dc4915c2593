//! Comparisons: systems and read modes side by side, under the same load and the same faults.

mod cap;
mod findings;
mod isolation;
mod matrix;
mod overall;
mod page;
mod results;
mod scenarios;
mod summary;
mod trend;

pub use isolation::Isolation;
pub use matrix::model_held;
pub use overall::{Mode, missing_costs, modes};
pub use page::comparison_page;
pub use results::{
    AroundCut, Availability, Comparison, Contestant, Example, Row, Run, SLOT_MS, SLOTS_MIN, Setting, Slots,
    SystemResult, Updates,
};
pub use scenarios::{Cell, Outcome, Scenario};
pub use summary::findings;
pub use trend::{Change, NightlyComparison, Trend};

pub(crate) use trend::{Figures, TrendRow};
