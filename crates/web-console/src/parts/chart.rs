//! Server-rendered SVG charts. Performs no I/O.
//!
//! A series has evenly spaced values, oldest first, with `None` for a gap. Labels are outside the
//! SVG, because the SVG is stretched to fill the available space.

use maud::{Html, html};

/// Size of the SVG view box.
const WIDTH: f64 = 480.0;
const HEIGHT: f64 = 60.0;

/// A time series that ends now.
pub(crate) struct Chart<'a> {
    /// The title, such as `Records in`.
    pub(crate) title: &'a str,
    /// Time of the first value, such as `2 h ago`.
    pub(crate) since: &'a str,
    pub(crate) values: &'a [Option<f64>],
    /// Values for the same times one day earlier. May be empty.
    pub(crate) yesterday: &'a [Option<f64>],
    /// Formats a value with its unit.
    pub(crate) text: fn(f64) -> String,
}

/// Renders a chart with its title, latest value and axes. Charts in a `div.charts` are laid out
/// side by side.
pub(crate) fn chart(chart: &Chart<'_>) -> Html {
    let top = highest(chart.values).max(highest(chart.yesterday));
    let latest = chart.values.iter().flatten().next_back();
    let mut now = vec![None; chart.values.len().saturating_sub(1)];
    now.extend(chart.values.last());
    html! {
        figure.chart {
            figcaption {
                span.soft { (chart.title) } " "
                b { (latest.map_or_else(|| "–".to_owned(), |latest| (chart.text)(*latest))) }
            }
            div.axis aria-hidden="true" { span { @if top > 0.0 { ((chart.text)(top)) } } }
            svg viewBox={ "0 0 " (WIDTH) " " (HEIGHT) } preserveAspectRatio="none"
                role="img" aria-label=(accessible_description(chart)) {
                path.yesterday d=(line(chart.yesterday, top)) {}
                path d=(line(chart.values, top)) {}
                path.now d=(line(&now, top)) {}
            }
            div.axis aria-hidden="true" {
                span { (chart.since) }
                @if chart.yesterday.iter().any(Option::is_some) { span { "dashed: yesterday" } }
                span { "now" }
            }
        }
    }
}

/// Describes the chart for screen readers.
fn accessible_description(chart: &Chart<'_>) -> String {
    let range = |values: &[Option<f64>]| {
        let lowest = values.iter().flatten().copied().reduce(f64::min)?;
        Some(format!("between {} and {}", (chart.text)(lowest), (chart.text)(highest(values))))
    };
    let today = range(chart.values).unwrap_or_else(|| "not known".to_owned());
    let yesterday = range(chart.yesterday).map(|range| format!("; yesterday {range}"));
    format!("{} since {}: {today}{}.", chart.title, chart.since, yesterday.unwrap_or_default())
}

fn highest(values: &[Option<f64>]) -> f64 {
    values.iter().flatten().copied().filter(|value| value.is_finite()).fold(0.0, f64::max)
}

/// Returns the SVG path for a series, scaled from zero to `top`.
fn line(values: &[Option<f64>], top: f64) -> String {
    let step = WIDTH / (values.len().max(2) - 1) as f64;
    let mut path = String::new();
    let mut is_drawing = false;
    for (index, value) in values.iter().enumerate() {
        let value = value.filter(|value| value.is_finite());
        if let Some(value) = value {
            let share = if top > 0.0 { (value / top).clamp(0.0, 1.0) } else { 0.0 };
            let point = format!("{:.1},{:.1}", index as f64 * step, HEIGHT * (1.0 - share));
            // The zero-length segment makes an isolated value appear as a dot.
            path += &if is_drawing { format!("L{point}") } else { format!("M{point}h0") };
        }
        is_drawing = value.is_some();
    }
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_break_at_gaps_and_non_finite_values() {
        let values = [Some(0.0), Some(2.0), None, Some(f64::NAN), Some(1.0)];
        assert_eq!(line(&values, highest(&values)), "M0.0,60.0h0L120.0,0.0M480.0,30.0h0");
        assert_eq!(line(&[Some(0.0)], 0.0), "M0.0,60.0h0");
        assert_eq!(line(&[], 0.0), "");
    }

    #[test]
    fn charts_describe_their_range_for_screen_readers() {
        let values = &[Some(3.0), None, Some(1.0)];
        let yesterday = &[Some(7.0)];
        let text = |value: f64| format!("{value}/s");
        let drawn =
            chart(&Chart { title: "In", since: "2 h ago", values, yesterday, text }).into_string();
        let words = "In since 2 h ago: between 1/s and 3/s; yesterday between 7/s and 7/s.";
        assert!(drawn.contains(words) && drawn.contains("<b>1/s</b>"), "{drawn}");
    }
}
