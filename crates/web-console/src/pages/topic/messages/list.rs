//! The record list page. It includes the rows that are found quickly, and server-sent events
//! deliver the rest.

use std::time::Duration;

use futures_util::future::join;
use maud::{Markup, html};
use ottla_client::admin::AclOperation;
use ottla_cluster_view::figures::{count, moment};
use ottla_cluster_view::records::{Search, Selector, Source, Start, Tally};
use tokio::time::Instant;

use super::query::{self, CURSOR, Query, is_live, with_search};
use super::rows::{self, ONWARD, PROGRESS, ROWS_MAX, Rows};
use super::{events, produce, step, timeline};
use crate::pages::topic::Topic;
use crate::parts::layout::later;
use crate::parts::values::time;
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

/// Time budget for the initial rows, with and without a filter. Without a filter, only slow brokers
/// exhaust the budget.
const SEARCH_TIMEOUT: Duration = Duration::from_millis(300);
const LIST_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) const FORMATS: [(&str, &str); 4] =
    [("", "Automatic"), ("text", "Text"), ("json", "JSON"), ("hex", "Hex")];

pub(super) async fn show(visit: &Visit, topic: &Topic) -> Answer {
    let content = if topic.rights.offers(AclOperation::Read) {
        let (bars, found) =
            join(visit.in_time(timeline::bars(visit, topic)), found(visit, topic)).await;
        html! {
            (later(visit, "timeline", "the records over time", bars))
            @match found { Ok(found) => (found), Err(refusal) => (refusal) }
        }
    } else {
        html! { p.empty { "You may not read this topic's records: that requires the Read permission." } }
    };
    let is_producing =
        visit.given(produce::PRODUCE).is_some() || visit.action() == produce::PRODUCE;
    topic.page(visit, html! {
        (search_form(visit, topic))
        @if is_producing && topic.rights.offers(AclOperation::Write) { (produce::form(visit, topic)) }
        (content)
        (further(visit, topic))
    })
}

fn search_form(visit: &Visit, topic: &Topic) -> Markup {
    let may_read = topic.rights.offers(AclOperation::Read);
    let is_live = is_live(visit);
    html! {
        form.record-search role="search" action=(visit.to().topic(&topic.name)) {
            @if may_read {
                input.mono type="search" name="filter" value=(visit.text("filter")) aria-label="Filter messages"
                    placeholder="words, or value.total > 200 and value.country = 'AT'"
                    autocomplete="off" spellcheck="false";
                // Pressing Enter triggers the first button.
                button { "Search" }
                button name="live" value=(if is_live { "" } else { "on" }) data-key="l"
                    aria-pressed=(if is_live { "true" } else { "false" }) { "Live" }
                // The button's own value comes first and takes precedence.
                @if is_live { input type="hidden" name="live" value="on"; }
            }
            @if topic.rights.offers(AclOperation::Write) {
                button.primary name=(produce::PRODUCE) value="" { "Produce" }
            }
            @if may_read { div.record-choices.full { (choices(visit, topic)) } }
        }
    }
}

fn choices(visit: &Visit, topic: &Topic) -> Markup {
    html! {
        @if !is_live(visit) {
            label.field {
                span { "From" }
                input name="from" value=(visit.text("from")) list="starts" data-local-time autocomplete="off"
                    placeholder="10m, a time, an offset";
            }
            datalist #starts { @for start in ["newest", "oldest", "10m", "2h", "1d"] { option value=(start) {} } }
        }
        (visit.select("Partition", "partition", &partitions(topic, "All")))
        @if visit.config().masks.of(&topic.name).is_empty() { (visit.select("Show as", "format", &FORMATS)) }
        label.choice {
            input type="checkbox" name="uncommitted" checked[!visit.text("uncommitted").is_empty()];
            "Include uncommitted and aborted"
        }
    }
}

