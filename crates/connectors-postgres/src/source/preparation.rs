//! Startup checks: the server's settings, the publication, and whether the slot still has every
//! change since the last offset.

use ottla_connect_api::ConnectError;
use tokio::time::Instant;

use super::catalog::{self, Slot, identifier};
use super::config::{PublicationMode, SnapshotMode};
use super::pgoutput::Lsn;
use super::position::Snapshot;
use super::publication::{self, ListedTable, Publication};
use super::reader::Reader;
use crate::connection::Connection;
use crate::error::failed;

/// Kinds of relations whose changes are published.
pub(super) const TABLES: [char; 2] = ['r', 'p'];
/// Maximum number of tables listed in a warning.
const SHOWN_MAX: usize = 10;

/// When another client was first seen using the replication slot.
pub struct SlotInUse {
    since: Instant,
    /// The same moment on the server's clock.
    at: String,
}

/// Returns a comma-separated list of quoted table names.
pub(super) fn to_sql(tables: &[ListedTable]) -> String {
    let name =
        |table: &ListedTable| format!("{}.{}", identifier(&table.schema), identifier(&table.name));
    tables.iter().map(name).collect::<Vec<_>>().join(", ")
}

impl Reader {
    /// Checks the server, and creates the publication.
    pub(super) async fn prepare(&mut self, queries: &mut Connection) -> Result<(), ConnectError> {
        let read_error = || failed("cannot read the server's settings");
        // During a failover, the address may point to the standby before it is promoted. Before
        // PostgreSQL 16, a standby rejects logical decoding with an error that would fail the task.
        let is_standby =
            "SELECT pg_is_in_recovery() AND current_setting('server_version_num')::int < 160000";
        if catalog::value(queries, is_standby).await.map_err(read_error())? == "t" {
            return Err(ConnectError::retriable(
                "the server is a standby that has not been promoted",
            ));
        }
        let level = catalog::value(queries, "SHOW wal_level").await.map_err(read_error())?;
        if level != "logical" && self.config.snapshot_mode != SnapshotMode::InitialOnly {
            return Err(ConnectError::connect(format!(
                "the server has wal_level={level}, which does not support logical decoding. \
                 Set wal_level=logical in postgresql.conf and restart the server"
            )));
        }
        let name = self.config.publication.clone();
        let all = catalog::relations(queries, &TABLES).await.map_err(read_error())?;
        let unmatched = self
            .config
            .cdc
            .filter
            .unmatched(all.iter().map(|table| (&*table.schema, &*table.name)));
        if !unmatched.is_empty() {
            let known: Vec<String> =
                all.iter().take(SHOWN_MAX).map(ListedTable::full_name).collect();
            tracing::warn!(
                connector = self.config.cdc.name,
                tables = known.join(", "),
                "the database has no table for {}: nothing is captured until a matching table \
                 is created",
                unmatched.join(" and ")
            );
        }
        if let Some(publication) =
            catalog::publication(queries, &name).await.map_err(read_error())?
        {
            self.via_partition_root = publication.via_partition_root;
            self.tables = self.captured(&all)?;
            return self.add_missing_tables(queries, &publication, &all).await;
        }
        let is_sent = |via_partition_root| {
            publication::captured(&all, via_partition_root, self.is_included()).is_ok()
        };
        self.via_partition_root =
            self.config.via_partition_root.unwrap_or_else(|| !is_sent(false) && is_sent(true));
        self.tables = self.captured(&all)?;
        let tables = match self.config.publication_mode {
            PublicationMode::Disabled => {
                return Err(ConnectError::connect(format!(
                    "there is no publication {name}, and publication.autocreate.mode is disabled. \
                     Create it: CREATE PUBLICATION {} FOR TABLE ...",
                    identifier(&name)
                )));
            }
            PublicationMode::AllTables => " FOR ALL TABLES".to_owned(),
            PublicationMode::NoTables => String::new(),
            PublicationMode::Filtered => {
                if self.tables.is_empty() {
                    return Err(ConnectError::connect(
                        "no table matches the filters, so there is nothing to publish",
                    ));
                }
                let named = self.tables_to_publish(queries, &self.tables, &all).await?;
                format!(" FOR TABLE {}", to_sql(&named))
            }
        };
        let by_root =
            if self.via_partition_root { " WITH (publish_via_partition_root = true)" } else { "" };
        let sql = format!("CREATE PUBLICATION {}{tables}{by_root}", identifier(&name));
        match queries.query(&sql).await {
            Ok(_) => tracing::info!(publication = name, "publication created"),
            // Another connector created it first.
            Err(error) if error.code() == "42710" => {}
            Err(error) => {
                let action = format!("cannot create publication {name}{tables}");
                return Err(error.into_connect(&action));
            }
        }
        Ok(())
    }

