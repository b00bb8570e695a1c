//! Orders the chunks of automatic snapshots with the stream, without writing watermarks.
//!
//! A chunk must include every transaction that has been streamed. The server sends a transaction
//! shortly before it commits it, so the reader first waits for those commits. The chunk includes no
//! transaction beyond the end of the binlog, so its window closes when the stream reaches the end
//! position that the server reports afterward.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::position::numbered;
use super::server;
use crate::binlog::{Body, Event, GtidSet};
use crate::client::{Connection, Flavor, MySqlError};

/// Maximum time to wait for commits, during which streaming pauses.
const COMMIT_TIMEOUT: Duration = Duration::from_millis(100);
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// The numbers of MySQL's logged transactions without a GTID that are not committed, and of the
/// transactions that wait for a semisynchronous replica.
const COMMITTING: &str = "SHOW GLOBAL STATUS WHERE Variable_name RLIKE \
    '^(Ongoing_anonymous_transaction_count|Rpl_semi_sync_.*_wait_sessions)$'";

/// The part of the binlog that one connection has read, in [`comparable`] positions.
#[derive(Clone, Copy, Default)]
pub struct Streamed {
    pub end: u64,
    /// The end of the last transaction.
    last_commit: u64,
}

/// The state of the streamed transactions, as far as the server reveals it.
enum Commits {
    Complete,
    Pending,
    /// Some transactions are committing, but none waits for another server.
    Unknown,
}

impl Streamed {
    /// Advances past an event of `file` after which no transaction is open.
    pub fn advance(&mut self, file: &str, event: &Event, is_commit: bool) {
        let position = match &event.body {
            Body::Rotate { file, position } | Body::Heartbeat { file, position } => {
                comparable(file, *position)
            }
            _ => comparable(file, event.header.next_position.into()),
        };
        self.end = self.end.max(position);
        if is_commit {
            self.last_commit = position;
        }
    }

    /// Waits until queries see the streamed transactions, whose GTIDs are `gtids` if MySQL has
    /// any. Returns false if they do not see them yet.
    pub async fn wait_for_commits(
        self,
        queries: &mut Connection,
        gtids: Option<&GtidSet>,
    ) -> Result<bool, MySqlError> {
        let deadline = Instant::now() + COMMIT_TIMEOUT;
        let mut is_pending = true;
        while Instant::now() < deadline {
            match self.commits(queries, gtids).await? {
                Commits::Complete => return Ok(true),
                Commits::Pending => {}
                // A busy server is always committing something, but not for this long.
                Commits::Unknown => is_pending = false,
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(!is_pending)
    }

    async fn commits(
        self,
        queries: &mut Connection,
        gtids: Option<&GtidSet>,
    ) -> Result<Commits, MySqlError> {
        let is_complete = if queries.flavor() == Flavor::MariaDb {
            let status = server::by_name(queries, "SHOW STATUS LIKE 'binlog_snapshot_%'").await?;
            position_in(&status, "binlog_snapshot_file", "binlog_snapshot_position")?
                >= self.last_commit
        } else if let Some(gtids) = gtids {
            server::executed_and_purged(queries).await?.0.contains_all(gtids)
        } else {
            let mut counts = server::by_name(queries, COMMITTING).await?;
            counts.retain(|_, count| count != "0");
            if counts.len() == 1 {
                return Ok(Commits::Unknown);
            }
            counts.is_empty()
        };
        Ok(if is_complete { Commits::Complete } else { Commits::Pending })
    }
}

/// Returns the comparable position of the binlog's end.
pub async fn log_end(queries: &mut Connection) -> Result<u64, MySqlError> {
    position_in(&server::log_status(queries).await?, "file", "position")
}

fn position_in(status: &server::Values, file: &str, pos: &str) -> Result<u64, MySqlError> {
    let position = || Some(comparable(status.get(file)?, status.get(pos)?.parse().ok()?));
    position()
        .ok_or_else(|| MySqlError::protocol("the server did not report a binary log position"))
}

/// Combines a file and a position in a number that increases along one server's binlog. Events have
/// 32-bit positions, but the transaction that makes a file larger than that also ends the file.
fn comparable(file: &str, pos: u64) -> u64 {
    (numbered(file).1 << u32::BITS) | pos.min(u32::MAX.into())
}
