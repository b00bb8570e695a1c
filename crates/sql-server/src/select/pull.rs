//! Pull queries on tables, which read the state stores of running queries.
//!
//! Each partition is read on the server that hosts its active task, one server at a time. A key
//! lookup starts with only the keys' partitions. If a key is not found and the table is partitioned
//! like its source topic, the other partitions are searched too, because a producer may have used a
//! different partitioner.
//!
//! A read that fails before any of its rows are sent is retried, on the next standby replica if
//! `ksql.query.pull.enable.standby.reads` is set. A read that fails later ends the query with an
//! error, because a retry would send duplicate rows.

mod sender;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_http_client::authority;
use ottla_sql::engine::PullQuery;
use ottla_sql::executor::Steps;
use ottla_sql::row::RowValue;
use ottla_sql::row_error::OnError;
use ottla_streams::value::Value;
use ottla_streams::{KafkaStreams, KeyQueryMetadata, State};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use self::sender::ResultSender;
use super::forward::{ForwardedRows, ReadError};
use super::table::StoreCursor;
use super::views::may_see_causes;
use super::warnings::{Warning, WarningCollector};
use super::{QueryResult, ResultItem, RowStream};
use crate::error::{ApiError, BAD_REQUEST, SERVER_ERROR};
use crate::json::text;
use crate::peers::is_alive;
use crate::persistent::QueryHandle;
use crate::server::Server;
use crate::statements::{PARTITIONS, Session};
use crate::views::offsets;

/// Maximum number of row batches queued for a client.
const QUEUE_CAPACITY: usize = 2;
/// How long to wait for an unavailable partition.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(10);
/// The same for a view, whose topic is read instead.
const VIEW_RESTORE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long reads wait for a table to catch up with the existing records, measured from when its
/// query starts.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for a server if a standby replica is available.
const STANDBY_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for a server that may hold a key written with a different partitioner.
const MISPARTITIONED_KEY_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_BACKOFF: Duration = Duration::from_millis(50);
const NO_HOST: &str = "no server currently hosts the key's partition";
const HIDDEN_CAUSE: &str = "the cause is shown to users who may read its sources";

pub(super) async fn run(
    server: &Arc<Server>,
    mut query: PullQuery,
    text: &str,
    session: Session,
    initial_warning: Warning,
) -> Result<QueryResult, ApiError> {
    let id = format!("query_{}", server.next_query_number());
    let warnings = WarningCollector::default();
    warnings.add(initial_warning);
    query.reporter = Some(warnings.reporter(&id, server.metastore().engine.reporter.clone()));
    let query = Arc::new(query);
    let Some(running) = server.query(&query.query) else {
        return Err(ApiError::new(BAD_REQUEST, format!("Query {} is not running", query.query)));
    };
    let (rows, receiver) = mpsc::channel(QUEUE_CAPACITY);
    let (started, has_started) = oneshot::channel();
    let mut result = ResultSender::new(rows, started, query.limit.unwrap_or(usize::MAX), warnings);
    result.stops_at_failure = query.on_error == Some(OnError::Fail);
    result.is_forwarded = session.skips_forwarding;
    let pull = PullExecution {
        server: Arc::clone(server),
        running,
        query: Arc::clone(&query),
        text: text.to_owned(),
        session,
    };
    tokio::spawn(pull.run(result));
    has_started.await.map_err(|_| ApiError::new(SERVER_ERROR, "The reader has failed"))??;
    Ok(QueryResult {
        id,
        columns: query.columns.clone(),
        rows: RowStream::Table(receiver),
        is_subscription: false,
        zone: None,
    })
}

/// Tracks which partitions have been read.
struct ReadProgress {
    read: BTreeSet<i32>,
    /// Servers whose last request failed.
    failed_hosts: BTreeSet<String>,
    timeout: Duration,
    deadline: Instant,
}

impl ReadProgress {
    fn new(timeout: Duration) -> Self {
        let read = BTreeSet::new();
        let failed_hosts = BTreeSet::new();
        Self { read, failed_hosts, timeout, deadline: Instant::now() + timeout }
    }

