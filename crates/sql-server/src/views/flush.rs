//! Waits until readers can see given records: a session's own writes, or all records for `FLUSH`.
//!
//! The views are awaited in the order of their dependencies. Each one must read the records that
//! are in its sources, and then the output that the views before it have written for them.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use futures_util::future::try_join_all;
use ottla_client::{Error, TopicPartition};
use ottla_sql::row_error::OnError;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::catch_up::{
    POLL_INTERVAL_MAX, input_ends, wait_for_results, wait_for_sources, wait_until_stable,
};
use super::offsets::{self, Offsets};
use super::{CatchUp, RunningView, is_being_replaced, obstacle, obstacle_among};
use crate::server::Server;

/// How long a wait lasts without progress.
const STALL_TIMEOUT: Duration = Duration::from_mins(1);
/// A view can advance although one of its inputs does not. This is how long it gets to show that.
pub(super) const INPUT_TIMEOUT: Duration = Duration::from_secs(10);

/// The number of sessions whose later reads of a view need no request.
const FINGERPRINTS_MAX: usize = 1024;

/// A session's last record in a partition.
#[derive(Clone, Copy, Hash)]
pub(crate) struct LastWrite {
    /// The offset after the record.
    pub end: i64,
    /// Distinguishes the record from the one that had its offset in a deleted topic.
    pub time_ms: i64,
}

pub(crate) type LastWrites = BTreeMap<TopicPartition, LastWrite>;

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
    let mut ends = offsets::high_watermarks(&server.admin, &sources).await?;
    // The rest of such a topic belongs to a step that has not ended.
    ends.retain(|partition, _| !server.cuts.history.has_writer(&partition.topic));
    wait_for_views(server, affected_views(&views, &topics).iter().collect(), &ends).await.map(drop)
}

