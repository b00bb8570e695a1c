//! Polls the database for new rows and converts them to records.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_connect_api::json::Json;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{ConnectError, SourceOffsets, SourceRecord};
use ottla_connect_warnings::{resolve, retrying};
use ottla_connectors_cdc::attempts::now_ns;
use ottla_connectors_common::time::SECOND_US;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::blocks::{index_of, span_of};
use super::conditions::Conditions;
use super::config::{SourceConfig, StartPosition};
use super::dialect::{Clock, Row, SourceDialect};
use super::inspection;
use super::late_rows::{Findings, Scanner};
use super::position::{EXACT_TYPES, Offset, Position, Span};
use super::rows::{QUERY, Rows, name_of};
use super::window::{ROWS_MAX, RowId, Search, Window};

/// Backoff after a failed poll.
const RETRY_BACKOFF: Duration = Duration::from_secs(2);
/// Subject of the warning about a failed poll.
const POLL: &str = "database poll";
/// Minimum pause after a search for late rows, as a multiple of its duration. It limits the load
/// on the database.
const SEARCH_PAUSE: u32 = 10;

/// The result of a task's poll.
pub struct Batch {
    pub records: Vec<SourceRecord>,
    /// A partition and an offset that no record carries.
    pub passed: Option<(Json, Json)>,
}

/// The progress of a table.
struct Progress {
    window: Window,
    next_search: Instant,
}

/// Polls all of a connector's tables.
pub struct Reader {
    config: SourceConfig,
    /// The committed offsets at task startup, keyed by schema-qualified table name.
    offsets: BTreeMap<String, Offset>,
    /// The tables that have been read since then.
    tables: BTreeMap<String, Progress>,
    conditions: Conditions,
    out: mpsc::Sender<Result<Batch, ConnectError>>,
}

impl Reader {
    /// Creates a reader that resumes after the committed offsets.
    pub fn new(
        mut config: SourceConfig,
        offsets: &dyn SourceOffsets,
        out: mpsc::Sender<Result<Batch, ConnectError>>,
    ) -> Reader {
        let all = offsets.all();
        config.keeps_rounded_types =
            !all.is_empty() && all.iter().all(|(_, offset)| offset.get(EXACT_TYPES).is_none());
        let known = all.into_iter().filter_map(|(partition, offset)| {
            let name = partition.get("table").or_else(|| partition.get(QUERY))?;
            Some((name.as_str()?.to_owned(), Offset::from_json(&offset)))
        });
        Reader {
            config,
            offsets: known.collect(),
            tables: BTreeMap::new(),
            conditions: Conditions::default(),
            out,
        }
    }

    /// Polls until a non-retriable error occurs.
    pub async fn run<D: SourceDialect>(mut self, server: D::Server) {
        loop {
            let delay = match self.read::<D>(&server).await {
                Ok(()) => {
                    resolve(POLL);
                    self.config.interval
                }
                Err(error) if error.is_retriable() => {
                    retrying(POLL, format_args!("{error}, will retry"));
                    RETRY_BACKOFF
                }
                Err(error) => {
                    // The task may already have stopped.
                    let _ = self.out.send(Err(error)).await;
                    return;
                }
            };
            sleep(delay).await;
        }
    }

    /// Reads the new rows from every table.
    async fn read<D: SourceDialect>(&mut self, server: &D::Server) -> Result<(), ConnectError> {
        let mut connection = D::open(server).await?;
        for selected in
            inspection::select(&mut connection, &self.config, &mut self.conditions).await?
        {
            let is_first = !self.tables.contains_key(&name_of(&selected.origin));
            let conditions = &mut self.conditions;
            let rows =
                inspection::inspect(&mut connection, &self.config, conditions, &selected, is_first);
            if let Some(rows) = rows.await? {
                self.read_table(&mut connection, &rows).await?;
            }
        }
        self.conditions.end_poll();
        connection.close().await;
        Ok(())
    }

    /// Returns the state in which the task finds a table.
    fn first_offset<Form>(&self, rows: &Rows<Form>, clock: Clock) -> Offset {
        let zone = &self.config.zone;
        let convert = |position| rows.mode.position_of(position, zone);
        let position = match (self.offsets.get(&rows.name), self.config.start_position) {
            (Some(offset), _) => return offset.map(convert),
            (None, StartPosition::Offset(position)) => convert(position),
            (None, StartPosition::TaskStart { at_us, incrementing }) => {
                let age_us = now_ns() / 1000 - at_us;
                let start_us = rows.mode.earliest_time_us(clock, zone, age_us);
                let used = convert(Position { timestamp_us: Some(at_us), incrementing });
                Position { timestamp_us: used.timestamp_us.and(Some(start_us)), ..used }
            }
        };
        Offset { position, unsettled: None }
    }