    /// Selects the server for a partition: the active host, or the next standby if the active host
    /// is unavailable.
    fn select_host(
        &mut self,
        location: &KeyQueryMetadata,
        allows_standbys: bool,
        is_alive: impl Fn(&str) -> bool,
    ) -> String {
        let standbys = location.standby_hosts.iter().filter(|_| allows_standbys);
        let all: Vec<_> = std::iter::once(&location.active_host)
            .chain(standbys)
            .map(|host| authority(&host.host, host.port))
            .collect();
        let is_unavailable = |host: &str| self.failed_hosts.contains(host) || !is_alive(host);
        let next = all.iter().find(|host| !is_unavailable(host)).cloned();
        next.unwrap_or_else(|| {
            self.failed_hosts.retain(|host| !all.contains(host));
            all[0].clone()
        })
    }
}

/// A running pull query.
struct PullExecution {
    server: Arc<Server>,
    running: Arc<QueryHandle>,
    query: Arc<PullQuery>,
    text: String,
    session: Session,
}

impl PullExecution {
    async fn run(self, mut result: ResultSender) {
        let client = result.rows.clone();
        let outcome = tokio::select! {
            outcome = self.read(&mut result) => outcome,
            () = client.closed() => return,
        };
        let name = &self.query.source.name;
        let outcome = outcome.map_err(|error| {
            // Another server's error is hidden too, because that server may not know the caller.
            let is_shown = may_see_causes(&self.server, &self.session, std::slice::from_ref(name));
            let cause = if is_shown { &error[..] } else { HIDDEN_CAUSE };
            // The console's masks find the cause by the words before it.
            format!("The table {name} cannot be read now: {cause}")
        });
        result.end(outcome).await;
    }

