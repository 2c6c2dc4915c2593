//! The released function that renders a campaign without builds and bugs.

use crate::campaign::{Campaign, Dashboard};

/// See [`Dashboard::page`].
#[must_use]
pub fn campaign_page(campaign: &Campaign) -> String {
    Dashboard::from(campaign.clone()).page()
}
