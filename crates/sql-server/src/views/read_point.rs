//! Chooses the offsets up to which a query reads its views and their sources (ADR 16).

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::TopicPartition;
use ottla_sql::cuts::{Frontier, Mark, Offsets as TopicOffsets, SourceState};
use ottla_sql::executor::ViewRows;
use tokio::time::{Instant, timeout, timeout_at};

use super::catch_up::POLL_INTERVAL_MAX;
use super::flush::{INPUT_TIMEOUT, Progress};
use super::offsets::{self, Offsets};
use super::{FlushError, RunningView, cut_log, obstacle, obstacle_among};
use crate::server::Server;

/// How long a query waits for the latest marks before it uses those that its server has.
const SYNCHRONIZATION_TIMEOUT: Duration = Duration::from_secs(2);

/// The views that a query reads directly, and that advance in steps.
#[derive(Clone)]
pub(crate) struct ReadPoints {
    server: Arc<Server>,
    /// The name and the topic of each view.
    views: Vec<(String, String)>,
}

/// One state of a query's views.
#[derive(Default)]
pub(crate) struct ReadPoint {
    agreed: SourceState,
    /// The last marks of the views that are paused or have failed, or that read such a view.
    halted: BTreeMap<Arc<str>, Arc<Mark>>,
    /// The rows at those marks, for the views that this server runs.
    rows: BTreeMap<Arc<str>, ViewRows>,
}

impl ReadPoint {
    /// Returns the offsets on which the running views agree.
    pub fn frontier(&self) -> &Frontier {
        &self.agreed.frontier
    }

    /// Returns the offsets up to which a topic must be read, unless any will do.
    pub fn ends(&self, topic: &str) -> Option<&TopicOffsets> {
        self.frontier().get(topic).or_else(|| Some(self.halted.get(topic)?.ends()))
    }

    /// Returns the offsets of all topics for which [`ends`](Self::ends) has any.
    pub fn all_ends(&self) -> Frontier {
        let halted =
            self.halted.iter().map(|(topic, mark)| (Arc::clone(topic), mark.ends().clone()));
        halted.chain(self.frontier().clone()).collect()
    }

    /// Returns the values of `NOW()` for which the running views have these rows.
    pub fn span(&self) -> Range<i64> {
        self.agreed.span.clone()
    }

    pub fn rows(&self, topic: &str) -> Option<&ViewRows> {
        self.rows.get(topic)
    }
}

impl ReadPoints {
    pub fn new(server: &Arc<Server>, topics: &[&str]) -> Self {
        let marked: Vec<_> =
            topics.iter().filter(|topic| server.cuts.history.has_writer(topic)).collect();
        let metastore = server.metastore();
        let sources = metastore.engine.catalog.sources.values().take_while(|_| !marked.is_empty());
        let views =
            sources.filter(|one| one.view.is_some() && marked.contains(&&&one.format.topic[..]));
        let views = views.map(|view| (view.name.clone(), view.format.topic.clone())).collect();
        Self { server: Arc::clone(server), views }
    }

    pub fn server(&self) -> &Server {
        &self.server
    }

    pub fn is_empty(&self) -> bool {
        self.views.is_empty()
    }

    /// Learns of the marks that other servers know, so that a read does not depend on its server.
    pub async fn synchronize(&self) {
        if !self.is_empty() {
            let synchronized = Box::pin(cut_log::synchronize(&self.server));
            if let Ok(Err(error)) = timeout(SYNCHRONIZATION_TIMEOUT, synchronized).await {
                tracing::debug!(%error, "cannot find the end of the topic of cuts");
            }
        }
    }

    /// Returns the latest state, unless the running views have none in common, or one has a failed row.
    pub fn latest(&self) -> Option<ReadPoint> {
        self.agreement(|view| obstacle(view).is_some())
    }

    /// Like [`latest`](Self::latest), but the views that are paused or have failed must agree too.
    pub fn common(&self) -> Option<ReadPoint> {
        self.agreement(|_| false)
    }

    /// Returns the state for a subscription's first rows. Only their changes wait for a paused view.
    pub fn first(&self) -> Option<ReadPoint> {
        self.common().or_else(|| self.latest())
    }