    /// Warns if local times are assumed to follow the server's clock, but are published as if they
    /// were in UTC.
    fn warn_of_zone(&mut self, table: &str, clock: Clock) {
        let offset_minutes = (clock.local_us - clock.instant_us) / (60 * SECOND_US);
        if offset_minutes != 0 && self.config.zone.is_utc() {
            self.conditions.warn(format!(
                "the database session is not in UTC, but db.timezone is, and the timestamp column \
                 of {table} has no time zone; hint: set db.timezone to the zone of the column, or \
                 if that is UTC, set the session's zone to UTC in connection.url"
            ));
        }
    }

    async fn read_table<D: SourceDialect>(
        &mut self,
        connection: &mut D,
        rows: &Rows<D::Form>,
    ) -> Result<(), ConnectError> {
        let clock = connection.clock().await.map_err(|error| rows.read_error(error))?;
        if rows.mode.is_local() {
            self.warn_of_zone(&rows.name, clock);
        }
        if !self.tables.contains_key(&rows.name) {
            let offset = self.first_offset(rows, clock);
            let window = Scanner { connection, rows }.restore(offset).await?;
            self.tables.insert(rows.name.clone(), Progress { window, next_search: Instant::now() });
        }
        let Progress { window, next_search } =
            self.tables.get_mut(&rows.name).expect("it was inserted above");
        let mut poll = Poll { connection, rows, window, config: &self.config, out: &self.out };
        let started_at = Instant::now();
        let is_bulk = rows.mode.selected().next().is_none();
        if !is_bulk && started_at >= *next_search {
            let before = poll.window.offset();
            let mut scanner = Scanner { connection: &mut *poll.connection, rows };
            let findings = scanner.search(poll.window).await?;
            *next_search = Instant::now() + SEARCH_PAUSE * started_at.elapsed();
            poll.send_late_rows(findings).await?;
            if poll.window.offset() != before {
                let passed = Some((rows.partition.clone(), poll.offset()));
                poll.send(Batch { records: Vec::new(), passed }).await;
            }
        }
        poll.send_new_rows(clock).await
    }
}

/// One poll of a table. The window advances with each record, so reading resumes after that record
/// if the connection is lost.
struct Poll<'a, D: SourceDialect> {
    connection: &'a mut D,
    rows: &'a Rows<D::Form>,
    window: &'a mut Window,
    config: &'a SourceConfig,
    out: &'a mpsc::Sender<Result<Batch, ConnectError>>,
}

