//! The record list page. It includes any rows found quickly, and server-sent events deliver the
//! rest.

use std::time::Duration;

use futures_util::future::join;
use maud::{Html, html};
use ottla_client::admin::AclOperation;
use ottla_cluster_view::format::{count, format_timestamp};
use ottla_cluster_view::records::{RecordCounts, Search, Selector, Source, StartPosition};
use tokio::time::Instant;

use super::query::{self, CURSOR, Query, is_live, with_search};
use super::rows::{self, NEXT_PAGE, PROGRESS, ROWS_MAX, Rows};
use super::{events, produce, subpage_url, timeline};
use crate::error::PageError;
use crate::pages::topic::Topic;
use crate::parts::layout::deferred_fragment;
use crate::parts::values::time;
use crate::request_context::{PageResult, RequestContext};

/// Time budget for the initial rows, with and without a filter. Without a filter, only slow brokers
/// exhaust the budget.
const SEARCH_TIMEOUT: Duration = Duration::from_millis(300);
const LIST_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) const FORMATS: [(&str, &str); 4] =
    [("", "Automatic"), ("text", "Text"), ("json", "JSON"), ("hex", "Hex")];

pub(super) async fn show(context: &RequestContext, topic: &Topic) -> PageResult {
    let content = if topic.authorized.may_allow(AclOperation::Read) {
        let (bars, found) = join(
            context.with_deadline(timeline::bars(context, topic)),
            search_results(context, topic),
        )
        .await;
        html! {
            (deferred_fragment(context, "timeline", "the records over time", bars))
            @match found { Ok(found) => (found), Err(refusal) => (refusal) }
        }
    } else {
        html! { p.empty { "You may not read this topic's records: that requires the Read permission." } }
    };
    let is_producing =
        context.parameter(produce::PRODUCE).is_some() || context.action() == produce::PRODUCE;
    topic.page(context, html! {
        (search_form(context, topic))
        @if is_producing && context.may_change(topic.authorized, AclOperation::Write) { (produce::form(context, topic)) }
        (content)
        (bulk_actions(context, topic))
    })
}

fn search_form(context: &RequestContext, topic: &Topic) -> Html {
    let may_read = topic.authorized.may_allow(AclOperation::Read);
    let is_live = is_live(context);
    html! {
        form.record-search role="search" action=(context.urls().topic(&topic.name)) {
            @if may_read {
                input.mono type="search" name="filter" value=(context.text("filter")) aria-label="Filter messages"
                    placeholder="words, or value.total > 200 and value.country = 'AT'"
                    autocomplete="off" spellcheck="false";
                // Pressing Enter triggers the first button.
                button { "Search" }
                button name="live" value=(if is_live { "" } else { "on" }) data-key="l"
                    aria-pressed=(if is_live { "true" } else { "false" }) { "Live" }
                // The button's own value comes first and takes precedence.
                @if is_live { input type="hidden" name="live" value="on"; }
            }
            @if context.may_change(topic.authorized, AclOperation::Write) {
                button.primary name=(produce::PRODUCE) value="" { "Produce" }
            }
            @if may_read { div.record-choices.full { (choices(context, topic)) } }
        }
    }
}

fn choices(context: &RequestContext, topic: &Topic) -> Html {
    html! {
        @if !is_live(context) {
            label.field {
                span { "From (times in UTC)" }
                input name="from" value=(context.text("from")) list="starts" autocomplete="off"
                    placeholder="10m, a time, an offset";
            }
            datalist #starts { @for start in ["newest", "oldest", "10m", "2h", "1d"] { option value=(start) {} } }
        }
        (context.select("Partition", "partition", &partitions(topic, "All")))
        @if context.config().masks.for_topic(&topic.name).is_empty() { (context.select("Show as", "format", &FORMATS)) }
        label.choice {
            input type="checkbox" name="uncommitted" checked[!context.text("uncommitted").is_empty()];
            "Include uncommitted and aborted"
        }
    }
}

/// Returns the options for a partition selector, starting with an empty option labeled `none`.
pub(super) fn partitions(topic: &Topic, none: &str) -> Vec<(String, String)> {
    let numbers = topic.metadata.partitions.iter().map(|known| known.partition.to_string());
    [(String::new(), none.to_owned())]
        .into_iter()
        .chain(numbers.map(|number| (number.clone(), number)))
        .collect()
}

