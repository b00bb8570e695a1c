//! The initial snapshot: reads all tables as of one point in time, from which streaming then
//! starts.

use std::pin::pin;
use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connect_warnings as warnings;
use ottla_connectors_cdc::attempts::now_ns;
use ottla_connectors_cdc::envelope::{Boundary, Operation, snapshot_marker};
use ottla_connectors_cdc::removals::Scope;
use tokio::time::{Instant, sleep, timeout};

use super::catalog::{self, Slot, identifier, literal};
use super::checks::Stage;
use super::config::SnapshotMode;
use super::events::Source;
use super::facts::TableFacts;
use super::pgoutput::{Cell, Lsn};
use super::position::{Position, Snapshot};
use super::preparation::check_slot_owner;
use super::publication::ListedTable;
use super::reader::Reader;
use super::rows::Table;
use super::{definition, facts, survey, timeline};
use crate::connection::{Connection, Purpose, Row};
use crate::error::{PgError, failed};

/// Timeout for each attempt to lock the tables. It is shorter than `deadlock_timeout`, after which
/// the server may abort a transaction.
const LOCK_ATTEMPT_MS: u64 = 400;
/// Delay between attempts.
const LOCK_RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// How long a snapshot may wait for its slot or for the worker without a warning.
const WARNING_DELAY: Duration = Duration::from_secs(10);
/// Maximum number of table names in one batch of removals.
const LISTED_TABLES_MAX: usize = 100_000;
/// SQLSTATE for a lock held by another transaction.
pub const LOCKED: &str = "55P03";
/// Disables the server's timeouts for the snapshot's transaction. Otherwise every attempt would
/// time out on the same table.
pub const NO_TIME_LIMITS: &str = "SELECT set_config(name, '0', true) FROM pg_settings \
    WHERE name IN ('statement_timeout', 'idle_in_transaction_session_timeout', 'transaction_timeout')";

/// A row that is held back because its snapshot marker depends on the next row.
struct PendingRow {
    table: usize,
    row: Row,
    is_first: bool,
}

