//! Waits until readers can see given records: a session's own writes, or all records for `FLUSH`.
//!
//! The views are awaited in the order of their dependencies. Each one must read the records that
//! are in its sources, and then the output that the views before it have written for them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::try_join_all;
use ottla_client::Error;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::catch_up::{POLL_INTERVAL_MAX, wait_for_results, wait_for_sources, wait_until_stable};
use super::offsets::{self, Offsets};
use super::{RunningView, obstacle};
use crate::server::Server;

/// How long a wait lasts without progress.
const STALL_TIMEOUT: Duration = Duration::from_mins(1);

/// Why records have not become visible.
pub(crate) enum FlushError {
    /// A description, which can quote the records of a view's sources.
    Blocked(String),
    Cluster(Error),
}

impl From<Error> for FlushError {
    fn from(error: Error) -> Self {
        Self::Cluster(error)
    }
}

/// Waits until the views have processed everything that is committed now. Each of the `names`
/// follows the views that it reads.
pub(crate) async fn flush(server: &Server, names: &[String]) -> Result<(), FlushError> {
    let views = running(server, names);
    let topics = Vec::from_iter(source_topics(&views));
    let sources = offsets::partitions(&server.admin, &topics).await?;
    let ends = offsets::high_watermarks(&server.admin, &sources).await?;
    wait_for_views(server, affected_views(&views, &ends)).await
}

/// Waits until a query that reads these views and topics sees `writes`. Each of the `names` follows
/// the views that it reads. Returns false if no request was needed to know that.
pub(crate) async fn wait_for_writes(
    server: &Server,
    names: &[String],
    topics: &[&str],
    mut writes: Offsets,
) -> Result<bool, FlushError> {
    let views = running(server, names);
    let mut read = source_topics(&views);
    read.extend(topics);
    writes.retain(|partition, _| read.contains(&*partition.topic));
    let is_read_directly = writes.keys().any(|partition| topics.contains(&&*partition.topic));
    if !is_read_directly && affected_views(&views, &writes).is_empty() {
        return Ok(false);
    }
    let written = BTreeSet::from_iter(writes.keys().map(|partition| partition.topic.clone()));
    let existing = offsets::partitions(&server.admin, &Vec::from_iter(written)).await?;
    let existing = BTreeSet::from_iter(existing);
    writes.retain(|partition, _| existing.contains(partition));
    let mut writes = offsets::reachable(&server.admin, &writes).await?;
    wait_for_views(server, affected_views(&views, &writes)).await?;
    writes.retain(|partition, _| topics.contains(&&*partition.topic));
    let progress = Progress::default();
    let report = |remaining| progress.report(remaining);
    tokio::select! {
        outcome = wait_until_stable(server, &writes, &report) => outcome?,
        reason = progress.wait_until_blocked("Reading the session's rows", || None) => {
            return Err(FlushError::Blocked(reason));
        }
    }
    Ok(true)
}

fn running(server: &Server, names: &[String]) -> Vec<RunningView> {
    names.iter().filter_map(|name| RunningView::find(server, name)).collect()
}

fn source_topics(views: &[RunningView]) -> BTreeSet<&str> {
    views.iter().flat_map(|view| &view.query.query.source_topics).map(|topic| &topic[..]).collect()
}

/// A view, and the writes that reach it directly or through other views.
struct Affected<'v> {
    view: &'v RunningView,
    writes: Offsets,
    /// The topics of those other views.
    inputs: Vec<&'v str>,
}

/// Returns the views that are not known to show the writes that reach them.
fn affected_views<'v>(views: &'v [RunningView], writes: &Offsets) -> Vec<Affected<'v>> {
    let mut by_topic = BTreeMap::<&str, Affected<'v>>::new();
    for view in views {
        let query = &view.query.query;
        let mut affected = Affected { view, writes: writes.clone(), inputs: Vec::new() };
        affected.writes.retain(|partition, _| view.reads(&partition.topic));
        for topic in &query.source_topics {
            if let Some(input) = by_topic.get(&topic[..]) {
                affected.writes.extend(input.writes.clone());
                affected.inputs.push(topic);
            }
        }
        if !affected.writes.is_empty() {
            by_topic.insert(&query.sink_topic, affected);
        }
    }
    let is_unknown = |Affected { view, writes, .. }: &Affected<'_>| {
        let shown = view.query.view.shown.lock();
        writes.iter().any(|(partition, end)| shown.get(partition).unwrap_or(&0) < end)
    };
    by_topic.into_values().filter(is_unknown).collect()
}