    async fn read(&self, result: &mut ResultSender) -> Result<(), String> {
        if !result.needs_rows() {
            return Ok(());
        }
        if self.session.skips_forwarding {
            // The forwarding server handles retries.
            return self.read_local(self.session.partitions.as_ref(), result).await;
        }
        let is_view = self.query.source.view.is_some();
        let mut progress =
            ReadProgress::new(if is_view { VIEW_RESTORE_TIMEOUT } else { RESTORE_TIMEOUT });
        while let Err(error) = self.try_read(&mut progress, result).await {
            let is_final = !result.can_retry() || self.running.is_placeholder();
            if is_final || Instant::now() >= progress.deadline {
                return Err(error);
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
        Ok(())
    }

    /// Makes one attempt to read all partitions that the query still needs.
    async fn try_read(
        &self,
        progress: &mut ReadProgress,
        result: &mut ResultSender,
    ) -> Result<(), String> {
        self.read_missing(progress, result).await?;
        match &self.query.keys {
            Some(keys) if result.needs_rows() && result.found_keys() < keys.len() => {
                self.read_mispartitioned_keys(progress, result).await
            }
            _ => Ok(()),
        }
    }

    /// Returns the Streams instance that materializes the table, or why it cannot be read.
    fn streams(&self) -> Result<Arc<KafkaStreams>, String> {
        let id = &self.running.query.id;
        let streams = self.running.streams();
        if let Some(streams) = streams.as_ref().filter(|streams| streams.state() == State::Running)
        {
            return Ok(Arc::clone(streams));
        }
        Err(match (self.running.cause(), streams) {
            (Some(cause), _) if self.running.is_placeholder() => {
                format!("its query {id} cannot run. {cause}")
            }
            (Some(cause), Some(streams)) if streams.state() == State::Rebalancing => {
                format!("its query {id} is {}. {cause}", State::Rebalancing)
            }
            (Some(cause), _) => format!("its query {id} has failed and will start again. {cause}"),
            (None, Some(streams)) => format!("its query {id} is {}", streams.state()),
            (None, None) => format!("its query {id} has not started yet"),
        })
    }

    /// Returns the hosts for each partition. The list is empty if this server has no advertised
    /// address and therefore runs alone.
    fn partition_locations(&self, streams: &KafkaStreams) -> Result<Vec<KeyQueryMetadata>, String> {
        let locations = streams.query_metadata_for_partitions(&self.query.materialization.store);
        locations.map_err(|error| error.message().to_owned())
    }

    /// Returns a setting's value from the session, or else from the server.
    fn setting(&self, key: &str) -> String {
        let owned_session = self.session.properties.get(key).cloned();
        owned_session.unwrap_or_else(|| self.server.setting(key))
    }

    fn allows_standby_reads(&self) -> bool {
        self.setting("ksql.query.pull.enable.standby.reads").eq_ignore_ascii_case("true")
    }

    fn is_local(&self, host: &str) -> bool {
        host == self.server.config.setting("application.server")
    }

    /// Reads the remaining partitions, local partitions first.
    async fn read_missing(
        &self,
        progress: &mut ReadProgress,
        result: &mut ResultSender,
    ) -> Result<(), String> {
        let streams = self.streams()?;
        let mut locations = self.partition_locations(&streams)?;
        if locations.is_empty() {
            return self.read_local(None, result).await;
        }
        if let Some(key_partitions) = self.partitions_of_keys(&streams, &locations).await? {
            locations.retain(|location| key_partitions.contains(&location.partition));
        }
        locations.retain(|location| !progress.read.contains(&location.partition));
        let allows_standbys = self.allows_standby_reads();
        let has_standbys =
            allows_standbys && locations.iter().any(|location| !location.standby_hosts.is_empty());
        let mut local = Vec::new();
        let mut remote = BTreeMap::<String, BTreeSet<i32>>::new();
        for location in &locations {
            let host = progress
                .select_host(location, allows_standbys, |host| is_alive(&self.server, host));
            // The partitions of a view are read together, so that they are in the same state.
            if self.is_local(&host) && self.running.query.monitor.steps.is_none() {
                local.push((host, BTreeSet::from([location.partition])));
            } else {
                remote.entry(host).or_default().insert(location.partition);
            }
        }
        let mut message = None;
        for (host, partitions) in local.into_iter().chain(remote) {
            if !result.needs_rows() {
                return Ok(());
            }
            let timeout = if has_standbys {
                STANDBY_TIMEOUT
            } else {
                progress.deadline.saturating_duration_since(Instant::now())
            };
            let outcome = self.read_remote(&host, &partitions, timeout, result).await;
            if self.query.source.view.is_some() && matches!(outcome, Err(ReadError::Rejected(_))) {
                // This server can run the query on the view's rows instead.
                progress.deadline = Instant::now();
            }
            match outcome.map_err(ReadError::into_message) {
                Ok(()) => {
                    progress.read.extend(partitions);
                    progress.deadline = Instant::now() + progress.timeout;
                }
                Err(error) if !result.can_retry() => return Err(error),
                Err(error) => {
                    progress.failed_hosts.insert(host);
                    message = Some(error);
                }
            }
        }
        message.map_or(Ok(()), Err)
    }

    /// Returns the partitions for the query's keys, or `None` if all partitions must be read.
    async fn partitions_of_keys(
        &self,
        streams: &KafkaStreams,
        locations: &[KeyQueryMetadata],
    ) -> Result<Option<BTreeSet<i32>>, String> {
        let Some(keys) = &self.query.keys else { return Ok(None) };
        let mut partitions = BTreeSet::new();
        for key in keys {
            if let Some(partition) = self.query.materialization.partition(key) {
                if !locations.iter().any(|location| location.partition == partition) {
                    return Err(NO_HOST.to_owned());
                }
                partitions.insert(partition);
                continue;
            }
            let key = Value::new(RowValue::from(key.clone()));
            let store = &self.query.materialization.store;
            match streams.query_metadata_for_input_key(store, &key).await {
                Ok(Some(location)) => drop(partitions.insert(location.partition)),
                Ok(None) => return Err(NO_HOST.to_owned()),
                // The topic's keys contain more than the query specifies, such as a window.
                Err(_) => return Ok(None),
            }
        }
        Ok(Some(partitions))
    }

    /// Searches the remaining partitions for missing keys. If the table is not repartitioned, a
    /// producer with a different partitioner may have written the keys there. An unreachable server
    /// is skipped with a warning.
    async fn read_mispartitioned_keys(
        &self,
        progress: &mut ReadProgress,
        result: &mut ResultSender,
    ) -> Result<(), String> {
        let mut locations = self.partition_locations(&*self.streams()?)?;
        let topics = &self.running.query.source_topics;
        locations.retain(|location| {
            topics.contains(&location.topic) && !progress.read.contains(&location.partition)
        });
        let mut hosts = BTreeMap::<String, BTreeSet<i32>>::new();
        for location in locations {
            let host = authority(&location.active_host.host, location.active_host.port);
            hosts.entry(host).or_default().insert(location.partition);
        }
        for (host, partitions) in hosts {
            let outcome = if is_alive(&self.server, &host) {
                self.read_remote(&host, &partitions, MISPARTITIONED_KEY_TIMEOUT, result).await
            } else {
                Err(ReadError::Unreachable(format!("{host} sends no heartbeats")))
            };
            match outcome {
                Ok(()) => {}
                Err(ReadError::Unreachable(cause)) => {
                    result.warnings.add(Warning::for_skipped_server(cause));
                }
                Err(error) => return Err(error.into_message()),
            }
            progress.read.extend(partitions);
        }
        Ok(())
    }

    async fn read_remote(
        &self,
        host: &str,
        partitions: &BTreeSet<i32>,
        timeout: Duration,
        result: &mut ResultSender,
    ) -> Result<(), ReadError> {
        if self.is_local(host) {
            return Ok(self.read_local(Some(partitions), result).await?);
        }
        let partitions: Vec<_> = partitions.iter().map(ToString::to_string).collect();
        let selection = (PARTITIONS, text(partitions.join(",")));
        let mut rows =
            ForwardedRows::read(&self.server, host, &self.text, &self.session, selection, timeout)
                .await?;
        result.start_read();
        let outcome = async {
            while result.needs_rows()
                && let Some(rows) = rows.next(&result.warnings).await?
            {
                result.add(rows).await;
            }
            Ok(())
        }
        .await;
        result.end_read(outcome.is_ok()).await;
        outcome
    }

    async fn read_local(
        &self,
        partitions: Option<&BTreeSet<i32>>,
        result: &mut ResultSender,
    ) -> Result<(), String> {
        let steps = self.running.query.monitor.steps.as_ref();
        let stored = match steps.map(Steps::last_rows) {
            Some(Some(rows)) => {
                // These rows can be later than the state for which the query has waited.
                let frontier = &rows.mark.frontier;
                self.session.writes.add_seen(offsets::from_frontier(frontier));
                if self.session.skips_forwarding {
                    drop(result.rows.send(vec![ResultItem::Frontier(frontier.clone())]).await);
                }
                StoreCursor::for_view(&rows, &self.query, partitions)
            }
            Some(None) if self.query.keys.is_none() => {
                return Err("it is being restored".to_owned());
            }
            _ => self.open_stores(partitions).await?,
        };
        result.start_read();
        let outcome = self.read_stores(stored, result).await;
        result.end_read(outcome.is_ok()).await;
        outcome
    }

    async fn open_stores(&self, partitions: Option<&BTreeSet<i32>>) -> Result<StoreCursor, String> {
        let streams = self.streams()?;
        while streams.catching_up_for().is_some_and(|time| time < CATCH_UP_TIMEOUT) {
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
        if self.allows_standby_reads() {
            self.check_lag(&streams, partitions).await?;
        }
        let query = Arc::clone(&self.query);
        let partitions = partitions.cloned();
        Ok(StoreCursor::new(streams, query, partitions, self.allows_standby_reads()))
    }

    async fn read_stores(
        &self,
        mut stored: StoreCursor,
        result: &mut ResultSender,
    ) -> Result<(), String> {
        let has_one_key = self.query.keys.as_ref().is_some_and(|keys| keys.len() == 1);
        if has_one_key && result.needs_rows() && !self.session.skips_forwarding {
            result.add(stored.collect().await?).await;
            return Ok(());
        }
        while result.needs_rows()
            && let Some((rest, rows)) = stored.next().await?
        {
            stored = rest;
            if self.session.skips_forwarding {
                // The forwarding server is waiting for confirmation that this server hosts the
                // partitions.
                result.begin();
            }
            result.add(rows).await;
        }
        Ok(())
    }

    /// Rejects replicas whose lag exceeds the configured limit.
    async fn check_lag(
        &self,
        streams: &KafkaStreams,
        partitions: Option<&BTreeSet<i32>>,
    ) -> Result<(), String> {
        let Ok(allowed) = self.setting("ksql.query.pull.max.allowed.offset.lag").parse::<i64>()
        else {
            return Ok(());
        };
        let lags = streams
            .all_local_store_partition_lags()
            .await
            .map_err(|error| error.message().to_owned())?;
        let owned_session = lags.get(&self.query.materialization.store).into_iter().flatten();
        let mut requested = owned_session.filter(|(partition, _)| {
            partitions.is_none_or(|requested| requested.contains(partition))
        });
        match requested.find(|(_, lag)| lag.offset_lag > allowed) {
            Some((partition, lag)) => Err(format!(
                "partition {partition} lags by {} records on this server, but the limit is \
                 {allowed}",
                lag.offset_lag
            )),
            None => Ok(()),
        }
    }
}
