//! Makes the topics follow the changes for which PostgreSQL logs no rows: tables and partitions that
//! are added, dropped or replaced, and columns that are rewritten.
//!
//! The periodic check reads the catalogs, which are ahead of the stream. Its observation therefore
//! waits until the stream has reached the position at which it was made, so that no older change
//! follows the deletes and snapshot rows. The offsets carry the new inventory together with the
//! snapshots that it has caused, so a crash either repeats the comparison or resumes the snapshots.

use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::json::Json;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_warnings as warnings;
use ottla_connectors_cdc::attempts::now_ns;
use ottla_connectors_cdc::envelope::Operation;
use ottla_connectors_cdc::incremental::Refresh;
use ottla_connectors_cdc::removals::{self, Scope};

use super::catalog::{self, Labels, identifier, literal};
use super::commits::Commits;
use super::config::SourceConfig;
use super::events::{Source, TableDefinition};
use super::facts::TableFacts;
use super::inventory::{Change, Difference, Inventory, Reading};
use super::lineage::Lineage;
use super::pgoutput::Lsn;
use super::publication::Publication;
use super::reader::Reader;
use super::relations::{Relations, StoredTable, TableName, number};
use super::rows::Table;
use super::snapshot::LOCKED;
use crate::connection::Connection;
use crate::error::{PgError, failed};

/// Maximum size of the inventory, which must fit in an offset record.
const INVENTORY_BYTES_MAX: usize = 320 * 1024;
/// Number of a partition's rows that are searched for one that predates its file.
const SAMPLE_ROWS: usize = 1000;

/// The tables and the publication at one moment.
pub struct Observation {
    pub relations: Arc<Relations>,
    labels: Labels,
    publication: Option<Publication>,
    version: u32,
    /// All transactions with lower IDs had ended before the catalogs were read.
    horizon: u32,
    /// The end of the WAL after the catalogs were read.
    pub lsn: Lsn,
}

impl Observation {
    /// Queries the server.
    pub async fn read(queries: &mut Connection, publication: &str) -> Result<Observation, PgError> {
        let horizon = "SELECT txid_snapshot_xmin(txid_current_snapshot()) % 4294967296";
        let horizon = catalog::value(queries, horizon).await?.parse().unwrap_or(0);
        let relations = Arc::new(Relations::read(queries, "true").await?);
        Ok(Observation {
            relations,
            horizon,
            labels: catalog::labels(queries).await?,
            publication: catalog::publication(queries, publication).await?,
            version: catalog::version(queries).await?,
            lsn: catalog::wal_end(queries).await?,
        })
    }

    /// Returns the publication, if it exists.
    pub fn publication(&self) -> Option<&Publication> {
        self.publication.as_ref()
    }

    fn reading<'a>(&'a self, lineage: &'a Lineage, config: &'a SourceConfig) -> Reading<'a> {
        let publication = self.publication();
        Reading {
            relations: &self.relations,
            labels: &self.labels,
            publication,
            via_partition_root: publication.is_some_and(|known| known.via_partition_root),
            version: self.version,
            lineage,
            config,
        }
    }
}

/// The connector's knowledge of its tables between two checks.
#[derive(Default)]
pub struct Tracking {
    pub lineage: Lineage,
    /// `None` before the first snapshot, and in an offset that no version with an inventory wrote.
    inventory: Option<Inventory>,
    /// The horizon of the observation that the inventory describes.
    horizon: u32,
    /// The observation that the stream has not reached yet.
    pending: Option<Observation>,
}

impl Tracking {
    /// Reads the description of the tables that an offset carries.
    pub fn resume(stored: Option<&str>) -> Tracking {
        let Some(json) = stored.and_then(|text| Json::parse(text.as_bytes()).ok()) else {
            return Tracking::default();
        };
        Tracking {
            lineage: json.get("names").map(Lineage::from_json).unwrap_or_default(),
            inventory: Inventory::from_json(&json),
            horizon: json.get("horizon").and_then(number).unwrap_or(0),
            pending: None,
        }
    }

    /// Keeps an observation, unless an older one is still waiting.
    pub fn observe(&mut self, observation: Observation) {
        self.pending.get_or_insert(observation);
    }

    /// Takes the observation if it was made before this position.
    pub fn take_reached(&mut self, position: Lsn) -> Option<Observation> {
        self.pending.take_if(|observation| observation.lsn <= position)
    }
}

