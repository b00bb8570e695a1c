//! Polls the database for new rows and converts them to records.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{ConnectError, SourceOffsets, SourceRecord};
use ottla_connect_warnings::{resolve, retrying};
use ottla_connectors_cdc::attempts::now_ns;
use ottla_connectors_common::time::SECOND_US;
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::conditions::Conditions;
use super::config::{SourceConfig, StartPosition};
use super::dialect::{Clock, SourceDialect};
use super::inspection;
use super::position::Position;
use super::rows::{QUERY, Rows, name_of};
use crate::DatabaseError as _;

/// Backoff after a failed poll.
const RETRY_BACKOFF: Duration = Duration::from_secs(2);
/// Subject of the warning about a failed poll.
const POLL: &str = "database poll";

/// A batch of records, or the error that fails the task.
pub type Batch = Result<Vec<SourceRecord>, ConnectError>;

/// Polls all of a connector's tables.
pub struct Reader {
    config: SourceConfig,
    /// The committed offsets at task startup, keyed by schema-qualified table name.
    offsets: BTreeMap<String, Position>,
    /// The position of each table that has been read since then.
    positions: BTreeMap<String, Position>,
    conditions: Conditions,
    out: mpsc::Sender<Batch>,
}

impl Reader {
    /// Creates a reader that resumes after the committed offsets.
    pub fn new(
        config: SourceConfig,
        offsets: &dyn SourceOffsets,
        out: mpsc::Sender<Batch>,
    ) -> Reader {
        let known = offsets.all().into_iter().filter_map(|(partition, offset)| {
            let name = partition.get("table").or_else(|| partition.get(QUERY))?;
            Some((name.as_str()?.to_owned(), Position::from_json(&offset)))
        });
        Reader {
            config,
            offsets: known.collect(),
            positions: BTreeMap::new(),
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
            let is_first = !self.positions.contains_key(&name_of(&selected.origin));
            let conditions = &mut self.conditions;
            let rows =
                inspection::inspect(&mut connection, &self.config, conditions, &selected, is_first);
            if let Some(rows) = rows.await? {
                self.read_rows(&mut connection, &rows).await?;
            }
        }
        self.conditions.end_poll();
        connection.close().await;
        Ok(())
    }

    /// Returns the starting position for the next query on a table.
    fn position<Form>(&self, rows: &Rows<Form>, clock: Clock) -> Position {
        let zone = &self.config.zone;
        if let Some(position) = self.positions.get(&rows.name) {
            return *position;
        }
        match (self.offsets.get(&rows.name), &self.config.start_position) {
            (Some(offset), _) | (None, StartPosition::Offset(offset)) => {
                rows.mode.position_of(*offset, zone)
            }
            (None, &StartPosition::TaskStart { at_us, incrementing }) => {
                let age_us = now_ns() / 1000 - at_us;
                let timestamp_us = Some(rows.mode.earliest_time_us(clock, zone, age_us));
                Position { timestamp_us, incrementing }
            }
        }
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

    async fn read_rows<D: SourceDialect>(
        &mut self,
        connection: &mut D,
        rows: &Rows<D::Form>,
    ) -> Result<(), ConnectError> {
        let read_error =
            |error: D::Error| error.into_task_error(&format!("cannot read {}", rows.name));
        let zone = self.config.zone.clone();
        let source_record = |record, position: Position| SourceRecord {
            record,
            partition: rows.partition.clone(),
            offset: rows.mode.offset_of(position, &zone).to_json(),
        };
        let clock = connection.clock().await.map_err(read_error)?;
        if rows.mode.is_local() {
            self.warn_of_zone(&rows.name, clock);
        }
        let mut complete = self.position(rows, clock);
        let delay_us = self.config.delay_ms.saturating_mul(1000);
        let limit_us = rows.mode.earliest_time_us(clock, &zone, delay_us);
        let suffix = &self.config.suffix;
        let sql = if rows.mode.is_split_by(suffix) {
            // The next query begins after the last row's time, so this one must return all rows
            // with that time. The suffix therefore determines only this query's end time.
            let positions = rows.select_positions::<D>(complete, limit_us, suffix);
            let last_us =
                last_time_us(connection, rows, &positions, self.config.batch_rows).await?;
            let Some(last_us) = last_us else {
                self.positions.insert(rows.name.clone(), complete);
                return Ok(());
            };
            rows.select::<D>(complete, rows.mode.limit_after_us(last_us).min(limit_us), "")
        } else {
            rows.select::<D>(complete, limit_us, suffix)
        };
        connection.select(&sql).await.map_err(read_error)?;
        // A row's position can be used as an offset only if no other row with that position follows,
        // so each record is held until the next row is read. A skipped row has no record.
        let mut waiting: Option<(Option<ConnectRecord>, Position)> = None;
        loop {
            let fetched = connection.fetch(self.config.batch_rows).await.map_err(read_error)?;
            let is_end = fetched.is_empty();
            if !self.config.accepts_milliseconds {
                rows.report_dropped_microseconds(&fetched);
            }
            let mut batch = Vec::with_capacity(fetched.len() + 1);
            for row in fetched {
                let next = rows.position::<D>(&row)?;
                if let Some((record, position)) = waiting.replace((rows.record::<D>(&row)?, next)) {
                    if next > position {
                        complete = position;
                    }
                    batch.extend(record.map(|record| source_record(record, complete)));
                }
            }
            if is_end && let Some((record, last)) = waiting.take() {
                complete = last;
                batch.extend(record.map(|record| source_record(record, last)));
            }
            if !batch.is_empty() && self.out.send(Ok(batch)).await.is_err() {
                return std::future::pending().await;
            }
            // If the connection is lost from here on, reading resumes after these rows.
            self.positions.insert(rows.name.clone(), complete);
            if is_end {
                return connection.run("COMMIT").await.map_err(read_error);
            }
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
    let read_error = |error: D::Error| error.into_task_error(&format!("cannot read {}", rows.name));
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
