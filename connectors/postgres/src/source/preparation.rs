//! Startup checks and their read-only form for validation: the state of the database, and whether
//! the slot still has every change since the last offset.

use ottla_connect_api::ConnectError;
use ottla_connect_warnings as warnings;
use tokio::time::Instant;

use super::catalog::{self, Slot};
use super::checks::{Problem, Stage};
use super::config::{SnapshotMode, SourceConfig};
use super::lineage::Lineage;
use super::position::{Position, Snapshot, record_boundary};
use super::reader::{Reader, connect};
use super::restore;
use super::survey::{Findings, Survey};
use crate::connection::{Connection, Purpose};
use crate::error::failed;

const SURVEY_ACTION: &str = "cannot read the definitions of the tables";

/// `pg_upgrade` keeps a slot only if it has nothing left to read, but moves it to the new server's
/// WAL. The slot then looks like one that was recreated.
pub const UPGRADE_HINT: &str = "If the server was upgraded and pg_upgrade has kept the slot, no \
    change is missing: set offset.mismatch.strategy=trust_slot until the offset's lsn_commit has \
    advanced";

/// When another client was first seen using the replication slot.
pub struct SlotInUse {
    since: Instant,
    /// The same moment on the server's clock.
    at: String,
}

/// Returns the problems that would fail a task that starts at `position`.
pub async fn preflight(
    config: &SourceConfig,
    position: Option<&Position>,
    mut lineage: Lineage,
) -> Result<Vec<Problem>, ConnectError> {
    let mut queries = connect(config).await?;
    let survey =
        Survey::read(&mut queries, config, &mut lineage).await.map_err(failed(SURVEY_ACTION))?;
    let stage = stage(config, position, false);
    let mut problems = survey.check(config, stage).problems;
    if position.is_none() {
        problems.extend(survey.listed_unlogged(config));
    }
    if config.streams() {
        let slot = catalog::slot(&mut queries, &config.slot).await;
        let slot = slot.map_err(failed("cannot read the slot"))?;
        problems.extend(slot.as_ref().and_then(|slot| check_slot_owner(slot, config).err()));
        // A running task may have advanced the slot since the offset was read.
        let is_idle = slot.as_ref().is_none_or(|slot| slot.reader.is_none());
        if let Some(position) = position.filter(|_| stage == Stage::Restart && is_idle)
            && let Err(reason) = slot_without_gap(slot, position, config)
        {
            problems.extend(check_recovery(&reason, config).err());
        }
        match Connection::open(&config.server, Purpose::Replication)
            .await
            .map_err(failed("cannot connect for replication"))
        {
            Ok(replication) => replication.close().await,
            Err(error) if error.is_retriable() => return Err(error),
            Err(error) => problems.push(Problem::new("database.user", error.message)),
        }
    }
    queries.close().await;
    Ok(problems)
}

impl Reader {
    /// Checks the database, and then sets up its replica identities and the publication.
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
        let mut survey = self.survey(queries).await?;
        if self.apply_replica_identities(queries).await? {
            survey = self.survey(queries).await?;
        }
        if self.config.streams() {
            if self.publish(queries, &survey).await? {
                survey = self.survey(queries).await?;
            }
            self.publish_signal_table(queries, &survey).await?;
            self.check_slot_available(queries).await?;
            self.unpublish(queries, &survey)
                .await
                .map_err(failed("cannot change the publication"))?;
        }
        self.types = survey.types;
        self.tracking.observe(survey.observation);
        Ok(())
    }

    /// Reads and checks the database, and adopts its captured tables.
    async fn survey(&mut self, queries: &mut Connection) -> Result<Survey, ConnectError> {
        let survey = Survey::read(queries, &self.config, &mut self.tracking.lineage).await;
        let survey = survey.map_err(failed(SURVEY_ACTION))?;
        let stage = stage(&self.config, self.position.as_ref(), self.has_snapshot);
        let Findings { mut problems, warnings } = survey.check(&self.config, stage);
        if self.position.is_none() {
            problems.extend(survey.listed_unlogged(&self.config));
        }
        self.monitor.replace(warnings);
        if let Some(problem) = problems.into_iter().next() {
            return Err(problem.into());
        }
        self.via_partition_root = survey.via_partition_root;
        self.tables = survey.captured.clone()?;
        self.start_tracking(&survey.observation, stage == Stage::Restart);
        Ok(survey)
    }

    /// Returns true if it has altered a table.
    async fn apply_replica_identities(
        &self,
        queries: &mut Connection,
    ) -> Result<bool, ConnectError> {
        let mut is_altered = false;
        for table in &self.tables {
            let full = table.full_name();
            let Some(identity) = self.config.identity_for(&full) else { continue };
            let action = format!("cannot set the replica identity of {full}");
            let different = catalog::other_identities(queries, table, identity).await;
            for part in different.map_err(failed(&action))? {
                let sql = format!("ALTER TABLE {part} REPLICA IDENTITY {identity}");
                queries.query(&sql).await.map_err(failed(&action))?;
                tracing::info!(table = part, identity, "replica identity set");
                is_altered = true;
            }
        }
        Ok(is_altered)
    }

    /// Fails while another client is using the slot. The error is retriable at first, because a
    /// stale connection soon disappears, and becomes fatal if the client stays active.
    async fn check_slot_available(&mut self, queries: &mut Connection) -> Result<(), ConnectError> {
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
        if stage(&self.config, self.position.as_ref(), self.has_snapshot) != Stage::Restart {
            return Ok(true);
        }
        if !self.config.streams() {
            return Ok(false);
        }
        let Some(reason) = self.find_gap(queries).await? else { return Ok(false) };
        self.abandon_offset(&reason)?;
        // The stream must resume from the slot, because the old LSN may refer to different WAL.
        self.position = Some(Position { snapshot: Some(Snapshot::Running), ..Position::default() });
        Ok(true)
    }

    /// Handles changes that the server cannot send because they predate the publication. Returns
    /// the error that fails the task, or that restarts it with a snapshot.
    pub(super) fn publication_is_too_new(&mut self) -> ConnectError {
        let reason = format!(
            "publication {} did not exist when some of the changes after the last offset were made, \
             so the server cannot send them. If publication.name was changed, restore it until the \
             connector has caught up",
            self.config.publication
        );
        if let Err(problem) = self.abandon_offset(&reason) {
            return problem.into();
        }
        // Without a position, the stream resumes at the snapshot rather than at the slot.
        self.position = None;
        ConnectError::retriable(reason)
    }

    /// Prepares for a new snapshot after a gap, if the snapshot mode allows it.
    fn abandon_offset(&mut self, reason: &str) -> Result<(), Problem> {
        check_recovery(reason, &self.config)?;
        warnings::warn("gap", format!("{reason}; taking a new snapshot of all tables"));
        self.abandoned = self.committed.borrow().clone();
        Ok(())
    }

    /// Returns the reason why the stream cannot continue from the last position.
    async fn find_gap(&mut self, queries: &mut Connection) -> Result<Option<String>, ConnectError> {
        if let Some(reason) = self.follow_timeline(queries).await? {
            return Ok(Some(reason));
        }
        let config = &self.config;
        let Some(position) = &self.position else { return Ok(None) };
        let slot =
            catalog::slot(queries, &config.slot).await.map_err(failed("cannot read the slot"))?;
        let slot = match slot_without_gap(slot, position, config) {
            Ok(slot) => slot,
            Err(reason) => return Ok(Some(reason)),
        };
        check_slot_owner(&slot, config)?;
        let start = position.start();
        if slot.confirmed > start && record_boundary(slot.confirmed) == start {
            let message = format!(
                "an earlier version confirmed the slot one byte past a logical decoding message. \
                 If a transaction committed at exactly {start}, the server skips it; hint: send an \
                 execute-snapshot signal"
            );
            warnings::warn("slot position", message);
        }
        Ok(restore::is_restored(position, &slot, config).await?.then(|| {
            format!(
                "the server's WAL after {} differs from what the connector has read. The server \
                 was probably restored from a copy, so the topics no longer match the database",
                slot.confirmed
            )
        }))
    }
}

