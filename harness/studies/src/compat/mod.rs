//! Adapters between released items and their replacements. The modules that had those items re-export them.

pub(crate) mod campaign;
pub(crate) mod options;
pub mod program;
