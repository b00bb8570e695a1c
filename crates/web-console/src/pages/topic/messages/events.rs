//! `/topics/NAME/events`: streams rows to an open page. Each event carries the position after its
//! rows.

use std::time::Duration;

use futures_util::FutureExt as _;
use maud::{Html, html};
use ottla_cluster_view::format::{count, pluralize};
use ottla_cluster_view::records::{LiveReader, RecordCounts, Sample};
use tokio::time::Instant;

use super::query::{Query, is_live, position};
use super::rows::{self, NEXT_PAGE, PROGRESS, ROWS, ROWS_MAX, Rows};
use crate::error::PageError;
use crate::pages::topic::Topic;
use crate::request_context::{PageResult, RequestContext};
use crate::streams::{ChunkSender, Edit};

/// Interval between events for a search and for the live view.
const SEARCH_INTERVAL: Duration = Duration::from_millis(500);
const LIVE_INTERVAL: Duration = Duration::from_millis(250);
/// Maximum rows per live view event.
const LIVE_ROWS_MAX: usize = 200;
/// Minimum interval between updates of the live view's status line, which screen readers announce.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

pub(super) async fn show(context: &RequestContext, topic: &Topic) -> PageResult {
    let query = Query::from_request(context, topic)?;
    let rows = Rows::new(context, topic);
    if is_live(context) {
        context.events(|sender| follow(query, rows, sender).boxed())
    } else {
        context.events(|sender| search(query, rows, sender).boxed())
    }
}

/// Renders the live view's status line.
pub(super) fn live_progress(counts: RecordCounts, lag: i64) -> Html {
    html! {
        span {
            b { "Live" } ": "
            @if counts.read == 0 { "waiting for new records" } @else { (pluralize(counts.read, "new record")) }
        }
        @if counts.matched < counts.read { " " span { (count(counts.matched)) " found" } }
        @if lag > LIVE_ROWS_MAX as i64 { " " span { (count(lag)) " not read yet" } }
    }
}

/// Searches until the page is full or the topic is exhausted.
async fn search(query: Query, rows: Rows, sender: ChunkSender) -> Result<(), PageError> {
    let start = query.start;
    let (mut search, mut selector) = query.open().await?;
    loop {
        let remaining = (ROWS_MAX as u64).saturating_sub(selector.counts.matched) as usize;
        let records = search.step(&mut selector, remaining, SEARCH_INTERVAL).await?;
        let is_last = search.is_done() || records.len() == remaining;
        let mut edits = vec![
            Edit::Append(ROWS, rows.all(&records)),
            Edit::Fill(PROGRESS, rows::progress(&search, &selector, start)),
        ];
        edits.extend(
            is_last.then(|| Edit::Fill(NEXT_PAGE, rows.next_page_link(&search, &selector, start))),
        );
        let position = position(selector.counts, &search.cursor(), rows.topic_id);
        sender.edit(edits, Some(&position)).await;
        if is_last {
            return Ok(());
        }
    }
}

/// Streams records as they arrive, newest on top, until the browser disconnects.
async fn follow(query: Query, mut rows: Rows, sender: ChunkSender) -> Result<(), PageError> {
    let Query { source, cursor, mut selector, mut is_new_topic, .. } = query;
    let mut live = LiveReader::open(&source, cursor).await?.waiting_after_deletion();
    let mut last_status = live_progress(RecordCounts::default(), 0).into_string();
    let mut last_status_at = None::<Instant>;
    loop {
        let deadline = Instant::now() + LIVE_INTERVAL;
        let mut sample = Sample::new(LIVE_ROWS_MAX);
        while Instant::now() < deadline && live.topic_id() == rows.topic_id && !is_new_topic {
            for consumed in live.poll(deadline - Instant::now()).await? {
                if let Some(record) = selector.select(&consumed).await? {
                    sample.offer(|| rows.row(&record));
                }
            }
        }
        let mut edits = Vec::from_iter(
            (sample.offered > 0).then(|| Edit::Prepend(ROWS, newest_first(&sample))),
        );
        if std::mem::take(&mut is_new_topic) || live.topic_id() != rows.topic_id {
            rows.topic_id = live.topic_id();
            edits.push(Edit::Prepend(ROWS, new_topic_divider()));
        }
        let progress = html! { (live_progress(selector.counts, live.lag())) (rows::warnings(live.gaps(), &selector)) };
        let status = progress.clone().into_string();
        if status != last_status
            && last_status_at.is_none_or(|instant| instant.elapsed() >= PROGRESS_INTERVAL)
        {
            last_status = status;
            last_status_at = Some(Instant::now());
            edits.push(Edit::Fill(PROGRESS, progress));
        }
        if !edits.is_empty() {
            let position = position(selector.counts, live.cursor(), live.topic_id());
            sender.edit(edits, Some(&position)).await;
        }
    }
}

fn new_topic_divider() -> Html {
    html! {
        tr { td.warn.record-value colspan="6" {
            "The topic was deleted and created again. The records below are from the deleted topic."
        } }
    }
}

fn newest_first(sample: &Sample<Html>) -> Html {
    html! {
        @if sample.stride > 1 {
            tr { td.warn.record-value colspan="6" {
                "1 of " (count(sample.stride)) " shown: " (pluralize(sample.offered, "record")) " arrived at once"
            } }
        }
        @for row in sample.items.iter().rev() { (row) }
    }
}
