//! Resumes from an offset, possibly on another server after a failover.
//!
//! GTIDs identify transactions across servers. Event and row counts within a transaction are valid
//! only for the file they came from, because a replica may split the same rows into different
//! events. They are applied only to the same transaction at the same position; otherwise the whole
//! transaction is read again.

use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connect_warnings as warnings;
use tokio::time::Instant;

use super::reader::Reader;
use super::server;
use super::transaction::Transaction;
use crate::binlog::{Gtid, GtidSet, Start};
use crate::client::{Connection, MySqlError, failed};

/// How long to wait for a replica to apply the transactions that the connector has already read.
const REPLICA_CATCH_UP_TIMEOUT: Duration = Duration::from_secs(300);
/// The catch-up timeout for a server that does not appear to be a replica.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);

impl Reader {
    /// Returns the point from which to request the log: after the offset's GTIDs if it has any, or else at its position.
    pub(super) async fn start(&mut self, queries: &mut Connection) -> Result<Start, ConnectError> {
        if !self.server_info.has_gtids {
            self.position.gtids = None;
        }
        let Some(mut gtids) = self.position.known_gtids().cloned() else {
            let uuid = self.server_info.uuid.clone();
            if self.position.server_uuid.is_some() && self.position.server_uuid != uuid {
                return Err(
                    self.position_lost("the offset has no GTIDs and belongs to another server")
                );
            }
            self.position.server_uuid = uuid.filter(|_| !self.server_info.has_gtids);
            let file = self.position.file.clone();
            return Ok(Start::Position { file, position: self.position.pos });
        };
        let mut read = gtids.clone();
        if self.server_info.is_mariadb {
            self.check_mariadb(queries, read).await?;
        } else {
            if let Some(gtid) =
                self.position.gtid.as_ref().filter(|_| self.position.is_mid_transaction())
            {
                read.add(gtid);
            }
            read.retain(|source| self.config.has_source(source));
            let mut purged = self.check_mysql(queries, &read).await?;
            purged.retain(|source| !self.config.has_source(source));
            gtids.add_all(&purged);
        }
        self.server_behind_since = None;
        Ok(Start::Gtids(gtids))
    }

    /// Checks that MySQL has every transaction read so far, and returns its purged GTIDs.
    async fn check_mysql(
        &mut self,
        queries: &mut Connection,
        read: &GtidSet,
    ) -> Result<GtidSet, ConnectError> {
        let action = "cannot read the server's GTIDs";
        // Transactions move from the first set to the second, so querying in this order cannot miss
        // any.
        let mut logged = server::committing(queries).await.map_err(failed(action))?;
        let (executed, purged) =
            server::executed_and_purged(queries).await.map_err(failed(action))?;
        if executed.contains_all(read) {
            return Ok(purged);
        }
        logged.add_all(&executed);
        // With semi-synchronous replication, the server sends a transaction before it commits it.
        if logged.contains_all(read) {
            return Err(ConnectError::retriable(
                "the server is still committing transactions that the connector has read",
            ));
        }
        self.wait_for_server(queries).await?;
        Err(self.position_lost("it lacks transactions that the connector has read"))
    }

    /// Waits for a replica that lags behind the offset. MariaDB itself rejects an offset that is
    /// not in its log.
    async fn check_mariadb(
        &mut self,
        queries: &mut Connection,
        mut read: GtidSet,
    ) -> Result<(), ConnectError> {
        let action = "cannot read the server's GTIDs";
        let logged = server::last_logged(queries).await.map_err(failed(action))?;
        // The server ignores domains that it has never logged.
        read.retain(|domain| logged.has_domain(domain));
        if logged.contains_all(&read) {
            return Ok(());
        }
        self.wait_for_server(queries).await
    }

    /// Returns a retriable error until the server has been behind the offset for too long.
    async fn wait_for_server(&mut self, queries: &mut Connection) -> Result<(), ConnectError> {
        let is_replica = server::is_replica(queries)
            .await
            .map_err(failed("cannot read the replication status"))?;
        let timeout = if is_replica { REPLICA_CATCH_UP_TIMEOUT } else { CATCH_UP_TIMEOUT };
        let since = *self.server_behind_since.get_or_insert_with(Instant::now);
        // A new snapshot does not depend on the offset, and each attempt would lock the tables again.
        if self.position.is_snapshotting || since.elapsed() >= timeout {
            self.server_behind_since = None;
            return Ok(());
        }
        Err(ConnectError::retriable(format!(
            "the server has not applied all transactions that the connector has read; waiting up to {} s for it to catch up",
            timeout.as_secs()
        )))
    }

    /// Moves the position to the start of a transaction. The event and row counts are kept only if
    /// they refer to this transaction.
    pub(super) fn enter(&mut self, transaction: &Transaction) -> Result<(), ConnectError> {
        let has_annotations = self.server_info.is_mariadb && self.config.has_queries;
        let gtid = transaction.gtid.as_ref().map(|(gtid, _)| gtid);
        if self.position.is_mid_transaction()
            && !self.position.is_within(transaction, has_annotations)
        {
            if let (Some(interrupted), Some(gtid)) = (&self.position.gtid, gtid)
                && replaces(gtid, interrupted)
            {
                let reason = format!(
                    "it lacks transaction {interrupted}, which the connector has read in part"
                );
                return Err(self.position_lost(&reason));
            }
            warnings::warn(
                "interrupted transaction",
                format!(
                    "the offset {} is inside a transaction that is not at the same position on \
                 this server; the events that were already sent for it are repeated if the \
                 server has it, and otherwise stay in their topics",
                    self.position.to_json()
                ),
            );
            self.position.event = 0;
            self.position.row = 0;
        }
        if let Some(pos) = transaction.first.position() {
            self.position.file.clone_from(&transaction.file);
            self.position.pos = pos.into();
        }
        self.position.seconds = transaction.first.timestamp.into();
        self.position.server_id = transaction.first.server_id;
        self.position.gtid = gtid.cloned();
        self.position.has_annotations = has_annotations;
        Ok(())
    }

    /// Converts a binary log connection error.
    pub(super) fn interrupted(&mut self, error: MySqlError) -> ConnectError {
        if error.is_position_lost() {
            self.position_lost(&error.to_string())
        } else {
            error.into_connect("cannot read the binary log")
        }
    }

    pub(super) fn position_lost(&mut self, reason: &str) -> ConnectError {
        let offset = self.position.to_json();
        let reason = format!("the server's binary log cannot be resumed from {offset}: {reason}");
        self.lost(
            &reason,
            "changes may be missing; set snapshot.mode=when_needed to take a new snapshot of \
             all tables",
        )
    }
}

/// Returns true if MariaDB logged `next` where `expected` should be. Transactions within a domain
/// are totally ordered.
fn replaces(next: &Gtid, expected: &Gtid) -> bool {
    match (next, expected) {
        (Gtid::MariaDb { domain, .. }, Gtid::MariaDb { domain: expected_domain, .. }) => {
            domain == expected_domain && next != expected
        }
        _ => false,
    }
}
