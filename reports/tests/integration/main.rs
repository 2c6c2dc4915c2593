//! Tests of the HTML reports.

mod browser;
mod campaign_page;
mod check_page;
mod comparison_page;
mod event_log;
mod run_page;
mod sample_campaign;
mod sample_run;
mod timelines;