impl Reader {
    /// Prepares the inventory when the task starts or reconnects. If the stream resumes without an
    /// inventory, the topics are assumed to be complete.
    pub(super) fn start_tracking(&mut self, observation: &Observation, is_resuming: bool) {
        let Tracking { lineage, inventory, horizon, pending } = &mut self.tracking;
        let reading = observation.reading(lineage, &self.config);
        let before = inventory.clone();
        *pending = None;
        match inventory {
            Some(inventory) => inventory.apply_filters(&reading),
            None if is_resuming && reading.publication.is_some() => {
                *inventory = Some(Inventory::new(&reading));
                *horizon = observation.horizon;
            }
            None => {}
        }
        let is_changed = *inventory != before;
        self.save_tracking(is_changed);
    }

    /// Adds the tables that a snapshot sees. Must be called in the snapshot's transaction.
    pub(super) async fn track_snapshot(&mut self, queries: &mut Connection) -> Result<(), PgError> {
        let observation = Observation::read(queries, &self.config.publication).await?;
        let tracking = &mut self.tracking;
        tracking.pending = None;
        tracking.lineage.update(&observation.relations, &self.config);
        let seen = Inventory::new(&observation.reading(&tracking.lineage, &self.config));
        match &mut tracking.inventory {
            Some(inventory) => inventory.adopt(seen),
            None => {
                tracking.inventory = Some(seen);
                tracking.horizon = observation.horizon;
            }
        }
        self.save_tracking(true);
        Ok(())
    }

    /// Notes a captured table that the stream has announced.
    pub(super) fn track_announced(&mut self, name: &TableName, id: u32, columns: &[&str]) {
        self.tracking.lineage.record(id, name, columns, &self.config);
        let is_new = !self.config.cdc.signals.is_table(&name.0, &name.1)
            && self.tracking.inventory.as_mut().is_some_and(|all| all.announce(name, id, columns));
        self.save_tracking(is_new);
    }

    /// Notes the key of an announced table. A key column can be renamed and renamed back between two
    /// observations.
    pub(super) fn track_key(&mut self, name: &TableName, table: &Table, facts: &TableFacts) {
        let filter = &self.config.cdc.filter;
        let mut key = table.events.key_columns();
        key.retain(|column| filter.has_column(&name.0, &name.1, column, &facts.aliases));
        let is_rekeyed =
            self.tracking.inventory.as_mut().is_some_and(|all| all.note_key(name, &key));
        self.save_tracking(is_rekeyed);
    }

    /// Notes a table that the stream has announced under a name that the filters exclude.
    pub(super) fn track_excluded(&mut self, name: &TableName, id: u32) {
        self.tracking.lineage.record_excluded(id, name, &self.config);
        self.save_tracking(false);
    }

    /// Emits the deletes and queues the snapshots that an observation calls for.
    pub(super) async fn follow(
        &mut self,
        queries: &mut Connection,
        observation: Observation,
    ) -> Result<(), ConnectError> {
        let reading = observation.reading(&self.tracking.lineage, &self.config);
        let (mut next, differences) = match &self.tracking.inventory {
            Some(inventory) => inventory.compare(&reading),
            None => (Inventory::new(&reading), Vec::new()),
        };
        // Whoever leaves these operations out of the publication wants the copy to keep the rows.
        let omitted = reading.publication.map_or(&[][..], |known| &known.omitted_operations);
        let deletes = self.config.cdc.derives_deletes
            && !omitted.iter().any(|one| matches!(one, Operation::Delete | Operation::Truncate));
        let mut refreshes = Vec::new();
        let mut dropped = Vec::new();
        let read_error = || failed("cannot check the changes to a table");
        for difference in &differences {
            let Some(earlier) = &self.tracking.inventory else { break };
            let name = &difference.table;
            if difference.change == Some(Change::Dropped) {
                let id = earlier.id(name).unwrap_or(0);
                let heir = observation.relations.named(name).map_or(0, |table| table.id);
                let is_gone = is_gone(queries, &self.chunks.commits, name, id, heir);
                if is_gone.await.map_err(read_error())? {
                    dropped.extend(deletes.then_some(name));
                } else {
                    next.postpone(earlier, name);
                }
                continue;
            }
            let Some(table) = observation.relations.named(name) else { continue };
            let storage = Storage { relations: &observation.relations, table, queries };
            match storage.refreshes(difference, deletes, self.tracking.horizon).await {
                Ok(needed) => refreshes.extend(needed.into_iter().map(|one| (difference, one))),
                // The next check repeats the comparison.
                Err(error) if error.code() == LOCKED => return Ok(()),
                Err(error) => return Err(read_error()(error)),
            }
        }
        // Nothing below can be interrupted, so an offset has all of these effects or lacks the new
        // inventory.
        for name in dropped {
            self.delete_dropped(name, observation.lsn)?;
        }
        for (difference, (refresh, filter)) in refreshes {
            let is_added = difference.change == Some(Change::Added);
            self.refresh(&difference.table, refresh, filter, is_added);
        }
        self.tracking.lineage.prune(&observation.relations);
        self.tracking.horizon = observation.horizon;
        let is_changed = self.tracking.inventory.as_ref() != Some(&next);
        self.tracking.inventory = Some(next);
        self.save_tracking(is_changed);
        Ok(())
    }