    /// Checks the limit on the number of tables, and applies the configured replica identities.
    pub(super) async fn apply_replica_identities(
        &self,
        queries: &mut Connection,
    ) -> Result<(), ConnectError> {
        self.config.cdc.check_count(self.tables.len())?;
        for table in &self.tables {
            let full = table.full_name();
            let captured = self.config.identities.iter().find(|(names, _)| names.matches(&full));
            let Some((_, identity)) = captured else { continue };
            let action = format!("cannot set the replica identity of {full}");
            let different = catalog::other_identities(queries, table, identity).await;
            for part in different.map_err(failed(&action))? {
                let sql = format!("ALTER TABLE {part} REPLICA IDENTITY {identity}");
                queries.query(&sql).await.map_err(failed(&action))?;
                tracing::info!(table = part, identity, "replica identity set");
            }
        }
        Ok(())
    }

    /// Lists the tables visible in this connection's transaction.
    pub(super) async fn list_tables(
        &mut self,
        queries: &mut Connection,
    ) -> Result<(), ConnectError> {
        let all = catalog::relations(queries, &TABLES).await;
        self.tables = self.captured(&all.map_err(failed("cannot read the list of tables"))?)?;
        Ok(())
    }

    fn is_included(&self) -> impl Fn(&ListedTable) -> bool {
        |table| self.config.cdc.filter.has_table(&table.schema, &table.name)
    }

    /// Returns the tables that match the filters, using the names under which their changes are
    /// published.
    fn captured(&self, all: &[ListedTable]) -> Result<Vec<ListedTable>, ConnectError> {
        let name = &self.config.publication;
        let via_partition_root = self.via_partition_root;
        publication::captured(all, via_partition_root, self.is_included()).map_err(|table| {
            let (sent, other) = if via_partition_root {
                ("the name of its root table", "false")
            } else {
                ("the names of its partitions", "true")
            };
            ConnectError::connect(format!(
                "changes to {} are published under {sent}, which the filters exclude. Adjust \
                 the filters, or run ALTER PUBLICATION {} SET (publish_via_partition_root = \
                 {other})",
                table.full_name(),
                identifier(name)
            ))
        })
    }

    /// Returns the tables to list in a publication. Before PostgreSQL 13, a publication accepts
    /// partitions but not partitioned tables.
    async fn tables_to_publish(
        &self,
        queries: &mut Connection,
        tables: &[ListedTable],
        all: &[ListedTable],
    ) -> Result<Vec<ListedTable>, ConnectError> {
        let version = catalog::value(queries, "SHOW server_version_num")
            .await
            .map_err(failed("cannot read the server's settings"))?;
        Ok(match version.parse::<u32>() {
            Ok(version) if version < 130_000 => tables.to_vec(),
            _ => publication::tables_to_publish(tables, all, self.is_included()),
        })
    }

    /// Adds missing tables to the publication if the connector manages it, and warns otherwise.
    async fn add_missing_tables(
        &self,
        queries: &mut Connection,
        publication: &Publication,
        all: &[ListedTable],
    ) -> Result<(), ConnectError> {
        let missing = publication.missing_tables(&self.tables);
        if missing.is_empty() {
            return Ok(());
        }
        let missing = self.tables_to_publish(queries, &missing, all).await?;
        let name = &self.config.publication;
        let tables = to_sql(&missing);
        if self.config.publication_mode != PublicationMode::Filtered {
            tracing::warn!(
                publication = name,
                tables,
                "the publication does not include these tables"
            );
            return Ok(());
        }
        let sql = format!("ALTER PUBLICATION {} ADD TABLE {tables}", identifier(name));
        let action = format!("cannot add {tables} to publication {name}");
        queries.query(&sql).await.map_err(failed(&action))?;
        if self.position.is_some() {
            tracing::warn!(
                publication = name,
                tables,
                "changes to these tables are captured from now on; to capture their existing \
                 rows, send an execute-snapshot signal (signal.data.collection)"
            );
        }
        Ok(())
    }