async fn search_results(context: &RequestContext, topic: &Topic) -> Result<Html, PageError> {
    let query = Query::from_request(context, topic)?;
    let source = query.source.clone();
    let start = query.start;
    let (mut search, mut selector) = query.open().await?;
    let rows = Rows::new(context, topic);
    let mut shown = Vec::new();
    let deadline =
        Instant::now() + if selector.has_filter() { SEARCH_TIMEOUT } else { LIST_TIMEOUT };
    let remaining =
        |selector: &Selector| (ROWS_MAX as u64).saturating_sub(selector.counts.matched) as usize;
    while remaining(&selector) > 0 && !search.is_done() && Instant::now() < deadline {
        let count_max = remaining(&selector);
        shown.push(
            rows.all(&search.step(&mut selector, count_max, deadline - Instant::now()).await?),
        );
    }
    let table = rows::table(html! { @for some in shown { (some) } });
    let stream = with_search(context, subpage_url(context, topic, "events"));
    if is_live(context) {
        let stream = stream
            .with("live", "on")
            .with("resume", query::position(RecordCounts::default(), search.ends(), rows.topic_id));
        return Ok(html! {
            p.facts id=(PROGRESS) role="status" data-events=(stream) { (events::live_progress(RecordCounts::default(), 0)) }
            noscript { p { "The live view requires JavaScript." } }
            (table)
        });
    }
    if search.is_done() && selector.counts.read == 0 && search.gaps().is_empty() {
        let reason = no_records(context, topic, &source, start).await?;
        return Ok(html! { p.empty { (reason) } });
    }
    let is_searching = !search.is_done() && remaining(&selector) > 0;
    let stream = is_searching.then(|| {
        stream.with("resume", query::position(selector.counts, &search.cursor(), rows.topic_id))
    });
    Ok(html! {
        p.facts id=(PROGRESS) role="status" data-events=[stream] { (rows::progress(&search, &selector, start)) }
        (table)
        div id=(NEXT_PAGE) { (rows.next_page_link(&search, &selector, start)) }
    })
}

/// Explains why there were no records to read.
async fn no_records(
    context: &RequestContext,
    topic: &Topic,
    source: &Source,
    start: StartPosition,
) -> Result<Html, PageError> {
    let Some(last) = Search::first(source, StartPosition::Newest).await? else {
        return Ok(html! {
            "No records yet" @if source.partition.is_some() { " in this partition" } "."
            @if context.may_change(topic.authorized, AclOperation::Write) {
                " Write one above, or in a terminal: "
                code { (context.command("console-producer", &["--topic", &topic.name])) }
            }
        });
    };
    Ok(html! {
        @match start {
            _ if context.parameter(CURSOR).is_some() => { "No further records." }
            StartPosition::Time(start_ms) if format_timestamp(start_ms).is_some() => { "No records since " (time(start_ms)) "." }
            StartPosition::Offset(offset) => { "No records from offset " (count(offset)) " on." }
            _ => { "No records." }
        }
        " The latest record is from "
        a href=(context.urls().record(&topic.name, last.partition, last.offset)) { (time(last.timestamp)) } "."
    })
}

/// Renders links to bulk actions.
fn bulk_actions(context: &RequestContext, topic: &Topic) -> Html {
    let may_read = topic.authorized.may_allow(AclOperation::Read);
    let file = |kind| with_search(context, subpage_url(context, topic, "export")).with("as", kind);
    html! {
        p.facts.record-further {
            @if may_read && context.config().exports {
                span {
                    "Save all that match as "
                    a href=(file("csv")) { "CSV" } " or " a href=(file("json")) { "JSON lines" }
                }
            }
            @if may_read && !context.config().masks.for_topic(&topic.name).is_empty() {
                span { "Masks hide fields of this topic." }
            }
            @if context.may_change(topic.authorized, AclOperation::Delete) {
                span { a href=(subpage_url(context, topic, "delete")) { "Delete old records" } }
            }
        }
    }
}
