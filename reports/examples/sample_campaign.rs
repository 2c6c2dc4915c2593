//! Writes the page of a synthetic campaign, as a preview during development.
//!
//! `cargo run -p splitbrain-reports --example sample_campaign -- OUT.html [NIGHTS] [UNITS]`

#[path = "../tests/integration/sample_campaign/mod.rs"]
mod sample_campaign;

use std::error::Error;
use std::{env, fs};

use sample_campaign::campaign_page;

fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = env::args().skip(1);
    let out = arguments.next().ok_or("name the file to write")?;
    let nights = arguments.next().map_or(Ok(30), |text| text.parse())?;
    let units = arguments.next().map_or(Ok(334), |text| text.parse())?;
    fs::write(out, campaign_page(&sample_campaign::campaign(nights, units)))?;
    Ok(())
}