impl<D: SourceDialect> Poll<'_, D> {
    async fn send_late_rows(&mut self, findings: Findings) -> Result<(), ConnectError> {
        let Findings { blocks, late, settled } = findings;
        if let Some(span) = span_of(&blocks) {
            self.send_span(span, |_, row| index_of(&blocks, row.position).is_some()).await?;
            self.window.blocks.resent(&blocks);
        }
        if let Some(span) = late {
            let mut search = Search::new(span);
            let is_late = |window: &mut Window, row| {
                let is_late = search.is_late(window, row);
                if is_late {
                    window.remember(row);
                }
                is_late
            };
            self.send_span(span, is_late).await?;
        }
        self.window.settle(settled);
        Ok(())
    }

    /// Sends the rows of a span that `select` accepts.
    async fn send_span(
        &mut self,
        span: Span,
        mut select: impl FnMut(&mut Window, RowId) -> bool + Send,
    ) -> Result<(), ConnectError> {
        let rows = self.rows;
        let read_error = |error: D::Error| rows.read_error(error);
        self.connection.select(&rows.select_span::<D>(span, true)).await.map_err(read_error)?;
        loop {
            let fetched = self.fetch().await?;
            if fetched.is_empty() {
                return self.connection.run("COMMIT").await.map_err(read_error);
            }
            let mut records = Vec::new();
            for row in fetched {
                let id = rows.id::<D>(&row)?;
                if span.contains(id.position) && select(self.window, id) {
                    records.extend(rows.record::<D>(&row)?.map(|record| self.with_offset(record)));
                }
            }
            self.send(Batch { records, passed: None }).await;
        }
    }

    async fn send_new_rows(&mut self, clock: Clock) -> Result<(), ConnectError> {
        let rows = self.rows;
        let read_error = |error: D::Error| rows.read_error(error);
        let Some(sql) = self.new_rows_query(clock).await? else { return Ok(()) };
        self.connection.select(&sql).await.map_err(read_error)?;
        // A row's position can be used as an offset only if no other row with that position follows,
        // so each record is held until the next row is read. A skipped row has no record.
        let mut waiting: Option<(Option<ConnectRecord>, Position)> = None;
        let mut tied: Vec<RowId> = Vec::new();
        let mut omitted = 0;
        loop {
            let fetched = self.fetch().await?;
            let is_end = fetched.is_empty();
            let mut records = Vec::with_capacity(fetched.len() + 1);
            for row in fetched {
                let id = rows.id::<D>(&row)?;
                let next = (rows.record::<D>(&row)?, id.position);
                if let Some((record, position)) = waiting.replace(next) {
                    if id.position > position {
                        self.window.advance(position, &mut tied, std::mem::take(&mut omitted));
                    }
                    records.extend(record.map(|record| self.with_offset(record)));
                }
                if tied.len() < ROWS_MAX {
                    tied.push(id);
                } else {
                    omitted += 1;
                }
            }
            if is_end && let Some((record, last)) = waiting.take() {
                self.window.advance(last, &mut tied, omitted);
                records.extend(record.map(|record| self.with_offset(record)));
            }
            self.send(Batch { records, passed: None }).await;
            if is_end {
                return self.connection.run("COMMIT").await.map_err(read_error);
            }
        }
    }

    /// Builds the query for the rows after the window, or returns `None` if there are none.
    async fn new_rows_query(&mut self, clock: Clock) -> Result<Option<String>, ConnectError> {
        let rows = self.rows;
        let SourceConfig { suffix, zone, delay_ms, batch_rows, .. } = self.config;
        let head = self.window.head();
        let limit_us = rows.mode.earliest_time_us(clock, zone, delay_ms.saturating_mul(1000));
        if !rows.mode.is_split_by(suffix) {
            return Ok(Some(rows.select::<D>(head, limit_us, suffix)));
        }
        // The next query begins after the last row's time, so this one must return all rows with
        // that time. The suffix therefore determines only this query's end time.
        let positions = rows.select_positions::<D>(head, limit_us, suffix);
        let last_us = last_time_us(self.connection, rows, &positions, *batch_rows).await?;
        Ok(last_us.map(|us| rows.select::<D>(head, rows.mode.limit_after_us(us).min(limit_us), "")))
    }

    async fn fetch(&mut self) -> Result<Vec<Row>, ConnectError> {
        let fetched = self.connection.fetch(self.config.batch_rows).await;
        let fetched = fetched.map_err(|error| self.rows.read_error(error))?;
        if !self.config.accepts_milliseconds {
            self.rows.report_dropped_microseconds(&fetched);
        }
        Ok(fetched)
    }

    fn offset(&self) -> Json {
        let convert = |position| self.rows.mode.offset_of(position, &self.config.zone);
        self.window.offset().map(convert).to_json(!self.config.keeps_rounded_types)
    }

    fn with_offset(&self, record: ConnectRecord) -> SourceRecord {
        SourceRecord { record, partition: self.rows.partition.clone(), offset: self.offset() }
    }

    async fn send(&mut self, batch: Batch) {
        let is_empty = batch.records.is_empty() && batch.passed.is_none();
        if !is_empty && self.out.send(Ok(batch)).await.is_err() {
            // The task has stopped, and is about to abort the reader.
            std::future::pending::<()>().await;
        }
    }
}

/// Runs a query for positions, and returns the time of its last row, or `None` if it has no rows.
async fn last_time_us<D: SourceDialect>(
    connection: &mut D,
    rows: &Rows<D::Form>,
    sql: &str,
    batch_rows: usize,
) -> Result<Option<i64>, ConnectError> {
    let read_error = |error: D::Error| rows.read_error(error);
    connection.select(sql).await.map_err(read_error)?;
    let mut last_us = None;
    loop {
        let fetched = connection.fetch(batch_rows).await.map_err(read_error)?;
        let Some(row) = fetched.last() else { break };
        last_us = rows.position::<D>(row)?.timestamp_us;
    }
    connection.run("COMMIT").await.map_err(read_error)?;
    Ok(last_us)
}
