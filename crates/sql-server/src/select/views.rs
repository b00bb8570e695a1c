//! Makes a query wait for the materialized views that it reads, and checks them for problems.

use std::sync::Arc;
use std::time::Duration;

use ottla_sql::SqlState;
use ottla_sql::executor::FailedRows;
use ottla_sql::row_error::{OnError, operation_error, row_error};

use super::ScanProgress;
use super::warnings::Warning;
use crate::error::{ApiError, BAD_REQUEST, SERVER_ERROR};
use crate::rights::{Rights, Scope};
use crate::server::Server;
use crate::statements::{Session, Writes};
use crate::views::offsets::{self, Offsets};
use crate::views::{
    self, CatchUp, FlushError, LastWrites, ReadPoint, ReadPoints, RunningView, describe_failures,
    obstacle, skip_hint, with_inputs,
};

/// How often a waiting query checks whether a view has been paused or has failed.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
const HIDDEN_CAUSE: &str = "The cause is shown to users who may read the sources of the view.";

/// The materialized views that a query reads.
#[derive(Clone)]
pub(super) struct AwaitedViews {
    names: Vec<String>,
    /// Whether the caller may see the problems of all of these views.
    shows_causes: bool,
    /// The session's choice for the views that have failed rows.
    on_error: OnError,
    /// The session's writes when the query began.
    writes: LastWrites,
    session: Writes,
}

/// Executes `FLUSH`, for the running views that the caller may see.
pub(crate) async fn flush(server: &Server, session: &Session) -> Result<(), ApiError> {
    let rights = Rights::of(server, session)?;
    let metastore = server.metastore();
    let scope = rights.as_ref().map(|rights| Scope::new(rights, &metastore.engine));
    let is_awaited = |name: &&str| {
        RunningView::find(server, name).is_some_and(|view| view.query.state() != "PAUSED")
            && scope.as_ref().is_none_or(|scope| scope.may_see(name))
    };
    let names = metastore.engine.catalog.sources.keys().map(String::as_str).filter(is_awaited);
    let awaited = AwaitedViews::new(server, session, names);
    let outcome = Box::pin(views::flush(server, &awaited.names)).await;
    outcome.map_err(|error| awaited.flush_error("FLUSH cannot finish.", error))
}