    /// Queues an automatic snapshot, unless the settings keep the table out of snapshots. That is
    /// reported, except for an added table, which is then meant to start without its rows.
    pub(super) fn refresh(
        &mut self,
        (schema, name): &TableName,
        refresh: Refresh,
        filter: Option<String>,
        is_added: bool,
    ) {
        let table = format!("{schema}.{name}");
        if self.config.snapshots(&table) && !self.config.cdc.selects.contains_key(&table) {
            self.signals.refresh(&table, refresh, filter);
        } else if !is_added {
            let message = format!(
                "rows of {table} have changed without events, and the snapshot settings rule out \
                 reading it again; hint: send an execute-snapshot signal"
            );
            warnings::skipped(&message, &message);
        }
    }

    /// Returns the request to delete a table's rows, unless deletes are skipped.
    pub(super) fn removal(
        &self,
        table: &Table,
        scope: Scope,
        source: &Source,
    ) -> Vec<ConnectRecord> {
        let events = &table.events;
        let source = source.value(events.source_schema(), &events.schema, &events.name);
        let tables = self.tracking.inventory.iter().flat_map(Inventory::names);
        let row = table.deleted_row();
        Vec::from_iter(removals::record(
            &self.config.cdc,
            events,
            row,
            scope,
            source,
            now_ns(),
            tables,
        ))
    }

    /// Returns the origin of an event that no transaction has caused.
    pub(super) fn source_between_transactions(&self, lsn: Lsn, snapshot: &'static str) -> Source {
        let position = self.position.as_ref();
        Source {
            server: self.config.cdc.name.clone(),
            database: self.config.server.database.clone(),
            commit_us: now_ns() / 1000,
            transaction: position.map_or(0, |position| position.transaction),
            lsn,
            last_commit: position.and_then(|position| position.last_commit),
            snapshot,
        }
    }

    fn delete_dropped(&mut self, table: &TableName, lsn: Lsn) -> Result<(), ConnectError> {
        let (schema, name) = table.clone();
        let definition = TableDefinition { schema, name, ..TableDefinition::default() };
        let facts = TableFacts { definition, ..TableFacts::default() };
        let table = Table::new(&facts, &[], &self.types, &self.config)?;
        let source = self.source_between_transactions(lsn, "false");
        let records = self.removal(&table, Scope::All, &source);
        self.add(records, self.position.clone().unwrap_or_default());
        Ok(())
    }

    /// Adds the inventory and the lineage to all later offsets, if one of them has changed.
    fn save_tracking(&mut self, is_inventory_changed: bool) {
        const SUBJECT: &str = "inventory";
        let Tracking { lineage, inventory: Some(inventory), horizon, .. } = &mut self.tracking
        else {
            return;
        };
        let is_changed = std::mem::take(&mut lineage.is_unsaved) || is_inventory_changed;
        if !is_changed || !self.config.streams() {
            return;
        }
        let mut members = inventory.to_json();
        members.extend([("horizon", i64::from(*horizon).into()), ("names", lineage.to_json())]);
        let text = Json::object(members).to_string();
        if text.len() <= INVENTORY_BYTES_MAX {
            self.signals.set_inventory(Some(&text));
            warnings::resolve(SUBJECT);
        } else {
            self.signals.set_inventory(None);
            warnings::warn(
                SUBJECT,
                "the offset cannot describe this many tables, so a restart forgets renamed columns \
                 and misses the migrations that happened meanwhile; hint: divide the tables among \
                 several connectors",
            );
        }
    }
}

/// Returns true if no table has this name or ID. The stream may have delivered the rows of a table
/// that was created after an observation had read the catalogs. `heir` is the table that had the
/// name in the observation, or 0. It is not captured, so it does not count.
async fn is_gone(
    queries: &mut Connection,
    commits: &Commits,
    (schema, name): &TableName,
    id: u32,
    heir: u32,
) -> Result<bool, PgError> {
    let sql = format!(
        "SELECT txid_current_snapshot() WHERE NOT EXISTS (\
           SELECT FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace \
           WHERE relkind IN ('r', 'p') AND c.oid <> {heir} \
             AND (c.oid = {id} OR (nspname = {} AND relname = {})))",
        literal(schema),
        literal(name)
    );
    let snapshot = catalog::value(queries, &sql).await?;
    Ok(!snapshot.is_empty() && commits.are_visible(&snapshot))
}