/// Waits until a query that reads these views and topics sees `writes`. Each of the `names` follows
/// the views that it reads. Returns false if no request was needed to know that.
pub(crate) async fn wait_for_writes(
    server: &Server,
    names: &[String],
    topics: &[&str],
    writes: &LastWrites,
) -> Result<bool, FlushError> {
    let views = running(server, names);
    let mut read = source_topics(&views);
    read.extend(topics);
    let written = BTreeSet::from_iter(writes.keys().map(|partition| &*partition.topic));
    let written = Vec::from_iter(written.intersection(&read).copied());
    let mut affected = affected_views(&views, &written);
    affected.retain(|one| !one.view.query.view.shown.lock().contains(&one.fingerprint(writes)));
    if affected.is_empty() && !written.iter().any(|topic| topics.contains(topic)) {
        return Ok(false);
    }
    let ends = writes.iter().filter(|(partition, _)| written.contains(&&*partition.topic));
    let ends = ends.map(|(partition, write)| (partition.clone(), write.end));
    let mut ends = offsets::reachable(&server.admin, &ends.collect()).await?;
    if wait_for_views(server, affected.iter().collect(), &ends).await? {
        affected.iter().for_each(|one| one.remember(writes));
    }
    ends.retain(|partition, _| topics.contains(&&*partition.topic));
    let progress = Progress::default();
    let report = |remaining| progress.report(remaining);
    tokio::select! {
        outcome = wait_until_stable(server, &ends, &report) => outcome?,
        reason = progress.wait_until_blocked("Reading the session's rows", |_| None) => {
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

/// A view that some written topics reach, directly or through other views.
struct Affected<'v> {
    view: &'v RunningView,
    written: BTreeSet<&'v str>,
    /// The topics of those other views.
    inputs: Vec<&'v str>,
}

impl Affected<'_> {
    /// Identifies the writes that reach the view.
    fn fingerprint(&self, writes: &LastWrites) -> u64 {
        let mut hasher = DefaultHasher::new();
        let reaching =
            writes.iter().filter(|(partition, _)| self.written.contains(&*partition.topic));
        reaching.for_each(|write| write.hash(&mut hasher));
        hasher.finish()
    }

    fn remember(&self, writes: &LastWrites) {
        let mut shown = self.view.query.view.shown.lock();
        if shown.len() == FINGERPRINTS_MAX {
            shown.pop_front();
        }
        shown.push_back(self.fingerprint(writes));
    }
}

fn affected_views<'v>(views: &'v [RunningView], written: &[&'v str]) -> Vec<Affected<'v>> {
    let mut by_topic = BTreeMap::<&str, Affected<'v>>::new();
    for view in views {
        let query = &view.query.query;
        let direct = written.iter().copied().filter(|topic| view.reads(topic));
        let mut affected = Affected { view, written: direct.collect(), inputs: Vec::new() };
        for topic in &query.source_topics {
            if let Some(input) = by_topic.get(&topic[..]) {
                affected.written.extend(&input.written);
                affected.inputs.push(topic);
            }
        }
        if !affected.written.is_empty() {
            by_topic.insert(&query.sink_topic, affected);
        }
    }
    by_topic.into_values().collect()
}

/// Waits until the views show the records before `ends`. Returns false if that is uncertain, because
/// a view has read them but was then paused, has been terminated, or reads a view with a failed row. Its
/// readers get a warning or an error.
async fn wait_for_views(
    server: &Server,
    mut pending: Vec<&Affected<'_>>,
    ends: &Offsets,
) -> Result<bool, FlushError> {
    let mut is_certain = true;
    while !pending.is_empty() {
        let unfinished: BTreeSet<_> =
            pending.iter().map(|affected| &affected.view.query.query.sink_topic[..]).collect();
        let is_ready = |affected: &mut &Affected<'_>| {
            !affected.inputs.iter().any(|topic| unfinished.contains(topic))
        };
        let ready: Vec<_> = pending.extract_if(.., is_ready).collect();
        assert!(!ready.is_empty(), "a view follows its inputs");
        let waits = ready.iter().map(|affected| wait_for_view(server, affected, ends.clone()));
        is_certain &= !try_join_all(waits).await?.contains(&false);
    }
    Ok(is_certain)
}

async fn wait_for_view(
    server: &Server,
    affected: &Affected<'_>,
    mut ends: Offsets,
) -> Result<bool, FlushError> {
    ends.extend(input_ends(server, &affected.inputs).await?);
    // The view can be replaced in the meantime.
    while let Some(view) = find_replaced(server, &affected.view.name).await {
        ends.retain(|partition, _| view.reads(&partition.topic));
        let progress = Progress::default();
        let report = |remaining| progress.report(remaining);
        let processing = async {
            wait_for_sources(server, &view, ends.clone(), &report).await?;
            if obstacle(&view).is_some() {
                return Ok(false);
            }
            // A view that replaces another one deletes the old rows when it has caught up.
            if !view.has_caught_up() {
                wait_for_results(server, &view, &report).await?;
                let mut states = view.query.view.catch_up.subscribe();
                let is_done = states.wait_for(|state| *state == CatchUp::Done);
                is_done.await.map(drop).expect("the view holds the sender");
            }
            wait_for_results(server, &view, &report).await?;
            Ok(true)
        };
        let subject = format!("The view {}", view.name);
        let cause = |stalled_for| {
            let of_input = || obstacle_among(server, [&view.name[..]]);
            obstacle(&view).or_else(|| (stalled_for >= INPUT_TIMEOUT).then(of_input)?)
        };
        tokio::select! {
            outcome = processing => return outcome,
            reason = progress.wait_until_blocked(&subject, cause) => {
                return Err(FlushError::Blocked(reason));
            }
            () = wait_until_withheld(server, &view) => return Ok(false),
            () = view.query.wait_until_stopped() => sleep(POLL_INTERVAL_MAX).await,
        }
    }
    Ok(false)
}

/// Like [`RunningView::find`], but gives a replacement some time to appear.
async fn find_replaced(server: &Server, name: &str) -> Option<RunningView> {
    let deadline = Instant::now() + INPUT_TIMEOUT;
    while is_being_replaced(server, name) && Instant::now() < deadline {
        sleep(POLL_INTERVAL_MAX).await;
    }
    RunningView::find(server, name)
}

/// Completes once a failed row keeps the view from getting its input, or from catching up.
async fn wait_until_withheld(server: &Server, view: &RunningView) {
    loop {
        let mut lineage = RunningView::lineage(server, &view.name);
        lineage.retain(|input| input.name != view.name || !view.has_caught_up());
        if lineage
            .iter()
            .any(|one| one.is_withholding(server) && one.on_error(server) == OnError::Fail)
        {
            return;
        }
        sleep(POLL_INTERVAL_MAX).await;
    }
}

/// The number of offsets that a wait still needs, and when that number last changed.
#[derive(Default)]
pub(super) struct Progress(Mutex<Option<(i64, Instant)>>);

impl Progress {
    pub fn report(&self, remaining: i64) {
        let mut last = self.0.lock();
        if last.is_none_or(|(previous, _)| previous != remaining) {
            *last = Some((remaining, Instant::now()));
        }
    }

    /// Returns the reason once the wait has an obstacle or has stalled. `obstacle` gets the time since
    /// the last progress.
    pub async fn wait_until_blocked(
        &self,
        subject: &str,
        obstacle: impl Fn(Duration) -> Option<String>,
    ) -> String {
        loop {
            sleep(POLL_INTERVAL_MAX).await;
            let Some((remaining, changed_at)) = *self.0.lock() else { continue };
            if let Some(reason) = obstacle(changed_at.elapsed()).filter(|_| remaining > 0) {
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