impl AwaitedViews {
    pub fn new<'n>(
        server: &Server,
        session: &Session,
        names: impl IntoIterator<Item = &'n str>,
    ) -> Self {
        let names = with_inputs(server, names);
        let shows_causes = names.is_empty() || may_see_causes(server, session, &names);
        let on_error = session.on_error(&server.metastore().engine);
        Self {
            names,
            shows_causes,
            on_error,
            writes: session.writes.last(),
            session: session.writes.clone(),
        }
    }

    /// Returns the first view that has not caught up, if any. Fails if it cannot do so now.
    pub fn pending(&self, server: &Server) -> Result<Option<RunningView>, String> {
        let mut views = self.names.iter().filter_map(|name| RunningView::find(server, name));
        let Some(view) = views.find(|view| !view.has_caught_up()) else { return Ok(None) };
        if *view.query.view.catch_up.borrow() == CatchUp::Unknown {
            return Ok(Some(view));
        }
        let inputs = with_inputs(server, [&view.name[..]]);
        for input in inputs.iter().filter_map(|name| RunningView::find(server, name)) {
            if let Some(obstacle) =
                obstacle(&input).or_else(|| input.steps().and(server.cuts.rejection()))
            {
                if !self.shows_causes {
                    return Err(format!("A view has not processed its input yet. {HIDDEN_CAUSE}"));
                }
                return Err(format!(
                    "The view {} has not processed the records that existed when it was created. \
                     {obstacle}",
                    view.name
                ));
            }
        }
        Ok(Some(view))
    }

    /// Waits for a short time. Returns the progress if a view has still not caught up.
    pub async fn wait(&self, server: &Server) -> Result<Option<ScanProgress>, String> {
        while let Some(view) = self.pending(server)? {
            let mut states = view.query.view.catch_up.subscribe();
            let is_done = states.wait_for(|state| *state == CatchUp::Done);
            if tokio::time::timeout(CHECK_INTERVAL, is_done).await.is_err() {
                return Ok(Some(match *states.borrow() {
                    CatchUp::Pending(progress) => progress,
                    _ => ScanProgress { read: 0, total: 0 },
                }));
            }
        }
        Ok(None)
    }

    /// Waits until the views, and the `topics` that the query reads, show the session's writes.
    /// Returns false if they are already known to.
    pub async fn wait_for_writes(
        &self,
        server: &Server,
        topics: &[&str],
    ) -> Result<bool, ApiError> {
        if self.writes.is_empty() {
            return Ok(false);
        }
        let waiting = views::wait_for_writes(server, &self.names, topics, &self.writes);
        let summary = "The query would miss rows that this session has written.";
        Box::pin(waiting).await.map_err(|error| self.flush_error(summary, error))
    }

    /// Returns the latest state of the views that is not before what the session has written or seen,
    /// nor before `floor`.
    pub async fn read_point(
        &self,
        points: &ReadPoints,
        floor: Offsets,
    ) -> Result<ReadPoint, ApiError> {
        if points.is_empty() {
            return Ok(ReadPoint::default());
        }
        let mut known = self.session.floor();
        known.extend(floor);
        let summary = "The query cannot read its views in a consistent state.";
        let failure = async {
            loop {
                if let Err(error) = Box::pin(self.check_withheld(points.server())).await {
                    return error;
                }
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
        };
        let point = tokio::select! {
            biased;
            point = points.at_least(known) => point.map_err(|error| self.flush_error(summary, error))?,
            error = failure => return Err(error),
        };
        self.add_seen(offsets::from_frontier(point.frontier()));
        Ok(point)
    }

    /// Fails if a view publishes nothing because it has failed rows.
    pub async fn check_withheld(&self, server: &Server) -> Result<(), ApiError> {
        let mut views = self.names.iter().filter_map(|name| RunningView::find(server, name));
        if views.any(|view| view.is_withholding(server)) {
            self.check_failures(server, Duration::ZERO).await?;
        }
        Ok(())
    }

    /// Keeps the session's later queries from seeing an earlier state.
    pub fn add_seen(&self, offsets: Offsets) {
        self.session.add_seen(offsets);
    }

    fn flush_error(&self, summary: &str, error: FlushError) -> ApiError {
        let cause = match error {
            FlushError::Cluster(error) => return error.into(),
            FlushError::Blocked(_) if !self.shows_causes => HIDDEN_CAUSE.to_owned(),
            FlushError::Blocked(cause) => cause,
        };
        ApiError::new(BAD_REQUEST, format!("{summary} {cause}"))
            .with_state(SqlState::ObjectNotInPrerequisiteState)
    }

    /// Fails if a view has had failed rows at most `age_max` ago, unless the view or the session skips
    /// them. Returns the warning about the skipped rows.
    pub async fn check_failures(
        &self,
        server: &Server,
        age_max: Duration,
    ) -> Result<Warning, ApiError> {
        let mut skipped = Vec::new();
        for view in self.names.iter().filter_map(|name| RunningView::find(server, name)) {
            let failed = view.failed_rows(server, age_max).await.map_err(|error| {
                let message = format!("Cannot tell whether a view has failed rows: {error}");
                ApiError::new(SERVER_ERROR, message)
            })?;
            match failed.count {
                0 => {}
                _ if view.on_error(server) == OnError::Fail && view.is_withholding(server) => {
                    // No session can go without the rows, because the topic has no later changes.
                    return Err(self
                        .failure(&view.name, &failed, operation_error(&failed.message))
                        .into());
                }
                _ if self.on_error == OnError::Fail && view.on_error(server) == OnError::Fail => {
                    return Err(self
                        .failure(&view.name, &failed, row_error(&failed.message))
                        .into());
                }
                _ if !self.shows_causes => {
                    skipped.push(format!("A view skips rows. {HIDDEN_CAUSE}"))
                }
                // The console's masks find the cause by the words before it.
                _ => skipped.push(format!(
                    "The view {} skips rows: {}",
                    view.name,
                    describe_failures(&failed)
                )),
            }
        }
        Ok(Warning::for_views(skipped))
    }

    /// Waits until [`check_failures`](Self::check_failures) finds a failed row.
    pub async fn wait_for_failure(&self, server: &Server) -> ApiError {
        while !self.names.is_empty() {
            tokio::time::sleep(CHECK_INTERVAL).await;
            if let Err(error) = self.check_failures(server, CHECK_INTERVAL).await {
                return error;
            }
        }
        std::future::pending().await
    }

    fn failure(
        &self,
        name: &str,
        failed: &FailedRows,
        error: ottla_sql::Error,
    ) -> ottla_sql::Error {
        if !self.shows_causes {
            let message = format!("A view has a row that cannot be computed. {HIDDEN_CAUSE}");
            return ottla_sql::Error { message, state: SqlState::DataException, ..error };
        }
        let message = format!("The view {name} has failed: {}", describe_failures(failed));
        ottla_sql::Error { message, ..error }.with_hint(skip_hint(name))
    }

    /// Returns a warning for each view whose rows may differ from the result of its query.
    pub async fn warnings(&self, server: &Server) -> Vec<String> {
        let mut warnings = Vec::new();
        for name in &self.names {
            let Some(view) = RunningView::find(server, name) else {
                warnings.push(if views::is_being_replaced(server, name) {
                    format!("The rows may not be up to date. {}", views::replacement(name))
                } else {
                    format!(
                        "The query of the view {name} was terminated, so its rows are not up to date."
                    )
                });
                continue;
            };
            if let Some(reason) = view.omission(server).await {
                // The console's masks hide the rest of the line.
                let reason = reason.replace('\n', " ");
                warnings.push(format!("The view {name} is INCOMPLETE: {reason}"));
            }
            let obstacle = obstacle(&view).filter(|_| view.has_caught_up());
            warnings.extend(obstacle.map(|text| format!("The rows may not be up to date. {text}")));
        }
        if !self.shows_causes && !warnings.is_empty() {
            return vec![format!("The rows may be incomplete or out of date. {HIDDEN_CAUSE}")];
        }
        warnings
    }
}

