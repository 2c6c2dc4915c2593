//! Released items that the program no longer uses, as adapters to their replacements. The modules that had them
//! re-export them.

pub(crate) mod options;
pub mod program;
