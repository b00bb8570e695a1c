//! Chooses the offsets up to which a query reads its views and their sources (ADR 16).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_sql::cuts::{Frontier, Mark, Offsets as TopicOffsets, SourceState};
use ottla_sql::executor::ViewRows;
use tokio::time::{Instant, timeout};

use super::catch_up::POLL_INTERVAL_MAX;
use super::flush::Progress;
use super::offsets::{self, Offsets};
use super::{FlushError, RunningView, cut_log, obstacle};
use crate::server::Server;

/// How long a query waits for the latest marks before it uses those that its server has.
const SYNCHRONIZATION_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a query waits for the first mark of a view that has run before, such as under an earlier
/// release. It then reads the view's topic to its end.
const FIRST_MARK_TIMEOUT: Duration = Duration::from_secs(5);

/// The views that a query reads directly, and that advance in steps.
#[derive(Clone)]
pub(crate) struct ReadPoints {
    server: Arc<Server>,
    names: Vec<String>,
    started_at: Instant,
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
        let names = views.map(|view| view.name.clone()).collect();
        Self { server: Arc::clone(server), names, started_at: Instant::now() }
    }

    pub fn server(&self) -> &Server {
        &self.server
    }

    pub fn is_empty(&self) -> bool {
        self.names.is_empty()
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
        let server = &self.server;
        let history = &server.cuts.history;
        let views: Vec<_> =
            self.names.iter().filter_map(|name| RunningView::find(server, name)).collect();
        let mut point = ReadPoint::default();
        let mut running = Vec::new();
        for view in views.iter().filter(|view| view.steps().is_some()) {
            let topic = &view.query.query.sink_topic[..];
            let lineage = view.lineage(server);
            if lineage.iter().any(|input| obstacle(input).is_some()) {
                point.halted.extend(history.agree([topic]).into_iter().flat_map(|own| own.marks));
            } else if lineage.iter().any(|input| input.is_withholding(server)) {
                return None;
            } else if history.last_mark(topic).is_some()
                || !view.has_caught_up()
                || self.started_at.elapsed() < FIRST_MARK_TIMEOUT
            {
                running.push(topic);
            }
        }
        point.agreed = history.agree(running)?;
        for view in &views {
            let topic = &view.query.query.sink_topic[..];
            let mark = point.agreed.marks.get(topic).or_else(|| point.halted.get(topic));
            let rows = mark.zip(view.steps()).and_then(|(mark, steps)| steps.rows_at(mark));
            point.rows.extend(rows.map(|rows| (topic.into(), rows)));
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

    async fn wait(&self, mut floor: Offsets) -> Result<ReadPoint, FlushError> {
        let progress = Progress::default();
        let waiting = async {
            let mut changes = self.server.cuts.changes();
            let mut check_at = Instant::now();
            loop {
                let point = self.latest();
                let remaining =
                    point.as_ref().map(|point| offsets::shortfall(point.frontier(), &floor));
                progress.report(remaining.unwrap_or(i64::MAX));
                match point {
                    Some(point) if remaining == Some(0) => return Ok(point),
                    Some(point) if Instant::now() >= check_at => {
                        let is_ahead = |key: &_, end: &mut i64| {
                            offsets::shortfall(
                                point.frontier(),
                                &[(Clone::clone(key), *end)].into(),
                            ) > 0
                        };
                        let awaited = floor.extract_if(.., is_ahead).collect();
                        floor.extend(offsets::reachable(&self.server.admin, &awaited).await?);
                        check_at = Instant::now() + POLL_INTERVAL_MAX;
                    }
                    _ => drop(timeout(POLL_INTERVAL_MAX, changes.changed()).await),
                }
            }
        };
        let subject = format!("The wait for one state of {}", self.names.join(" and "));
        tokio::select! {
            outcome = waiting => outcome,
            reason = progress.wait_until_blocked(&subject, || self.server.cuts.rejection()) => {
                Err(FlushError::Blocked(reason))
            }
        }
    }
}
