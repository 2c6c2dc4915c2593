//! The verdict of a run: from the checked claims and the evidence that the run could have failed.

pub mod acceleration;
pub(crate) mod corruption;
pub mod decision;
pub(crate) mod early;
pub(crate) mod elections;
pub mod evidence;
pub(crate) mod reach;
pub(crate) mod suite;
