//! A histogram of records over time. Clicking a bar shows the records starting at that time.

use maud::{Html, html};
use ottla_cluster_view::format::{count, duration, format_timestamp, pluralize};
use ottla_cluster_view::records::{StartPosition, Timeline, timeline};

use super::query::{is_live, source, with_search};
use crate::error::PageError;
use crate::pages::topic::Topic;
use crate::parts::values::time;
use crate::request_context::RequestContext;

/// Width of a bar including its gap, and height of the tallest bar.
const WIDTH: usize = 10;
const HEIGHT: i64 = 40;

/// Renders the histogram, or nothing if it is unavailable. The search below it reports any error.
pub(super) async fn bars(context: &RequestContext, topic: &Topic) -> Result<Html, PageError> {
    let found = match source(context, topic) {
        Ok(source) if !is_live(context) => timeline(&source, context.now_ms()).await,
        _ => None,
    };
    Ok(found.map_or_else(|| html! {}, |found| figure(context, topic, &found)))
}

fn figure(
    context: &RequestContext,
    topic: &Topic,
    Timeline { start_ms, step_ms, counts }: &Timeline,
) -> Html {
    let max = counts.iter().copied().max().unwrap_or_default().max(1);
    let list = with_search(context, context.urls().topic(&topic.name));
    let chosen = StartPosition::parse(context.text("from"), context.now_ms());
    let bar = |(index, records): (usize, &i64)| {
        let from_ms = start_ms + index as i64 * step_ms;
        let is_chosen = matches!(chosen, Ok(StartPosition::Time(time)) if (from_ms..from_ms + step_ms).contains(&time));
        let height = (records.saturating_mul(HEIGHT) / max).max(2);
        html! {
            // Keyboard users have the From field instead, which avoids a tab stop on every bar.
            a href=(list.clone().with("from", format_timestamp(from_ms).unwrap_or_default())) tabindex="-1" {
                title { (pluralize(*records, "record")) }
                rect.column x=(index * WIDTH) width=(WIDTH) height=(HEIGHT) {}
                rect.chosen[is_chosen] x=(index * WIDTH + 1) y=(HEIGHT - height) width=(WIDTH - 2) height=(height) {}
            }
        }
    };
    html! {
        figure.timeline {
            svg viewBox=(format!("0 0 {} {HEIGHT}", counts.len() * WIDTH))
                preserveAspectRatio="none" aria-hidden="true" {
                @for step in counts.iter().enumerate().filter(|(_, records)| **records > 0) { (bar(step)) }
            }
            figcaption {
                span { (time(*start_ms)) } " "
                span { (duration(*step_ms)) " per bar, peak " (count(max)) } " "
                span { "now" }
            }
        }
    }
}
