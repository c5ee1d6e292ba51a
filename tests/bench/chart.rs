//! Draws the speeds of all readers as bars.

use std::fmt::Write;

use crate::report::Report;

/// Each reader with its label and colour.
const BARS: [(&str, &str, &str); 5] = [
    ("original", "Kafka 0.8.2.2", "#e69f00"),
    ("kcat", "librdkafka (kcat)", "#cc79a7"),
    ("ours", "this crate", "#0072b2"),
    ("two fetchers", "with two fetchers", "#56b4e9"),
    ("limit", "limit", "#999999"),
];

/// The start of the bars, and the length of the limit's bar, in pixels.
const LEFT: f64 = 190.0;
const UNIT: f64 = 260.0;

pub(crate) fn svg(report: &Report) -> String {
    let mut body = text(10.0, 22, "Messages per second, relative to the limit");
    for (index, (_, label, colour)) in (0..).zip(BARS) {
        let x = 10.0 + 160.0 * f64::from(index);
        body += &bar(x, 46, 12.0, colour, label);
    }
    let mut y = 76;
    for (workload, _) in report.medians("speed, kcat / limit") {
        body += &text(10.0, y + 28, workload);
        for (reader, _, colour) in BARS {
            let name = format!("speed, {reader} / limit");
            let ratio = report.medians(&name).find(|(of, _)| *of == workload);
            let ratio = ratio.map_or(1.0, |(_, ratio)| ratio);
            body += &bar(LEFT, y, ratio * UNIT, colour, &format!("{ratio:.2}"));
            y += 14;
        }
        y += 12;
    }
    let mut svg = String::from(r#"<svg xmlns="http://www.w3.org/2000/svg" "#);
    writeln!(
        svg,
        r#"width="800" height="{y}" font-family="sans-serif" font-size="12">"#
    )
    .unwrap();
    svg + "<rect width=\"100%\" height=\"100%\" fill=\"white\"/>\n" + &body + "</svg>\n"
}

fn bar(x: f64, y: i32, width: f64, colour: &str, label: &str) -> String {
    let (top, label) = (y - 10, text(x + width + 5.0, y, label));
    format!(r#"<rect x="{x}" y="{top}" width="{width:.0}" height="12" fill="{colour}"/>{label}"#)
}

fn text(x: f64, y: i32, text: &str) -> String {
    format!("<text x=\"{x:.0}\" y=\"{y}\">{text}</text>\n")
}
