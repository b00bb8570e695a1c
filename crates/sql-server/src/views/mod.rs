//! Follows each materialized view: whether it has caught up, and whether it may have missed records.
//!
//! Every server does this for itself. The first one to reach a conclusion stores it in the view's
//! progress topic, so that it still holds after a restart, even if the view is then paused.

mod catch_up;
mod cut_log;
mod disk;
mod failures;
mod flush;
pub(crate) mod offsets;
mod progress;
mod read_point;
mod retention;
mod skipped;
mod tombstones;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_client::{Error, ErrorCode};
use ottla_sql::cuts::MarkStatus;
use ottla_sql::executor::Steps;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use crate::persistent::{QueryHandle, failover, topic_id};
use crate::select::ScanProgress;
use crate::server::Server;
pub(crate) use cut_log::CutLog;
pub(crate) use disk::DISK_FREE_MIN;
use failures::FailureCounts;
pub(crate) use failures::{describe_failures, skip_hint};
pub(crate) use flush::{FlushError, LastWrite, LastWrites, flush, wait_for_writes};
pub(crate) use progress::OMISSION_KEY;
use progress::{Note, StoredProgress};
pub(crate) use read_point::{ReadPoint, ReadPoints};
pub(crate) use retention::lost_records;
use skipped::SkippedRows;
use tombstones::TombstoneWatch;

const RETRY_BACKOFF: Duration = Duration::from_secs(1);
/// A rebuild that ends within this time is awaited instead of reported.
const SHORT_REBUILD: Duration = Duration::from_secs(5);
/// How long the gaps that other servers have found may stay unknown to this server.
const GAPS_AGE_MAX: Duration = Duration::from_secs(10);

/// How far a view is with the records that existed when it was created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum CatchUp {
    /// The progress topic has not been read yet.
    #[default]
    Unknown,
    Pending(ScanProgress),
    Done,
}

/// This server's knowledge of a view. It stays at its default for any other query.
#[derive(Default)]
pub(crate) struct ViewState {
    /// Signals a RESUME after a failover that has lost the view's progress topic.
    pub resumed_without_progress: Notify,
    pub catch_up: watch::Sender<CatchUp>,
    is_followed: AtomicBool,
    /// The fingerprints of the sessions' writes that the view is known to show, oldest first.
    shown: Mutex<VecDeque<u64>>,
    /// Why the view may have missed records, apart from the gaps in its input.
    omission: Mutex<Option<String>>,
    /// The loss of the view's topic, if the last check found one.
    topic_loss: Mutex<Option<String>>,
    /// Locked while the gaps are loaded, so that no caller gets an outdated answer.
    gaps_loaded_at: tokio::sync::Mutex<Option<Instant>>,
    failures: tokio::sync::Mutex<FailureCounts>,
    skipped: SkippedRows,
}

/// A materialized view with its query.
#[derive(Clone)]
pub(crate) struct RunningView {
    pub name: String,
    pub query: Arc<QueryHandle>,
}

impl RunningView {
    /// Returns the view with this name, unless its query has been terminated.
    pub fn find(server: &Server, name: &str) -> Option<Self> {
        let metastore = server.metastore();
        let source = metastore.engine.catalog.sources.get(name)?;
        let query = server.query(source.view.as_ref().and(source.query.as_ref())?)?;
        Some(Self { name: name.to_owned(), query })
    }

    pub fn has_caught_up(&self) -> bool {
        *self.query.view.catch_up.borrow() == CatchUp::Done
    }

    /// Returns the view's steps, if it advances from cut to cut.
    pub fn steps(&self) -> Option<&Steps> {
        self.query.query.monitor.steps.as_ref()
    }

    /// Returns true if the view has stopped publishing, because it has a failed row.
    pub fn is_withholding(&self, server: &Server) -> bool {
        let mark = server.cuts.history.last_mark(&self.query.query.sink_topic);
        mark.is_some_and(|mark| mark.status == MarkStatus::Failed)
    }

    /// Returns the views that a view reads, directly or not, and finally the view itself.
    fn lineage(server: &Server, name: &str) -> Vec<Self> {
        with_inputs(server, [name]).iter().filter_map(|name| Self::find(server, name)).collect()
    }

    fn reads(&self, topic: &str) -> bool {
        self.query.query.source_topics.iter().any(|source| **source == *topic)
    }

