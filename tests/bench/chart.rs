//! Draws the speed of the plain loop and its peers as bars.

use crate::backlog;
use crate::report::Report;

const TITLE: &str =
    "Messages per second, relative to the JVM consumer of the broker's version (4.4, or 0.8.2.2)";

/// The label, figure and colour of each bar. The JVM is the unit.
const BARS: [(&str, Option<&str>, &str); 4] = [
    ("this crate, for loop", Some("speed, loop / JVM"), "#0072b2"),
    ("JVM consumer, tuned", None, "#e69f00"),
    (
        "librdkafka, tuned",
        Some("speed, librdkafka / JVM"),
        "#999999",
    ),
    ("franz-go, tuned", Some("speed, franz-go / JVM"), "#009e73"),
];

/// The start of the bars, and the length of the longest, in pixels.
const LEFT: f64 = 190.0;
const LONGEST: f64 = 500.0;

pub(crate) fn svg(report: &Report) -> String {
    let bars = |name| {
        BARS.iter().filter_map(move |(_, figure, colour)| {
            Some((
                figure.map_or(Some(1.0), |it| report.median(name, it))?,
                colour,
            ))
        })
    };
    let all = backlog::rows(report).flat_map(|(_, name)| bars(name));
    let unit = LONGEST / all.map(|(ratio, _)| ratio).fold(1.0, f64::max);
    let mut body = text(10.0, 22, TITLE);
    for (index, (label, _, colour)) in (0..).zip(BARS) {
        body += &bar(10.0 + 180.0 * f64::from(index), 48, 12.0, colour, label);
    }
    let mut y = 80;
    for (label, name) in backlog::rows(report) {
        body += &text(10.0, y, label);
        for (ratio, colour) in bars(name) {
            body += &bar(LEFT, y, ratio * unit, colour, &format!("{ratio:.1}"));
            y += 14;
        }
        y += 12;
    }
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"740\" height=\"{y}\" \
         font-family=\"sans-serif\" font-size=\"12\">\n\
         <rect width=\"100%\" height=\"100%\" fill=\"white\"/>\n{body}</svg>\n"
    )
}

fn bar(x: f64, y: i32, width: f64, colour: &str, label: &str) -> String {
    let (top, label) = (y - 10, text(x + width + 5.0, y, label));
    format!(r#"<rect x="{x}" y="{top}" width="{width:.0}" height="12" fill="{colour}"/>{label}"#)
}

fn text(x: f64, y: i32, text: &str) -> String {
    format!("<text x=\"{x:.0}\" y=\"{y}\">{text}</text>\n")
}
