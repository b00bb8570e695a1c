//! Pull queries on tables, which read the state stores of running queries.
//!
//! Each partition is read on the server that hosts its active task, one server at a time. A key
//! lookup starts with only the keys' partitions. If a key is not found and the table is partitioned
//! like its source topic, the other partitions are searched too, because a producer may have used a
//! different partitioner.
//!
//! Rows are streamed to the client as they are found. A read that fails before returning a row is
//! retried, on the next standby replica if `ksql.query.pull.enable.standby.reads` is set. A read
//! that fails later ends the query with an error, because a retry would send duplicate rows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_http_client::authority;
use ottla_sql::datum::Row;
use ottla_sql::engine::{PullQuery, ResultRow};
use ottla_sql::parser::syntax::Query;
use ottla_sql::row::RowValue;
use ottla_streams::value::Value;
use ottla_streams::{KafkaStreams, KeyQueryMetadata, State};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::forward::{ForwardedRows, ReadError};
use super::problems::{Problems, Warning};
use super::table::{FoundRows, StoredRows};
use super::{Answer, Item, Rows};
use crate::error::{BAD_REQUEST, Refusal, SERVER_ERROR};
use crate::neighbours::is_alive;
use crate::persistent::Running;
use crate::server::Server;
use crate::statements::Session;

/// Maximum number of row batches queued for a client.
const WAITING_MAX: usize = 2;
/// How long to wait for an unavailable partition.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long after a query starts that reads wait for its table to catch up with the existing
/// records.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for a server if a standby replica is available.
const STANDBY_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for a server that may hold a key written with a different partitioner.
const STRAY_TIMEOUT: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(50);

pub(super) async fn run(
    server: &Arc<Server>,
    query: Query,
    text: &str,
    session: Session,
) -> Result<Answer, Refusal> {
    let known = server.known();
    let own = session.clone();
    let id = format!("query_{}", server.next_number());
    let problems = Problems::default();
    let reporter = problems.reporter(&id, known.engine.reporter.clone());
    let prepare = move || {
        let pull = if own.properties.is_empty() {
            known.engine.pull_query(&query, &reporter)
        } else {
            let mut engine = known.engine.clone();
            own.apply_to(&mut engine);
            engine.pull_query(&query, &reporter)
        };
        pull.map_err(|error| error.message)
    };
    let prepared = tokio::task::spawn_blocking(prepare)
        .await
        .map_err(|error| Refusal::new(SERVER_ERROR, format!("Error while reading: {error}")))?;
    let query = Arc::new(prepared.map_err(|message| Refusal::new(BAD_REQUEST, message))?);
    let Some(running) = server.query(&query.query) else {
        return Err(Refusal::new(BAD_REQUEST, format!("Query {} is not running", query.query)));
    };
    let (rows, receiver) = mpsc::channel(WAITING_MAX);
    let (begun, has_begun) = oneshot::channel();
    let result = ResultRows {
        rows,
        begun: Some(begun),
        left: query.limit.unwrap_or(usize::MAX),
        sent: 0,
        found_keys: BTreeSet::new(),
        problems,
    };
    let pull = Pull {
        server: Arc::clone(server),
        running,
        query: Arc::clone(&query),
        text: text.to_owned(),
        session,
    };
    tokio::spawn(pull.run(result));
    let outcome = has_begun.await.unwrap_or_else(|_| Err("The reader has failed".to_owned()));
    outcome.map_err(|problem| Refusal::new(SERVER_ERROR, problem))?;
    Ok(Answer { id, columns: query.columns.clone(), rows: Rows::Table(receiver) })
}

/// Sends result rows to the client.
struct ResultRows {
    rows: mpsc::Sender<Vec<Item>>,
    /// Signaled at the first row, at the end of an empty result, or on an earlier failure.
    begun: Option<oneshot::Sender<Result<(), String>>>,
    /// Number of rows until the `LIMIT` is reached.
    left: usize,
    sent: usize,
    /// Indexes of the query's keys for which rows were found.
    found_keys: BTreeSet<usize>,
    problems: Problems,
}