impl Reader {
    /// Reads all tables, creating the replication slot if it does not exist.
    pub(super) async fn snapshot(&mut self, queries: &mut Connection) -> Result<(), ConnectError> {
        let action = "cannot begin a consistent snapshot";
        let mode = self.config.snapshot_mode;
        // A standby cannot assign a transaction ID.
        let transaction = "SELECT txid_current() % 4294967296 WHERE NOT pg_is_in_recovery()";
        let transaction = catalog::value(queries, transaction).await;
        let mut position = Position {
            transaction: transaction.map_err(failed(action))?.parse().unwrap_or(0),
            commit_us: now_ns() / 1000,
            snapshot: Some(Snapshot::Running),
            slot: Some(self.config.slot.clone()),
            timeline: timeline::current(queries).await?,
            ..Position::default()
        };
        // The topics may have rows from an earlier attempt or from before a gap. Those of a new
        // connector are somebody else's.
        let mut replaces = self.position.is_some();
        let mut begin = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY".to_owned();
        if mode == SnapshotMode::InitialOnly {
            let lsn = "SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() \
                       ELSE pg_current_wal_lsn() END";
            let lsn = catalog::value(queries, lsn).await;
            position.lsn = Lsn::parse(&lsn.map_err(failed(action))?).unwrap_or_default();
            queries.query(&begin).await.map_err(failed(action))?;
        } else {
            let known = self.check_slot(queries).await?;
            let has_slot = known.is_some();
            // A worker can be killed before it has committed its first offset.
            replaces |= has_slot || self.abandoned.is_some();
            if has_slot && mode == SnapshotMode::NoData {
                // Streaming starts at the slot's own position.
                self.position =
                    Some(Position { snapshot: Some(Snapshot::Done), slot: None, ..position });
                return Ok(());
            }
            let mut replication = Connection::open(&self.config.server, Purpose::Replication)
                .await
                .map_err(failed("cannot connect for replication"))?;
            // An existing slot cannot export a snapshot, so create a temporary slot for that.
            let (slot, kind) = if has_slot {
                (format!("ottla_copy_{:x}", now_ns()), " TEMPORARY")
            } else {
                (self.config.slot.clone(), "")
            };
            let needs_failover = self.config.slot_fails_over
                && !has_slot
                && catalog::version(queries).await.map_err(failed(action))? >= 170_000;
            let options =
                if needs_failover { "(SNAPSHOT 'export', FAILOVER)" } else { "EXPORT_SNAPSHOT" };
            let create = format!(
                "CREATE_REPLICATION_SLOT {}{kind} LOGICAL pgoutput {options}",
                identifier(&slot)
            );
            let context = format!("cannot create replication slot {slot}");
            let warning = "the replication slot is not ready, because the server waits for open \
                transactions to end; hint: for a standby of an idle primary, run SELECT \
                pg_log_standby_snapshot() on the primary";
            let created = explain_delay(warning, replication.query(&create)).await;
            let created = created.map_err(failed(&context))?;
            let column = |index: usize| {
                let row = created.first();
                row.and_then(|row| row.get(index).cloned().flatten()).unwrap_or_default()
            };
            position.lsn = Lsn::parse(&column(1)).unwrap_or_default();
            // The snapshot does not cover rows that were emitted earlier and have since been
            // deleted. Those deletes must still be streamed.
            if let (Some(slot), Some(before)) = (known, &self.position) {
                replaces &= before.snapshot == Some(Snapshot::Running);
                let from = slot.confirmed.max(before.start());
                if from < position.lsn {
                    position.snapshot_lsn = Some(position.lsn);
                    position.lsn = from;
                }
            }
            begin.push_str("; SET TRANSACTION SNAPSHOT ");
            begin.push_str(&literal(&column(2)));
            queries.query(&begin).await.map_err(failed(action))?;
            // The transaction has imported the snapshot. Closing the connection drops a temporary
            // slot.
            replication.close().await;
        }
        if mode != SnapshotMode::NoData {
            queries.query(NO_TIME_LIMITS).await.map_err(failed(action))?;
            // Tables created while the slot waited for its consistent point have rows that the
            // stream will not deliver.
            let all = catalog::relations(queries, &survey::TABLES).await.map_err(failed(action))?;
            self.tables = survey::captured(&all, self.via_partition_root, &self.config)?;
            self.tracking
                .lineage
                .refresh(queries, "true", &self.config)
                .await
                .map_err(failed(action))?;
            self.tables.retain(|table| {
                self.config.snapshots(&table.full_name())
                    && !self.tracking.lineage.hides(&table.owned_names(), &self.config)
            });
            let names: Vec<_> = self.tables.iter().map(ListedTable::full_name).collect();
            self.config.cdc.check_selects(&names);
            self.lock(queries).await?;
            self.track_snapshot(queries).await.map_err(failed(action))?;
            let at = position.snapshot_lsn.unwrap_or(position.lsn);
            tracing::info!(connector = self.config.cdc.name, %at, "initial snapshot: copy of all tables begins");
            self.position = Some(position.clone());
            let replaces = replaces && self.config.cdc.derives_deletes;
            let copied = self.snapshot_tables(queries, &position, replaces).await;
            self.snapshot_failures.check(copied)?;
        }
        queries.query("COMMIT").await.map_err(failed(action))?;
        self.position = Some(Position { snapshot: Some(Snapshot::Done), ..position });
        self.end_snapshot().await;
        tracing::info!(connector = self.config.cdc.name, "initial snapshot completed");
        Ok(())
    }

