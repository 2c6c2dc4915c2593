//! Released items that the program no longer uses, as adapters to their replacements.

mod assessment;
mod campaign;
mod report;
mod results;
mod sentences;

pub use campaign::campaign_page;
pub use report::{RunReport, plots, run_page, run_page_with};
pub use results::{Fault, Results};
pub(crate) use sentences::upgrade;