    /// Returns why the view itself may have missed records or tombstones.
    pub async fn omission(&self, server: &Server) -> Option<String> {
        let state = &self.query.view;
        let mut loaded_at = state.gaps_loaded_at.lock().await;
        if loaded_at.is_none_or(|time| time.elapsed() >= GAPS_AGE_MAX) {
            *loaded_at = Some(Instant::now());
            // Every query of a view comes here, so the large futures must not be part of this one.
            let gaps = Box::pin(self.query.load_gaps());
            if let ((), Err(error)) = tokio::join!(gaps, Box::pin(self.load_notes(server))) {
                tracing::debug!(view = self.name, %error, "cannot read a view's notes");
            }
        }
        let gap = self.query.gaps().into_iter().next().map(|gap| gap.message);
        gap.or_else(|| state.omission.lock().clone())
            .or_else(|| server.drop_counters.omissions.borrow().get(&self.query.query.id).cloned())
            .or_else(|| state.topic_loss.lock().clone())
    }

    /// Learns what other servers have found, and checks that the view's topic is still the same.
    async fn load_notes(&self, server: &Server) -> Result<(), Error> {
        let state = &self.query.view;
        let stored = StoredProgress::read(server, self, i64::MAX).await?;
        *state.skipped.stored.lock() = stored.skipped;
        if let Some(reason) = stored.omission {
            *state.omission.lock() = Some(reason);
        }
        let Some(original) = stored.topic_id else { return Ok(()) };
        let topic = &self.query.query.sink_topic;
        let is_lost = match topic_id(&server.admin, topic).await {
            Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => true,
            current => current? != original,
        };
        *state.topic_loss.lock() =
            is_lost.then(|| format!("Its topic {topic} was deleted, with the rows that it had."));
        Ok(())
    }
}

/// Returns the names of the materialized views among `names` and of the views that they read,
/// directly or not. Each view follows the views that it reads.
pub(crate) fn with_inputs<'n>(
    server: &Server,
    names: impl IntoIterator<Item = &'n str>,
) -> Vec<String> {
    let metastore = server.metastore();
    let engine = &metastore.engine;
    let mut ordered = Vec::new();
    let mut visited = BTreeSet::new();
    let mut pending: Vec<_> = names.into_iter().map(|name| (name.to_owned(), false)).collect();
    while let Some((name, has_inputs)) = pending.pop() {
        let source = engine.catalog.sources.get(&name);
        let Some(view) = source.filter(|source| source.view.is_some()) else { continue };
        if has_inputs {
            ordered.push(name);
        } else if visited.insert(name.clone()) {
            pending.push((name, true));
            let query = view.query.as_ref().and_then(|id| engine.running.get(id));
            let inputs = query.into_iter().flat_map(|query| &query.reads);
            pending.extend(inputs.map(|input| (input.clone(), false)));
        }
    }
    ordered
}

/// Returns why a view makes no progress.
pub(crate) fn obstacle(view: &RunningView) -> Option<String> {
    let name = &view.name;
    // The console's masks find the cause by the words before it, and hide the rest of the line.
    let cause = view.query.cause().unwrap_or_default().replace('\n', " ");
    match view.query.state() {
        "PAUSED" if cause.is_empty() => Some(format!(
            "The view {name} is paused. Continue it with RESUME {};",
            ottla_sql::parser::quoted(name)
        )),
        "PAUSED" => Some(format!("The view {name} is paused: {cause}")),
        "ERROR" => Some(format!("The view {name} has failed: {cause}")),
        _ => None,
    }
}

/// Returns true if a view's query has stopped, and the query that replaces it has not been stored yet.
pub(crate) fn is_being_replaced(server: &Server, name: &str) -> bool {
    let metastore = server.metastore();
    let source = metastore.engine.catalog.sources.get(name);
    source.is_some_and(|view| metastore.replaced_writers.contains_key(&view.format.topic[..]))
}

/// Returns the name of a view whose replacement has not caught up. `query` restricts the search.
pub(crate) async fn find_rebuilding(server: &Server, query: Option<&str>) -> Option<String> {
    let names: Vec<_> = server.metastore().engine.catalog.sources.keys().cloned().collect();
    for view in names.iter().filter_map(|name| RunningView::find(server, name)) {
        let is_selected = query.is_none_or(|id| view.query.query.id.eq_ignore_ascii_case(id));
        if is_selected && view.query.leftovers.is_some() {
            let mut states = view.query.view.catch_up.subscribe();
            let is_done = states.wait_for(|state| *state == CatchUp::Done);
            if tokio::time::timeout(SHORT_REBUILD, is_done).await.is_err() {
                return Some(view.name);
            }
        }
    }
    None
}

/// Describes a view for which [`is_being_replaced`] is true.
pub(crate) fn replacement(name: &str) -> String {
    format!("The view {name} is being replaced. If that statement has failed, run it again.")
}