    /// Locks the tables against DDL until the snapshot ends. All locks are released between
    /// attempts, because the server could otherwise abort another transaction to resolve a
    /// deadlock.
    async fn lock(&self, queries: &mut Connection) -> Result<(), ConnectError> {
        if self.tables.is_empty() {
            return Ok(());
        }
        let action = "cannot lock the tables";
        // Unlike `LOCK TABLE`, a query needs no privilege on the whole table.
        let locks =
            self.tables.iter().map(|table| format!("SELECT FROM {} LIMIT 0", table.rows_sql()));
        let sql = format!(
            "SAVEPOINT locks; SET LOCAL lock_timeout = '{LOCK_ATTEMPT_MS} ms'; \
             {}; SET LOCAL lock_timeout = 0",
            locks.collect::<Vec<_>>().join("; ")
        );
        let started_at = Instant::now();
        while let Err(error) = queries.query(&sql).await {
            if error.code() != LOCKED || started_at.elapsed() > self.config.cdc.lock_timeout {
                return Err(failed(action)(error));
            }
            queries.query("ROLLBACK TO locks").await.map_err(failed(action))?;
            sleep(LOCK_RETRY_BACKOFF).await;
        }
        // A table that was rewritten after the snapshot was taken appears empty in it.
        let rewritten = "SELECT string_agg(oid::regclass::text, ', ') FROM pg_class \
                         WHERE relkind = 'r' AND relfilenode <> 0 AND relfilenode <> pg_relation_filenode(oid) \
                         AND oid IN (SELECT relation FROM pg_locks WHERE pid = pg_backend_pid())";
        let rewritten = catalog::value(queries, rewritten).await.map_err(failed(action))?;
        if !rewritten.is_empty() {
            let message =
                format!("tables were rewritten while the snapshot was starting: {rewritten}");
            return Err(ConnectError::retriable(message));
        }
        let replaced = self.replaced_tables(queries).await.map_err(failed(action))?;
        if !replaced.is_empty() {
            let message = format!(
                "other tables were renamed to these names while the snapshot began: {replaced}"
            );
            return Err(ConnectError::retriable(message));
        }
        Ok(())
    }

    /// Lists the names that now refer to a different table than they did in the snapshot, such as
    /// after the cutover of an online schema change. Reading them would return the other table's
    /// rows as of the snapshot.
    async fn replaced_tables(&self, queries: &mut Connection) -> Result<String, PgError> {
        let names = self
            .tables
            .iter()
            .map(|table| format!("({}, {})", literal(&table.schema), literal(&table.name)));
        // `pg_class` is read as of the snapshot, whereas `to_regclass` uses the current catalog.
        let sql = format!(
            "SELECT string_agg(n.nspname || '.' || c.relname, ', ') FROM (VALUES {}) AS listed (schema_name, table_name) \
             JOIN pg_namespace n ON n.nspname = schema_name::name \
             JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = table_name::name \
             WHERE c.oid <> to_regclass(format('%I.%I', schema_name, table_name))",
            names.collect::<Vec<_>>().join(", ")
        );
        catalog::value(queries, &sql).await
    }

    /// Returns the slot if it exists and is usable. Drops a slot whose WAL has been lost.
    async fn check_slot(&self, queries: &mut Connection) -> Result<Option<Slot>, ConnectError> {
        let name = &self.config.slot;
        let slot = catalog::slot(queries, name).await.map_err(failed("cannot read the slot"))?;
        let Some(slot) = slot else { return Ok(None) };
        check_slot_owner(&slot, &self.config)?;
        if slot.is_lost {
            let sql = format!("SELECT pg_drop_replication_slot({})", literal(name));
            queries.query(&sql).await.map_err(failed("cannot remove the lost slot"))?;
            return Ok(None);
        }
        Ok(Some(slot))
    }