impl ResultRows {
    fn begin(&mut self) {
        self.begun.take().map(|begun| begun.send(Ok(())));
    }

    /// Sends rows to the client. If the client has disconnected, the whole query is canceled.
    async fn send(&mut self, found: FoundRows) {
        let FoundRows { mut rows, keys } = found;
        self.found_keys.extend(&keys);
        if rows.is_empty() {
            return;
        }
        rows.truncate(self.left);
        self.left -= rows.len();
        self.sent += rows.len();
        self.begin();
        let row = |columns: Row| Item::Row(ResultRow { columns, is_tombstone: false });
        let items = rows.into_iter().map(row).chain(keys.into_iter().map(Item::KeyFound));
        let _ = self.rows.send(items.collect()).await;
    }

    async fn end(mut self, outcome: Result<(), String>) {
        if let Some(warning) = self.problems.take_update() {
            // The channel has room if the client is still waiting for the first row.
            let _ = self.rows.send(vec![Item::Warning(warning)]).await;
        }
        match (self.begun.take(), outcome) {
            (Some(begun), outcome) => drop(begun.send(outcome)),
            (None, Err(problem)) => drop(self.rows.send(vec![Item::Error(problem)]).await),
            (None, Ok(())) => {}
        }
    }
}

/// Tracks which partitions have been read.
struct Progress {
    read: BTreeSet<i32>,
    /// Servers whose last request failed.
    silent: BTreeSet<String>,
    deadline: Instant,
    /// Whether a read failed after some of its rows were sent, so that it cannot be retried.
    is_torn: bool,
}

impl Progress {
    fn new() -> Self {
        let read = BTreeSet::new();
        let silent = BTreeSet::new();
        Self { read, silent, deadline: Instant::now() + RESTORE_TIMEOUT, is_torn: false }
    }

    /// Selects the server for a partition: the active host, or the next standby if the active host
    /// is unavailable.
    fn server_of(
        &mut self,
        place: &KeyQueryMetadata,
        takes_copies: bool,
        is_alive: impl Fn(&str) -> bool,
    ) -> String {
        let copies = place.standby_hosts.iter().filter(|_| takes_copies);
        let all: Vec<_> = std::iter::once(&place.active_host)
            .chain(copies)
            .map(|host| authority(&host.host, host.port))
            .collect();
        let is_silent = |host: &str| self.silent.contains(host) || !is_alive(host);
        let next = all.iter().find(|host| !is_silent(host)).cloned();
        next.unwrap_or_else(|| {
            self.silent.retain(|host| !all.contains(host));
            all[0].clone()
        })
    }
}

/// A running pull query.
struct Pull {
    server: Arc<Server>,
    running: Arc<Running>,
    query: Arc<PullQuery>,
    text: String,
    session: Session,
}

impl Pull {
    async fn run(self, mut result: ResultRows) {
        let client = result.rows.clone();
        let outcome = tokio::select! {
            outcome = self.read(&mut result) => outcome,
            () = client.closed() => return,
        };
        let name = &self.query.source.name;
        let outcome =
            outcome.map_err(|problem| format!("The table {name} cannot be read now: {problem}"));
        result.end(outcome).await;
    }

    async fn read(&self, result: &mut ResultRows) -> Result<(), String> {
        if result.left == 0 {
            return Ok(());
        }
        if self.session.skips_forwarding {
            // The forwarding server handles retries.
            return self.read_here(self.session.partitions.as_ref(), result).await;
        }
        let mut progress = Progress::new();
        while let Err(problem) = self.try_read(&mut progress, result).await {
            let is_final = progress.is_torn || self.running.is_unbuilt();
            if is_final || Instant::now() >= progress.deadline {
                return Err(problem);
            }
            tokio::time::sleep(PAUSE).await;
        }
        Ok(())
    }