/// Returns the options of a partition selector, starting with an empty option labeled `none`.
pub(super) fn partitions(topic: &Topic, none: &str) -> Vec<(String, String)> {
    let numbers = topic.metadata.partitions.iter().map(|known| known.partition.to_string());
    [(String::new(), none.to_owned())]
        .into_iter()
        .chain(numbers.map(|number| (number.clone(), number)))
        .collect()
}

async fn found(visit: &Visit, topic: &Topic) -> Result<Markup, Refusal> {
    let query = Query::of(visit, topic)?;
    let source = query.source.clone();
    let start = query.start;
    let (mut search, mut selector) = query.open().await?;
    let rows = Rows::new(visit, topic);
    let mut shown = Vec::new();
    let due = Instant::now() + if selector.filters() { SEARCH_TIMEOUT } else { LIST_TIMEOUT };
    let wanted =
        |selector: &Selector| (ROWS_MAX as u64).saturating_sub(selector.tally.matched) as usize;
    while wanted(&selector) > 0 && !search.is_done() && Instant::now() < due {
        let count_max = wanted(&selector);
        shown.push(rows.all(&search.step(&mut selector, count_max, due - Instant::now()).await?));
    }
    let table = rows::table(html! { @for some in shown { (some) } });
    let stream = with_search(visit, step(visit, topic, "events"));
    if is_live(visit) {
        let stream = stream
            .with("live", "on")
            .with("resume", query::position(Tally::default(), search.ends()));
        return Ok(html! {
            p.facts id=(PROGRESS) role="status" data-events=(stream) { (events::live_progress(Tally::default(), 0)) }
            noscript { p { "The live view requires JavaScript." } }
            (table)
        });
    }
    if search.is_done() && selector.tally.read == 0 && search.gaps().is_empty() {
        let reason = no_records(visit, topic, &source, start).await?;
        return Ok(html! { p.empty { (reason) } });
    }
    let is_searching = !search.is_done() && wanted(&selector) > 0;
    let stream = is_searching
        .then(|| stream.with("resume", query::position(selector.tally, &search.cursor())));
    Ok(html! {
        p.facts id=(PROGRESS) role="status" data-events=[stream] { (rows::progress(&search, &selector, start)) }
        (table)
        div id=(ONWARD) { (rows.onward(&search, &selector, start)) }
    })
}

/// Explains why there were no records to read.
async fn no_records(
    visit: &Visit,
    topic: &Topic,
    source: &Source,
    start: Start,
) -> Result<Markup, Refusal> {
    let Some(last) = Search::first(source, Start::Newest).await? else {
        return Ok(html! {
            "No records yet" @if source.partition.is_some() { " in this partition" } "."
            @if topic.rights.offers(AclOperation::Write) {
                " Write one above, or in a terminal: "
                code { (visit.command("console-producer", &["--topic", &topic.name])) }
            }
        });
    };
    Ok(html! {
        @match start {
            _ if visit.given(CURSOR).is_some() => { "No further records." }
            Start::Time(start_ms) if moment(start_ms).is_some() => { "No records since " (time(start_ms)) "." }
            Start::Offset(offset) => { "No records from offset " (count(offset)) " on." }
            _ => { "No records." }
        }
        " The latest record is from "
        a href=(visit.to().record(&topic.name, last.partition, last.offset)) { (time(last.timestamp)) } "."
    })
}

/// Renders links to bulk actions.
fn further(visit: &Visit, topic: &Topic) -> Markup {
    let may_read = topic.rights.offers(AclOperation::Read);
    let file = |kind| with_search(visit, step(visit, topic, "export")).with("as", kind);
    html! {
        p.facts.record-further {
            @if may_read && visit.config().exports {
                span {
                    "Save all that match as "
                    a href=(file("csv")) { "CSV" } " or " a href=(file("json")) { "JSON lines" }
                }
            }
            @if may_read && !visit.config().masks.of(&topic.name).is_empty() {
                span { "Masks hide fields of this topic." }
            }
            @if topic.rights.offers(AclOperation::Delete) {
                span { a href=(step(visit, topic, "delete")) { "Delete old records" } }
            }
        }
    }
}