    fn agreement(&self, is_halted: impl Fn(&RunningView) -> bool) -> Option<ReadPoint> {
        let server = &self.server;
        let history = &server.cuts.history;
        let mut point = ReadPoint::default();
        let mut running = Vec::new();
        let mut inputs = Vec::new();
        for (name, topic) in self.views.iter().filter(|(_, topic)| history.has_writer(topic)) {
            let lineage = RunningView::lineage(server, name);
            if lineage.iter().any(&is_halted) {
                point
                    .halted
                    .extend(history.agree([&topic[..]]).into_iter().flat_map(|own| own.marks));
            } else {
                running.push(&topic[..]);
                inputs.extend(lineage);
            }
        }
        point.agreed = history.agree(running)?;
        let is_outdated = |view: &RunningView| {
            view.is_withholding(server) || precedes_replacement(server, view, point.frontier())
        };
        if inputs.iter().any(is_outdated) {
            return None;
        }
        for (name, topic) in &self.views {
            let view = RunningView::find(server, name);
            let rows = point.ends(topic).and_then(|ends| view?.steps()?.rows_at(ends));
            point.rows.extend(rows.map(|rows| (topic[..].into(), rows)));
        }
        Some(point)
    }

    /// Returns the latest state, once that has reached `floor` in the topics that its views depend on.
    pub async fn at_least(&self, floor: Offsets) -> Result<ReadPoint, FlushError> {
        let has_reached = |point: &ReadPoint| offsets::shortfall(point.frontier(), &floor) == 0;
        match self.latest().filter(has_reached) {
            Some(point) => Ok(point),
            None => Box::pin(self.wait(floor)).await,
        }
    }

    async fn wait(&self, floor: Offsets) -> Result<ReadPoint, FlushError> {
        let progress = Progress::default();
        let names = Vec::from_iter(self.views.iter().map(|(name, _)| &name[..]));
        let subject = format!("The wait for one state of {}", names.join(" and "));
        let cause = |stalled_for| {
            let of_input = || obstacle_among(&self.server, names.iter().copied());
            self.server
                .cuts
                .rejection()
                .or_else(|| (stalled_for >= INPUT_TIMEOUT).then(of_input)?)
        };
        tokio::select! {
            outcome = self.wait_with(floor, &progress) => outcome,
            reason = progress.wait_until_blocked(&subject, cause) => Err(FlushError::Blocked(reason)),
        }
    }

    async fn wait_with(
        &self,
        mut floor: Offsets,
        progress: &Progress,
    ) -> Result<ReadPoint, FlushError> {
        let history = &self.server.cuts.history;
        let first_marks =
            Vec::from_iter(self.views.iter().map(|(_, topic)| history.last_mark(topic)));
        let mut changes = self.server.cuts.changes();
        let mut check_at = Instant::now();
        loop {
            let point = self.latest();
            let frontier = point.as_ref().map(ReadPoint::frontier);
            let remaining = frontier.map_or(1, |frontier| offsets::shortfall(frontier, &floor));
            if remaining == 0 {
                return Ok(point.expect("only a state reaches the floor"));
            } else if Instant::now() >= check_at {
                let is_awaited = |key: &TopicPartition, _: &mut i64| {
                    frontier.is_some_and(|frontier| frontier.contains_key(&key.topic))
                };
                let awaited = floor.extract_if(.., is_awaited).collect();
                floor.extend(offsets::reachable(&self.server.admin, &awaited).await?);
                progress
                    .report(remaining.saturating_add(self.committed_since(&first_marks).await?));
                check_at = Instant::now() + POLL_INTERVAL_MAX;
            } else {
                drop(timeout_at(check_at, changes.changed()).await);
            }
        }
    }

    /// Adds up the input offsets of the views that still have these marks. Only their commits show the
    /// progress of a long step.
    async fn committed_since(&self, marks: &[Option<Arc<Mark>>]) -> Result<i64, FlushError> {
        let server = &self.server;
        let mut sum = 0;
        for ((name, topic), mark) in self.views.iter().zip(marks) {
            if server.cuts.history.last_mark(topic) == *mark
                && let Some(view) = RunningView::find(server, name)
            {
                let query = &view.query.query;
                let sources = offsets::partitions(&server.admin, &query.source_topics).await?;
                sum +=
                    offsets::positions(&server.admin, query, &sources).await?.values().sum::<i64>();
            }
        }
        Ok(sum)
    }
}

/// Returns true if a frontier has the rows of the query that a view's current query has replaced.
fn precedes_replacement(server: &Server, view: &RunningView, frontier: &Frontier) -> bool {
    let topic = &view.query.query.sink_topic[..];
    let leftovers = view.steps().and(view.query.leftovers.as_ref());
    leftovers.zip(frontier.get(topic)).is_some_and(|(leftovers, read)| {
        let old_ends = TopicOffsets::from_iter((0..).zip(leftovers.end_offsets.iter().copied()));
        // The ends stay the same if neither query has any rows.
        old_ends.covers(read)
            && server
                .cuts
                .history
                .agree([topic])
                .is_none_or(|own| !read.covers(&own.frontier[topic]))
    })
}
