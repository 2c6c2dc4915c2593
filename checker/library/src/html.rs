//! A page with a verdict and its counterexample. It needs no script, and no template engine.

use crate::counterexample::{Role, Row, UNORDERED, micros};

const STYLE: &str = include_str!("page.css");

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
}

pub(crate) fn page(headline: &str, reason: &str, rows: &[Row]) -> String {
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <title>{headline}</title>\n<style>\n{STYLE}</style>\n<h1>{headline}</h1>\n<p>{}.</p>\n{}</html>\n",
        escaped(reason),
        if rows.is_empty() {
            String::new()
        } else {
            table(rows)
        }
    )
}

fn table(rows: &[Row]) -> String {
    // Events are spaced evenly, because one preempted thread would squeeze all other operations into a pixel.
    let mut times = Vec::from_iter(
        rows.iter()
            .flat_map(|row| row.end_ns.into_iter().chain([row.start_ns])),
    );
    times.sort_unstable();
    times.dedup();
    let percent = |events: usize| 100.0 * events as f64 / times.len() as f64;
    let mut html = "<table>\n<tr><th>Operation<th>From µs<th>To µs<th>Order of events\n".to_owned();
    for rows in rows.chunk_by(|a, b| a.role == b.role) {
        let class = match rows[0].role {
            Role::Ordered => "ordered",
            Role::Culprit => "culprit",
            Role::Unordered => {
                html += &format!("<tr><th colspan=\"4\">{UNORDERED}\n");
                "unordered"
            }
        };
        for row in rows {
            let before = times.partition_point(|time| *time < row.start_ns);
            let through = times.partition_point(|time| row.end_ns.is_none_or(|end_ns| *time <= end_ns));
            html += &format!(
                "<tr class=\"{class}\"><td>{}<td>{}<td>{}<td><div style=\"margin-left: {:.2}%; width: {:.2}%\"></div>\n",
                escaped(&row.text),
                micros(Some(row.start_ns)),
                micros(row.end_ns),
                percent(before),
                percent(through - before)
            );
        }
    }
    html + "</table>\n"
}