    /// Fails while another client is using the slot. The error is retriable at first, because a
    /// stale connection soon disappears, and becomes fatal if the client stays active.
    pub(super) async fn check_slot_available(
        &mut self,
        queries: &mut Connection,
    ) -> Result<(), ConnectError> {
        let read_error = || failed("cannot read the slot");
        let name = &self.config.slot;
        let slot = catalog::slot(queries, name).await.map_err(read_error())?;
        let Some(pid) = slot.and_then(|slot| slot.reader) else {
            self.busy = None;
            return Ok(());
        };
        if self.busy.is_none() {
            let now = catalog::value(queries, "SELECT clock_timestamp()").await;
            self.busy = Some(SlotInUse { since: Instant::now(), at: now.map_err(read_error())? });
        }
        let timeout = self.config.slot_busy_timeout;
        if let Some(busy) = self.busy.as_ref().filter(|busy| busy.since.elapsed() >= timeout) {
            let reader = catalog::reader(queries, &pid, &busy.at).await.map_err(read_error())?;
            if let Some(reader) = reader {
                return Err(ConnectError::connect(format!(
                    "{reader} is reading from the replication slot {name}, but a slot can have \
                     only one reader. Give each connector its own slot.name and \
                     publication.name"
                )));
            }
        }
        Err(ConnectError::retriable(format!(
            "another client (server process {pid}) is reading from the replication slot {name}"
        )))
    }

    /// Decides whether to take a snapshot. Fails if changes were missed, unless the mode is
    /// `when_needed`.
    pub(super) async fn needs_snapshot(
        &mut self,
        queries: &mut Connection,
    ) -> Result<bool, ConnectError> {
        let mode = self.config.snapshot_mode;
        let is_complete = self
            .position
            .as_ref()
            .is_some_and(|position| position.snapshot != Some(Snapshot::Running));
        if !is_complete || (mode == SnapshotMode::Always && !self.has_snapshot) {
            return Ok(true);
        }
        if mode == SnapshotMode::InitialOnly {
            return Ok(false);
        }
        if let Some(reason) = self.follow_timeline(queries).await? {
            if mode == SnapshotMode::WhenNeeded {
                tracing::warn!(
                    connector = self.config.cdc.name,
                    "{reason}; taking a new snapshot of all tables"
                );
                return Ok(true);
            }
            return Err(ConnectError::connect(format!(
                "{reason}, so the topics may have changes that the database has lost. \
                 Set snapshot.mode=when_needed to read all tables again"
            )));
        }
        let name = &self.config.slot;
        let slot = catalog::slot(queries, name).await.map_err(failed("cannot read the slot"))?;
        let loss = match slot {
            None => "is gone".to_owned(),
            Some(slot) if slot.is_lost => {
                "has fallen too far behind: the server has removed the log that it needs".to_owned()
            }
            Some(slot) => match self.gap(&slot) {
                Some(position) => format!(
                    "was recreated or advanced: it starts at {}, but the last offset is {position}",
                    slot.confirmed
                ),
                None => return Ok(false),
            },
        };
        if mode == SnapshotMode::WhenNeeded {
            tracing::warn!(
                slot = name,
                "the replication slot {loss}; taking a new snapshot of all tables"
            );
            return Ok(true);
        }
        Err(ConnectError::connect(format!(
            "the replication slot {name} {loss}, so changes since the last start are missing. \
             Set snapshot.mode=when_needed to read all tables again"
        )))
    }

    /// Returns the last position read if the slot starts after it.
    fn gap(&self, slot: &Slot) -> Option<Lsn> {
        let position = self.position.as_ref().filter(|position| position.slot.is_some())?;
        let location = position.start();
        (self.config.checks_position && slot.confirmed > location).then_some(location)
    }
}
