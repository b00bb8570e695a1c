//! Html for record rows and status lines, shared by the page and its event stream.

use maud::{Html, html};
use ottla_client::Uuid;
use ottla_cluster_view::format::{bytes, count, pluralize};
use ottla_cluster_view::records::{Content, Payload, Record, Search, Selector, StartPosition};
use ottla_cluster_view::text::{prefix, visible};

use super::query::{CURSOR, with_format, with_search};
use crate::pages::topic::Topic;
use crate::parts::address::{PageUrl, UrlBuilder};
use crate::parts::form::TOPIC_ID;
use crate::parts::values::{exact_time, time};
use crate::request_context::RequestContext;

/// Maximum rows per page.
pub(super) const ROWS_MAX: usize = 100;
/// Keys and values in a row are truncated to this size.
const CELL_BYTES_MAX: usize = 2000;

/// IDs of the elements that events update.
pub(super) const ROWS: &str = "records";
pub(super) const PROGRESS: &str = "progress";
pub(super) const NEXT_PAGE: &str = "onward";

/// The request data needed to render rows. It is copied because an event stream outlives its
/// request.
pub(super) struct Rows {
    urls: UrlBuilder,
    topic: String,
    /// The topic that the offsets in the links refer to.
    pub(super) topic_id: Uuid,
    format: String,
    /// The first page of this search.
    list: PageUrl,
}

impl Rows {
    pub(super) fn new(context: &RequestContext, topic: &Topic) -> Self {
        Self {
            urls: context.urls().clone(),
            topic: topic.name.to_string(),
            topic_id: topic.metadata.topic_id,
            format: context.text("format").to_owned(),
            list: with_search(context, context.urls().topic(&topic.name)),
        }
    }

    pub(super) fn all(&self, records: &[Record]) -> Html {
        html! { @for record in records { (self.row(record)) } }
    }

    pub(super) fn row(&self, record: &Record) -> Html {
        let record_url = self.urls.record(&self.topic, record.partition, record.offset);
        let record_url = with_format(record_url, &self.format).with(TOPIC_ID, self.topic_id);
        let expanded_url =
            self.urls.page(&["topics", &self.topic, "expanded"]).with_query_of(&record_url);
        html! {
            tr {
                td {
                    button.expander type="button" aria-expanded="false" data-expands=(expanded_url)
                        aria-label={ "Expand record " (record.offset) " of partition " (record.partition) } {}
                    a href=(record_url) { (exact_time(record.timestamp_ms)) }
                }
                td.number.wide { (record.partition) }
                td.number.wide { (count(record.offset)) }
                td { (cell(&record.key, &record_url)) }
                td.record-value { (cell(&record.value, &record_url)) }
                td.number.wide { (count(record.size())) }
            }
        }
    }

    /// Renders the link that continues a stopped or running search.
    pub(super) fn next_page_link(
        &self,
        search: &Search,
        selector: &Selector,
        start: StartPosition,
    ) -> Html {
        let is_full = selector.counts.matched >= ROWS_MAX as u64;
        let next = html! {
            a.button href=(self.list.clone().with(CURSOR, search.cursor()).with(TOPIC_ID, self.topic_id)) {
                @if !is_full { "Continue searching" } @else if start == StartPosition::Newest { "Older" } @else { "Newer" }
            }
        };
        html! {
            @if search.is_done() {
                @if selector.counts.matched == 0 { p.empty { "No record matches." } }
            } @else if is_full { p.pager { (next) } }
            @else { noscript { p.pager { (next) } } }
        }
    }
}

/// Renders the table. Events may add rows to its body.
pub(super) fn table(rows: Html) -> Html {
    html! {
        table.records aria-label="Messages" {
            thead { tr {
                th { "Time" } th.number.wide { "Partition" } th.number.wide { "Offset" }
                th { "Key" } th { "Value" } th.number.wide { "Bytes" }
            } }
            tbody id=(ROWS) { (rows) }
        }
    }
}

/// Renders a search's progress line.
pub(super) fn progress(search: &Search, selector: &Selector, start: StartPosition) -> Html {
    let counts = selector.counts;
    let is_searching = !search.is_done() && counts.matched < ROWS_MAX as u64;
    html! {
        @if selector.has_filter() { span { b { (count(counts.matched)) } " found" } " " }
        span {
            @if is_searching { "Searching: " }
            (pluralize(counts.read, "record")) " read"
            @if search.is_done() { ", to the end" }
            @else if let Some(reached_ms) = search.reached_ms() {
                @if start == StartPosition::Newest { ", back to " } @else { ", up to " } (time(reached_ms))
            }
        }
        @if !search.is_done() { " " span { "about " (count(search.offsets_left())) " left" } }
        (warnings(search.gaps(), selector))
    }
}

/// Renders the reasons why records may be missing.
pub(super) fn warnings(gaps: Vec<String>, selector: &Selector) -> Html {
    html! { @for sentence in gaps.into_iter().chain(selector.warnings()) { " " span.warn { (truncate(&sentence)) } } }
}

fn cell(part: &Payload, record_url: &PageUrl) -> Html {
    let text = part.content.text();
    html! {
        @if let Some(problem) = &part.error { span.warn title=(truncate(problem)) { "not decoded" } " " }
        @if text.len() > CELL_BYTES_MAX {
            a href=(record_url) { "all " (bytes(part.size.try_into().unwrap_or(i64::MAX))) } " "
        }
        @match part.content {
            Content::Null | Content::Hidden => { i.soft { (part.format()) } }
            Content::Bytes(_) => { i.soft { "hex" } " " (truncate(&text)) }
            _ => { span data-syntax=[part.content.syntax()] { (truncate(&text)) } }
        }
    }
}

/// Sanitizes user-supplied text and truncates it to one short line.
fn truncate(text: &str) -> String {
    let start = prefix(text, CELL_BYTES_MAX);
    format!("{}{}", visible(start), if start.len() < text.len() { "…" } else { "" })
}