/// Queries the rows of a table whose files or partitions have changed. It reads partitions through the
/// table, because the user may have no privileges on them.
struct Storage<'a> {
    relations: &'a Relations,
    table: &'a StoredTable,
    queries: &'a mut Connection,
}

impl Storage<'_> {
    /// Returns the snapshots that the table needs, each with its condition.
    async fn refreshes(
        mut self,
        difference: &Difference,
        deletes: bool,
        horizon: u32,
    ) -> Result<Vec<(Refresh, Option<String>)>, PgError> {
        let relations = self.relations;
        let mut replaces = matches!(difference.change, Some(Change::Added | Change::Replaced));
        for part in difference.refiled.iter().filter_map(|id| relations.get(*id)) {
            if replaces || !deletes {
                break;
            }
            replaces = if self.table.is_partitioned {
                !self.has_kept_rows(part, horizon).await?
            } else {
                self.was_unlogged().await?
            };
        }
        if replaces || difference.change.is_some() {
            let refresh = if replaces && deletes { Refresh::Replace } else { Refresh::Add };
            return Ok(vec![(refresh, None)]);
        }
        let mut refreshes = Vec::new();
        for part in difference.attached.iter().filter_map(|id| relations.get(*id)) {
            let bounds = self.bounds(part).await?;
            let any_row =
                format!("SELECT EXISTS (SELECT {})", self.rows_of(part, bounds.as_deref()));
            if self.value(&any_row).await?.is_none_or(|has_rows| has_rows == "t") {
                refreshes.push((Refresh::Add, bounds));
            }
        }
        Ok(refreshes)
    }

    /// Returns true if a partition with a new file is known not to have lost rows: a row from before
    /// the horizon has survived, or it has never had one.
    async fn has_kept_rows(&mut self, part: &StoredTable, horizon: u32) -> Result<bool, PgError> {
        let StoredTable { id, .. } = part;
        let bounds = self.bounds(part).await?;
        // A truncation resets `reltuples` to -1. The statistics of a standby are always zero.
        let sql = format!(
            "SELECT coalesce(bool_or(age(writer) > age('{horizon}'::xid)), \
               pg_stat_get_tuples_inserted({id}) = 0 AND NOT pg_is_in_recovery() \
               AND (SELECT reltuples = 0 FROM pg_class WHERE oid = {id})) \
             FROM (SELECT xmin AS writer {} LIMIT {SAMPLE_ROWS}) sample",
            self.rows_of(part, bounds.as_deref())
        );
        Ok(self.value(&sql).await?.is_some_and(|has_kept| has_kept == "t"))
    }

    /// Returns true if the transaction that gave the table its file had written its rows by then, but
    /// altered no column. `SET LOGGED` does that. `VACUUM FULL` keeps the rows' writers, and the rows
    /// after a truncation come from later commands.
    async fn was_unlogged(&mut self) -> Result<bool, PgError> {
        let sql = format!(
            "SELECT EXISTS (SELECT FROM (SELECT xmin AS writer, cmin AS command {} LIMIT {SAMPLE_ROWS}) sample \
                 WHERE writer = c.xmin AND command::text::bigint <= c.cmin::text::bigint) \
               AND NOT EXISTS (SELECT FROM pg_attribute a WHERE attrelid = c.oid AND a.xmin = c.xmin) \
             FROM pg_class c WHERE c.oid = {}",
            self.rows_of(self.table, None),
            self.table.id
        );
        Ok(self.value(&sql).await?.is_some_and(|was_unlogged| was_unlogged == "t"))
    }

    /// Returns the condition that a partition's rows meet, unless it takes all rows.
    async fn bounds(&mut self, part: &StoredTable) -> Result<Option<String>, PgError> {
        let sql = format!("SELECT pg_get_partition_constraintdef({})", part.id);
        Ok(self.value(&sql).await?.filter(|bounds| !bounds.is_empty()))
    }

    /// Returns the clauses that select a partition's rows. The bounds spare the other partitions.
    fn rows_of(&self, part: &StoredTable, bounds: Option<&str>) -> String {
        let (schema, name) = &self.table.name;
        let table = format!("{}.{}", identifier(schema), identifier(name));
        format!("FROM {table} WHERE tableoid = {} AND {}", part.id, bounds.unwrap_or("true"))
    }

    /// Returns `None` if the table is unreadable or gone.
    async fn value(&mut self, sql: &str) -> Result<Option<String>, PgError> {
        self.queries.query("BEGIN READ ONLY; SET LOCAL lock_timeout = '400 ms'").await?;
        let value = catalog::value(self.queries, sql).await;
        self.queries.query("ROLLBACK").await?;
        match value {
            Err(error) if error.code() == LOCKED => Err(error),
            value => Ok(value.ok()),
        }
    }
}