/// Returns why one of these views, or a view that they read, makes no progress.
fn obstacle_among<'n>(server: &Server, names: impl IntoIterator<Item = &'n str>) -> Option<String> {
    with_inputs(server, names).iter().find_map(|name| match RunningView::find(server, name) {
        Some(view) => obstacle(&view),
        None => is_being_replaced(server, name).then(|| replacement(name)),
    })
}

/// Does the work that all views share.
pub(crate) async fn follow_all(server: Arc<Server>) {
    tokio::select! {
        () = disk::guard_disk(Arc::clone(&server)) => {}
        never = cut_log::run(&server) => match never {},
    }
}

/// Starts to follow the views that are new.
pub(crate) fn follow_new(server: &Arc<Server>) {
    cut_log::update_views(server);
    let metastore = server.metastore();
    let views = metastore.engine.catalog.sources.keys();
    for view in views.filter_map(|name| RunningView::find(server, name)) {
        if !view.query.view.is_followed.swap(true, Ordering::Relaxed) {
            let server = Arc::clone(server);
            tokio::spawn(async move {
                tokio::select! {
                    () = follow(&server, &view) => {}
                    () = view.query.wait_until_stopped() => {}
                }
            });
        }
    }
}

async fn follow(server: &Server, view: &RunningView) {
    let state = &view.query.view;
    let stored = with_retries(view, || StoredProgress::read(server, view, i64::MAX)).await;
    *state.omission.lock() = stored.omission.clone();
    state.skipped.stored.lock().clone_from(&stored.skipped);
    let has_caught_up = stored.has_caught_up;
    state.catch_up.send_replace(if has_caught_up {
        CatchUp::Done
    } else {
        CatchUp::Pending(ScanProgress { read: 0, total: 0 })
    });
    let catch_up = async {
        if has_caught_up {
            view.steps().inspect(|steps| steps.set_replacing(false));
        } else {
            with_retries(view, || catch_up::wait(server, view)).await;
            while view.query.leftovers.is_some() && view.is_withholding(server) {
                tokio::time::sleep(RETRY_BACKOFF).await;
            }
            let delete_leftovers = || view.query.delete_leftovers(&server.admin, &server.producer);
            with_retries(view, delete_leftovers).await;
            with_retries(view, || catch_up::complete_replacement(server, view)).await;
            state.catch_up.send_replace(CatchUp::Done);
            with_retries(view, || progress::store(server, view, Note::CaughtUp)).await;
        }
    };
    let store_topic_id = || async {
        if stored.topic_id.is_some() {
            return Ok(());
        }
        view.query.wait_until_started().await;
        let id = topic_id(&server.admin, &view.query.query.sink_topic).await?;
        progress::store(server, view, Note::TopicId(&id)).await
    };
    tokio::join!(
        catch_up,
        with_retries(view, store_topic_id),
        store_missed_tombstones(server, view),
        async {
            state.resumed_without_progress.notified().await;
            store_omission(server, view, failover::INCONSISTENT).await;
        },
        store_first_error(server, view),
        skipped::store_changes(server, view)
    );
}

/// Waits for an error that makes the view incomplete, and stores it.
async fn store_first_error(server: &Server, view: &RunningView) {
    let id = &view.query.query.id;
    let mut omissions = server.drop_counters.omissions.subscribe();
    let found = omissions.wait_for(|omissions| omissions.contains_key(id)).await;
    let Ok(reason) = found.map(|omissions| omissions[id].clone()) else { return };
    with_retries(view, || progress::store(server, view, Note::Omission(&reason))).await;
}

/// Waits until the view may have missed tombstones, and stores the reason.
async fn store_missed_tombstones(server: &Server, view: &RunningView) {
    let Some(reason) = TombstoneWatch::new(server, view).run().await else { return };
    tracing::error!(view = view.name, reason, "a view may have missed tombstones");
    store_omission(server, view, &reason).await;
}

async fn store_omission(server: &Server, view: &RunningView, reason: &str) {
    *view.query.view.omission.lock() = Some(reason.to_owned());
    with_retries(view, || progress::store(server, view, Note::Omission(reason))).await;
}

async fn with_retries<T, F: Future<Output = Result<T, Error>>>(
    view: &RunningView,
    attempt: impl Fn() -> F,
) -> T {
    let mut has_warned = false;
    loop {
        match attempt().await {
            Ok(value) => return value,
            Err(error) if !std::mem::replace(&mut has_warned, true) => {
                tracing::warn!(view = view.name, %error, "cannot check a view's progress, will retry");
            }
            Err(_) => {}
        }
        tokio::time::sleep(RETRY_BACKOFF).await;
    }
}