/// Returns true if the caller may see why the queries of these tables or views fail. A cause can quote
/// a record of their sources.
pub(super) fn may_see_causes(server: &Server, session: &Session, names: &[String]) -> bool {
    let may_see = |rights: Rights| {
        let metastore = server.metastore();
        let scope = Scope::new(&rights, &metastore.engine);
        names.iter().all(|name| scope.may_see_statement(&metastore, name))
    };
    Rights::of(server, session).is_ok_and(|rights| rights.is_none_or(may_see))
}

/// Returns a future that completes with an error message once one of the named materialized views is
/// dropped, or is replaced by one with other columns.
pub(super) fn watch_definitions(
    server: &Arc<Server>,
    names: &[String],
) -> impl Future<Output = String> + use<> {
    let find = |server: &Server, name: &str| {
        let source = server.metastore().engine.catalog.sources.get(name).cloned();
        source.filter(|source| source.view.is_some())
    };
    let mut views: Vec<_> = names.iter().filter_map(|name| find(server, name)).collect();
    let server = Arc::clone(server);
    async move {
        while !views.is_empty() {
            tokio::time::sleep(CHECK_INTERVAL).await;
            for view in &mut views {
                // Only a replacement has leftovers, unlike a new view with a dropped view's name.
                let is_replacement =
                    |id: &String| server.query(id).is_none_or(|query| query.leftovers.is_some());
                let current = find(&server, &view.name).filter(|current| {
                    current.columns == view.columns
                        && (current.query == view.query || current.query.iter().all(is_replacement))
                });
                match current {
                    Some(current) => *view = current,
                    None => return format!("The view {} was dropped or has changed.", view.name),
                }
            }
        }
        std::future::pending().await
    }
}