/// Returns what a task does first. `has_snapshot` is true once this task has taken a snapshot.
fn stage(config: &SourceConfig, position: Option<&Position>, has_snapshot: bool) -> Stage {
    match position {
        None => Stage::Snapshot,
        Some(position) if position.snapshot == Some(Snapshot::Running) => Stage::Snapshot,
        Some(_) if config.snapshot_mode == SnapshotMode::Always && !has_snapshot => Stage::Snapshot,
        Some(_) => Stage::Restart,
    }
}

/// Checks that an existing slot is for this database and plugin.
pub fn check_slot_owner(slot: &Slot, config: &SourceConfig) -> Result<(), Problem> {
    if slot.plugin == "pgoutput" && slot.database == config.server.database {
        return Ok(());
    }
    let message = format!(
        "the replication slot {} belongs to plugin {} and database {}. Set another slot.name",
        config.slot, slot.plugin, slot.database
    );
    Err(Problem::new("slot.name", message))
}

/// Returns the slot if it has every change after `position`, and otherwise describes the gap.
fn slot_without_gap(
    slot: Option<Slot>,
    position: &Position,
    config: &SourceConfig,
) -> Result<Slot, String> {
    let is_comparable = config.checks_position && position.slot.is_some();
    let mut hint = String::new();
    let loss = match slot {
        None => "is gone".to_owned(),
        Some(slot) if slot.invalidation == "idle_timeout" => {
            "was unused for longer than idle_replication_slot_timeout".to_owned()
        }
        Some(slot) if slot.invalidation == "wal_level_insufficient" => {
            "was invalidated because the primary does not have wal_level=logical".to_owned()
        }
        Some(slot) if slot.invalidation == "rows_removed" => {
            hint = ". Set hot_standby_feedback=on and primary_slot_name on the standby".to_owned();
            "was invalidated by a vacuum on the primary".to_owned()
        }
        Some(slot) if slot.is_lost => {
            hint = ". On a standby, this also happens without hot_standby_feedback=on".to_owned();
            "has fallen too far behind: the server has removed the log that it needs".to_owned()
        }
        Some(slot) if is_comparable && record_boundary(slot.confirmed) > position.start() => {
            hint = format!(". {UPGRADE_HINT}");
            format!(
                "was recreated or advanced: it starts at {}, but the last offset is {}",
                slot.confirmed,
                position.start()
            )
        }
        Some(slot) => return Ok(slot),
    };
    let name = &config.slot;
    Err(format!(
        "the replication slot {name} {loss}, so changes since the last start are missing{hint}"
    ))
}

/// Checks that the connector may recover from a gap with a new snapshot.
fn check_recovery(reason: &str, config: &SourceConfig) -> Result<(), Problem> {
    if config.snapshot_mode == SnapshotMode::WhenNeeded {
        return Ok(());
    }
    let message = format!("{reason}. Set snapshot.mode=when_needed to read all tables again");
    Err(Problem::new("snapshot.mode", message))
}
