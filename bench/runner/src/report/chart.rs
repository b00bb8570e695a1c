//! Draws the headlines as an SVG bar chart with a logarithmic axis.

use super::headlines::Headline;
use super::tables::marks;
use std::fmt::{self, Display, Formatter};
use std::ops::RangeInclusive;

const WIDTH: f64 = 960.0;
const PLOT_LEFT: f64 = 360.0;
const PLOT_RIGHT: f64 = 730.0;
const PLOT_TOP: f64 = 48.0;
const FOOTER_HEIGHT: f64 = 58.0;
const ROW_HEIGHT: f64 = 26.0;
const BAR_HEIGHT: f64 = 16.0;
const MARGIN: f64 = 14.0;
/// The factor between two grid lines.
const GRID_FACTOR: f64 = 4.0;

const AHEAD_COLOR: &str = "#4c9be8";
const BEHIND_COLOR: &str = "#e8863c";
const TEXT_COLOR: &str = "#1f2328";
const GRID_COLOR: &str = "#d8dee4";

const TITLE: &str =
    "Ottla's advantage over Apache Kafka, as a factor (logarithmic; below 1, Ottla is behind)";
const LEGEND: &str =
    "Bars show the median, and whiskers the range. Hollow bars (†) have fewer than three pairs.";

/// A chart that is displayed as an SVG document.
pub struct Chart<'a> {
    headlines: &'a [Headline<'a>],
    /// The powers of `GRID_FACTOR` that the axis spans.
    exponents: RangeInclusive<i32>,
}

impl<'a> Chart<'a> {
    pub fn new(headlines: &'a [Headline<'a>]) -> Chart<'a> {
        let exponents = headlines
            .iter()
            .map(|headline| headline.row.advantage())
            .flat_map(|spread| [spread.min, spread.max])
            .map(|factor| factor.log(GRID_FACTOR))
            .filter(|exponent| exponent.is_finite());
        let lowest = exponents.clone().fold(0.0, f64::min).floor() as i32;
        let highest = exponents.fold(1.0, f64::max).ceil() as i32;
        Chart { headlines, exponents: lowest..=highest }
    }

    fn x(&self, factor: f64) -> f64 {
        let lowest = f64::from(*self.exponents.start());
        let highest = f64::from(*self.exponents.end());
        let fraction = (factor.log(GRID_FACTOR) - lowest) / (highest - lowest);
        (PLOT_LEFT + fraction.clamp(0.0, 1.0) * (PLOT_RIGHT - PLOT_LEFT)).round()
    }

    fn draw_grid(&self, svg: &mut Formatter<'_>, bottom: f64) -> fmt::Result {
        for exponent in self.exponents.clone() {
            let factor = GRID_FACTOR.powi(exponent);
            let x = self.x(factor);
            let color = if exponent == 0 { TEXT_COLOR } else { GRID_COLOR };
            writeln!(svg, r#"<path d="M{x} {PLOT_TOP}V{bottom}" stroke="{color}"/>"#)?;
            draw_text(svg, x, bottom + MARGIN, "middle", &format!("×{factor}"))?;
        }
        Ok(())
    }

    fn draw_row(&self, svg: &mut Formatter<'_>, headline: &Headline<'_>, y: f64) -> fmt::Result {
        let row = headline.row;
        let advantage = row.advantage();
        let color = if advantage.median < 1.0 { BEHIND_COLOR } else { AHEAD_COLOR };
        let fill = if row.has_few_pairs() { "white" } else { color };
        let start = self.x(1.0);
        let end = self.x(advantage.median);
        let top = y - BAR_HEIGHT / 2.0;
        let bar = format!("M{start} {top}H{end}v{BAR_HEIGHT}H{start}z");
        writeln!(svg, r#"<path d="{bar}" fill="{fill}" stroke="{color}" stroke-width="1.5"/>"#)?;
        if row.pairs() > 1 {
            let min = self.x(advantage.min);
            let max = self.x(advantage.max);
            let whisker = format!("M{min} {y}H{max}m0 -4v8M{min} {y}m0 -4v8");
            writeln!(svg, r#"<path d="{whisker}" stroke="{TEXT_COLOR}"/>"#)?;
        }
        let unit = if row.pairs() == 1 { "pair" } else { "pairs" };
        let figures = format!("×{}, {} {unit}{}", row.format(advantage), row.pairs(), marks(row));
        let label = format!("{} ({})", headline.label_without_unit(), row.workload);
        draw_text(svg, PLOT_LEFT - MARGIN, y, "end", &label)?;
        draw_text(svg, PLOT_RIGHT + MARGIN, y, "start", &figures)
    }
}

impl Display for Chart<'_> {
    fn fmt(&self, svg: &mut Formatter<'_>) -> fmt::Result {
        let bottom = PLOT_TOP + self.headlines.len() as f64 * ROW_HEIGHT;
        let height = bottom + FOOTER_HEIGHT;
        write!(svg, r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" "#)?;
        writeln!(svg, r#"font-family="Helvetica, Arial, sans-serif" font-size="13">"#)?;
        writeln!(svg, "<title>{TITLE}</title>")?;
        writeln!(svg, r#"<rect width="{WIDTH}" height="{height}" fill="white"/>"#)?;
        draw_text(svg, WIDTH / 2.0, PLOT_TOP / 2.0, "middle", TITLE)?;
        self.draw_grid(svg, bottom)?;
        for (index, headline) in self.headlines.iter().enumerate() {
            self.draw_row(svg, headline, PLOT_TOP + (index as f64 + 0.5) * ROW_HEIGHT)?;
        }
        draw_text(svg, WIDTH / 2.0, height - MARGIN, "middle", LEGEND)?;
        writeln!(svg, "</svg>")
    }
}

/// Draws text that is vertically centered on `y`.
fn draw_text(svg: &mut Formatter<'_>, x: f64, y: f64, anchor: &str, text: &str) -> fmt::Result {
    write!(svg, r#"<text x="{x}" y="{y}" dy="0.35em" text-anchor="{anchor}" "#)?;
    writeln!(svg, r#"fill="{TEXT_COLOR}">{text}</text>"#)
}

#[cfg(test)]
mod tests {
    use super::super::rows::tests::row;
    use super::*;

    #[test]
    fn loss_with_two_pairs_is_a_hollow_bar_on_an_axis_that_covers_its_range() {
        let row = row("ms", &[(2.0, 1.0), (10.0, 1.0)]);
        let headlines = [Headline { label: "Startup", row: &row }];
        let chart = Chart::new(&headlines);
        assert_eq!(chart.exponents, -2..=1);
        assert!(chart.to_string().contains(&format!(r#"fill="white" stroke="{BEHIND_COLOR}""#)));
    }
}