    /// Makes one attempt to read all partitions that the query still needs.
    async fn try_read(
        &self,
        progress: &mut Progress,
        result: &mut ResultRows,
    ) -> Result<(), String> {
        self.read_missing(progress, result).await?;
        match &self.query.keys {
            Some(keys) if result.left > 0 && result.found_keys.len() < keys.len() => {
                self.read_strays(progress, result).await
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
            (Some(cause), _) if self.running.is_unbuilt() => {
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

    /// Returns the hosts of each partition. The list is empty if this server has no advertised
    /// address and therefore runs alone.
    fn places(&self, streams: &KafkaStreams) -> Result<Vec<KeyQueryMetadata>, String> {
        let places = streams.query_metadata_for_partitions(&self.query.materialization.store);
        places.map_err(|error| error.message().to_owned())
    }

    /// Returns a setting's value from the session, or else from the server.
    fn setting(&self, key: &str) -> String {
        let own = self.session.properties.get(key).cloned();
        own.unwrap_or_else(|| self.server.setting(key))
    }

    fn allows_standby_reads(&self) -> bool {
        self.setting("ksql.query.pull.enable.standby.reads").eq_ignore_ascii_case("true")
    }

    fn is_here(&self, host: &str) -> bool {
        host == self.server.config.setting("application.server")
    }

    /// Reads the remaining partitions, local partitions first.
    async fn read_missing(
        &self,
        progress: &mut Progress,
        result: &mut ResultRows,
    ) -> Result<(), String> {
        let streams = self.streams()?;
        let mut places = self.places(&streams)?;
        if places.is_empty() {
            let sent = result.sent;
            let outcome = self.read_here(None, result).await;
            progress.is_torn = result.sent > sent;
            return outcome;
        }
        if let Some(wanted) = self.partitions_of_keys(&streams).await? {
            places.retain(|place| wanted.contains(&place.partition));
        }
        places.retain(|place| !progress.read.contains(&place.partition));
        let takes_copies = self.allows_standby_reads();
        let has_copies = takes_copies && places.iter().any(|place| !place.standby_hosts.is_empty());
        let mut here = Vec::new();
        let mut there = BTreeMap::<String, BTreeSet<i32>>::new();
        for place in &places {
            let host = progress.server_of(place, takes_copies, |host| is_alive(&self.server, host));
            if self.is_here(&host) {
                here.push((host, BTreeSet::from([place.partition])));
            } else {
                there.entry(host).or_default().insert(place.partition);
            }
        }
        let mut problem = None;
        for (host, partitions) in here.into_iter().chain(there) {
            if result.left == 0 {
                return Ok(());
            }
            let sent = result.sent;
            let timeout = if has_copies {
                STANDBY_TIMEOUT
            } else {
                progress.deadline.saturating_duration_since(Instant::now())
            };
            let outcome = self.read_at(&host, &partitions, timeout, result).await;
            match outcome.map_err(ReadError::into_message) {
                Ok(()) => {
                    progress.read.extend(partitions);
                    progress.deadline = Instant::now() + RESTORE_TIMEOUT;
                }
                Err(error) if result.sent > sent => {
                    progress.is_torn = true;
                    return Err(error);
                }
                Err(error) => {
                    progress.silent.insert(host);
                    problem = Some(error);
                }
            }
        }
        problem.map_or(Ok(()), Err)
    }

    /// Returns the partitions of the query's keys, or `None` if all partitions must be read.
    async fn partitions_of_keys(
        &self,
        streams: &KafkaStreams,
    ) -> Result<Option<BTreeSet<i32>>, String> {
        let Some(keys) = &self.query.keys else { return Ok(None) };
        let mut partitions = BTreeSet::new();
        for key in keys {
            let key = Value::new(RowValue::from(key.clone()));
            let store = &self.query.materialization.store;
            match streams.query_metadata_for_input_key(store, &key).await {
                Ok(Some(place)) => drop(partitions.insert(place.partition)),
                Ok(None) => return Err("no server currently hosts the key's partition".to_owned()),
                // The topic's keys contain more than the query specifies, such as a window.
                Err(_) => return Ok(None),
            }
        }
        Ok(Some(partitions))
    }

    /// Searches the remaining partitions for missing keys. If the table is not repartitioned, a
    /// producer with a different partitioner may have written the keys there. An unreachable server
    /// is skipped with a warning.
    async fn read_strays(
        &self,
        progress: &mut Progress,
        result: &mut ResultRows,
    ) -> Result<(), String> {
        let mut places = self.places(&*self.streams()?)?;
        let topics = &self.running.query.source_topics;
        places.retain(|place| {
            topics.contains(&place.topic) && !progress.read.contains(&place.partition)
        });
        let mut hosts = BTreeMap::<String, BTreeSet<i32>>::new();
        for place in places {
            let host = authority(&place.active_host.host, place.active_host.port);
            hosts.entry(host).or_default().insert(place.partition);
        }
        for (host, partitions) in hosts {
            let sent = result.sent;
            let outcome = if is_alive(&self.server, &host) {
                self.read_at(&host, &partitions, STRAY_TIMEOUT, result).await
            } else {
                Err(ReadError::Unreachable(format!("{host} sends no heartbeats")))
            };
            match outcome {
                Ok(()) => {}
                Err(ReadError::Unreachable(cause)) => {
                    result.problems.add(Warning::of_skipped_server(cause));
                }
                Err(ReadError::Failed(error)) => {
                    progress.is_torn = result.sent > sent;
                    return Err(error);
                }
            }
            progress.read.extend(partitions);
        }
        Ok(())
    }

    async fn read_at(
        &self,
        host: &str,
        partitions: &BTreeSet<i32>,
        timeout: Duration,
        result: &mut ResultRows,
    ) -> Result<(), ReadError> {
        if self.is_here(host) {
            return Ok(self.read_here(Some(partitions), result).await?);
        }
        let mut rows = ForwardedRows::read(
            &self.server,
            host,
            &self.text[..],
            &self.session,
            partitions,
            timeout,
        )
        .await?;
        while result.left > 0
            && let Some(rows) = rows.next(&result.problems).await?
        {
            result.send(rows).await;
        }
        Ok(())
    }

    async fn read_here(
        &self,
        partitions: Option<&BTreeSet<i32>>,
        result: &mut ResultRows,
    ) -> Result<(), String> {
        let streams = self.streams()?;
        while streams.catching_up_for().is_some_and(|time| time < CATCH_UP_TIMEOUT) {
            tokio::time::sleep(PAUSE).await;
        }
        if self.allows_standby_reads() {
            self.check_lag(&streams, partitions).await?;
        }
        let query = Arc::clone(&self.query);
        let partitions = partitions.cloned();
        let mut stored = StoredRows::new(streams, query, partitions, self.allows_standby_reads());
        while result.left > 0
            && let Some((rest, rows)) = stored.next().await?
        {
            stored = rest;
            if self.session.skips_forwarding {
                // The forwarding server is waiting for confirmation that this server hosts the
                // partitions.
                result.begin();
            }
            result.send(rows).await;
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
        let own = lags.get(&self.query.materialization.store).into_iter().flatten();
        let mut asked =
            own.filter(|(partition, _)| partitions.is_none_or(|asked| asked.contains(partition)));
        match asked.find(|(_, lag)| lag.offset_lag > allowed) {
            Some((partition, lag)) => Err(format!(
                "partition {partition} lags by {} records on this server, but the limit is \
                 {allowed}",
                lag.offset_lag
            )),
            None => Ok(()),
        }
    }
}