    /// Emits all rows. With `replaces`, the rows that only the topics have are then deleted.
    async fn snapshot_tables(
        &mut self,
        queries: &mut Connection,
        position: &Position,
        replaces: bool,
    ) -> Result<(), ConnectError> {
        let action = "cannot read the definitions of the tables";
        let listed = self.tables.clone();
        let facts = facts::tables(queries, &self.config.publication, &listed)
            .await
            .map_err(failed(action))?;
        self.types = catalog::types(queries).await.map_err(failed(action))?;
        let mut tables = Vec::new();
        for mut facts in facts {
            let definition = &facts.definition;
            facts.aliases = self.tracking.lineage.aliases_of(&definition.schema, &definition.name);
            tables.push((self.events_of(&facts, Stage::Snapshot)?, facts));
        }
        if replaces {
            self.add_snapshot_removals(&tables, Scope::Mark, position).await;
        }
        let mut waiting: Option<PendingRow> = None;
        for (table, listed) in listed.iter().enumerate() {
            let (events, facts) = &tables[table];
            let full = listed.full_name();
            let action = format!("cannot read table {full}");
            let read_error = || failed(&action);
            let columns: Vec<String> = facts
                .definition
                .columns
                .iter()
                .map(|column| selection(&column.name, events.has_column(&column.name)))
                .collect();
            if columns.is_empty() {
                continue;
            }
            let rows = match self.config.cdc.selects.get(&full) {
                Some(select) => format!("({select}) AS rows"),
                None => listed.rows_sql(),
            };
            let declare = format!(
                "DECLARE ottla_copy NO SCROLL CURSOR FOR SELECT {} FROM {rows}",
                columns.join(", ")
            );
            queries.query(&declare).await.map_err(read_error())?;
            let fetch = format!("FETCH {} FROM ottla_copy", self.config.fetch_rows);
            let mut is_first = true;
            loop {
                let rows = queries.query(&fetch).await.map_err(read_error())?;
                if rows.is_empty() {
                    break;
                }
                for row in rows {
                    let next = PendingRow { table, row, is_first };
                    is_first = false;
                    if let Some(ready) = waiting.replace(next) {
                        let is_last = ready.table != table;
                        self.add_row(&mut tables, ready, is_last, false, position)?;
                    }
                    if self.is_full() {
                        let warning = "the snapshot is paused or delayed, and its locks block ALTER \
                            TABLE and the queries behind it; hint: resume or stop the connector";
                        explain_delay(warning, self.send_batch()).await;
                    }
                }
            }
            queries.query("CLOSE ottla_copy").await.map_err(read_error())?;
        }
        if let Some(last) = waiting {
            // The snapshot is not complete until its deletes are.
            let snapshot = Some(if replaces { Snapshot::Running } else { Snapshot::Done });
            self.add_row(
                &mut tables,
                last,
                true,
                true,
                &Position { snapshot, ..position.clone() },
            )?;
        }
        if replaces {
            self.add_snapshot_removals(&tables, Scope::Unrefreshed, position).await;
        }
        Ok(())
    }

    /// Adds a request for each table that has a key and is read in full.
    async fn add_snapshot_removals(
        &mut self,
        tables: &[(Table, TableFacts)],
        scope: Scope,
        position: &Position,
    ) {
        let lsn = position.snapshot_lsn.unwrap_or(position.lsn);
        for (table, _) in tables {
            let name = format!("{}.{}", table.events.schema, table.events.name);
            if table.events.key_columns().is_empty() || self.config.cdc.selects.contains_key(&name)
            {
                continue;
            }
            let records =
                self.removal(table, scope, &self.source_between_transactions(lsn, "false"));
            self.add(records, position.clone());
            // Each request lists all tables.
            if self.batch.len() * tables.len() > LISTED_TABLES_MAX {
                self.send_batch().await;
            }
        }
    }

    fn add_row(
        &mut self,
        tables: &mut [(Table, TableFacts)],
        waiting: PendingRow,
        is_last_of_table: bool,
        is_last: bool,
        position: &Position,
    ) -> Result<(), ConnectError> {
        let first = Boundary {
            in_table: waiting.is_first,
            in_snapshot: waiting.is_first && waiting.table == 0,
        };
        let last = Boundary { in_table: is_last_of_table, in_snapshot: is_last };
        let marker = snapshot_marker(first, last);
        let (table, facts) = &mut tables[waiting.table];
        let cells: Vec<Cell> =
            waiting.row.into_iter().map(|text| text.map_or(Cell::Null, Cell::Text)).collect();
        // A custom statement can return null for a required column.
        if definition::allow_nulls(&mut facts.definition, &cells) {
            *table = self.events_of(facts, Stage::Snapshot)?;
        }
        let source = Source {
            server: self.config.cdc.name.clone(),
            database: self.config.server.database.clone(),
            commit_us: position.commit_us,
            transaction: position.transaction,
            lsn: position.snapshot_lsn.unwrap_or(position.lsn),
            last_commit: None,
            snapshot: marker,
        };
        let records = table.records(Operation::Read, None, Some(&cells), &source, now_ns())?;
        self.add(records, position.clone());
        Ok(())
    }
}

/// Waits for `work`, with a warning while it takes long.
async fn explain_delay<T>(warning: &str, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    if let Ok(done) = timeout(WARNING_DELAY, &mut work).await {
        return done;
    }
    warnings::warn(warning, warning);
    let done = work.await;
    warnings::resolve(warning);
    done
}

/// Returns the expression for a column's cell. A column that is not needed is not read, so the user
/// needs no privilege on it.
pub fn selection(column: &str, is_needed: bool) -> String {
    if is_needed { identifier(column) } else { "NULL".to_owned() }
}