async fn wait_for_views(server: &Server, mut pending: Vec<Affected<'_>>) -> Result<(), FlushError> {
    let mut is_certain = true;
    while !pending.is_empty() {
        let unfinished: BTreeSet<_> =
            pending.iter().map(|affected| &affected.view.query.query.sink_topic[..]).collect();
        let is_ready = |affected: &mut Affected<'_>| {
            !affected.inputs.iter().any(|topic| unfinished.contains(topic))
        };
        let ready: Vec<_> = pending.extract_if(.., is_ready).collect();
        assert!(!ready.is_empty(), "a view follows its inputs");
        let outcomes = try_join_all(ready.iter().map(|affected| wait_for_view(server, affected)));
        is_certain &= !outcomes.await?.contains(&false);
        for Affected { view, writes, .. } in ready.into_iter().filter(|_| is_certain) {
            let mut shown = view.query.view.shown.lock();
            for (partition, end) in writes {
                shown.entry(partition).and_modify(|known| *known = end.max(*known)).or_insert(end);
            }
        }
    }
    Ok(())
}

/// Returns false if the view has read the writes but was then paused, or has been terminated. Its
/// readers get a warning.
async fn wait_for_view(server: &Server, affected: &Affected<'_>) -> Result<bool, FlushError> {
    let admin = &server.admin;
    let mut ends = affected.writes.clone();
    ends.retain(|partition, _| affected.view.reads(&partition.topic));
    let outputs = offsets::partitions(admin, &affected.inputs).await?;
    ends.extend(offsets::stable_ends(admin, &outputs).await?);
    // The view can be replaced in the meantime.
    while let Some(view) = RunningView::find(server, &affected.view.name) {
        ends.retain(|partition, _| view.reads(&partition.topic));
        let progress = Progress::default();
        let report = |remaining| progress.report(remaining);
        let processing = async {
            wait_for_sources(server, &view, ends.clone(), &report).await?;
            if obstacle(&view).is_some() {
                return Ok(false);
            }
            wait_for_results(server, &view, &report).await?;
            Ok(true)
        };
        let subject = format!("The view {}", view.name);
        tokio::select! {
            outcome = processing => return outcome,
            reason = progress.wait_until_blocked(&subject, || obstacle(&view)) => {
                return Err(FlushError::Blocked(reason));
            }
            () = view.query.wait_until_stopped() => sleep(POLL_INTERVAL_MAX).await,
        }
    }
    Ok(false)
}

/// The number of offsets that a wait still needs, and when that number last changed.
#[derive(Default)]
struct Progress(Mutex<Option<(i64, Instant)>>);

impl Progress {
    fn report(&self, remaining: i64) {
        let mut last = self.0.lock();
        if last.is_none_or(|(previous, _)| previous != remaining) {
            *last = Some((remaining, Instant::now()));
        }
    }

    /// Returns the reason once the wait has an obstacle or has stalled.
    async fn wait_until_blocked(
        &self,
        subject: &str,
        obstacle: impl Fn() -> Option<String>,
    ) -> String {
        loop {
            sleep(POLL_INTERVAL_MAX).await;
            let Some((remaining, changed_at)) = *self.0.lock() else { continue };
            if let Some(reason) = obstacle().filter(|_| remaining > 0) {
                return reason;
            }
            if changed_at.elapsed() >= STALL_TIMEOUT {
                return format!(
                    "{subject} has made no progress for a minute. An open transaction in a source \
                     topic holds back the records that follow it."
                );
            }
        }
    }
}
