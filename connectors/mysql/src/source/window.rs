//! Orders the chunks of automatic snapshots with the stream, without writing watermarks.
//!
//! A chunk must include every transaction that has been streamed. The server sends a transaction
//! shortly before it commits it, so the reader first waits for those commits. The chunk includes no
//! transaction beyond the end of the binlog, so its window closes when the stream reaches the end
//! position that the server reports afterward.
//!
//! Without GTIDs, MySQL only counts the logged transactions that are not committed. It commits them
//! in the order of the binlog, so these are the last ones there.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::position::numbered;
use super::server;
use crate::binlog::{Body, Event, GtidSet};
use crate::client::{Connection, Flavor, MySqlError, quoted_text};

/// Maximum time to wait for commits, during which streaming pauses.
const COMMIT_TIMEOUT: Duration = Duration::from_millis(100);
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// Number of events that are searched for each transaction that is not committed.
const EVENTS_PER_TRANSACTION: usize = 16;

/// The part of the binlog that one connection has read, in [`comparable`] positions.
#[derive(Clone, Copy, Default)]
pub struct Streamed {
    pub end: u64,
    /// The end of the last transaction.
    last_commit: u64,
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
        while Instant::now() < deadline {
            if self.is_committed(queries, gtids).await? {
                return Ok(true);
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(false)
    }

    async fn is_committed(
        self,
        queries: &mut Connection,
        gtids: Option<&GtidSet>,
    ) -> Result<bool, MySqlError> {
        if queries.flavor() == Flavor::MariaDb {
            let status = server::by_name(queries, "SHOW STATUS LIKE 'binlog_snapshot_%'").await?;
            let visible = position_in(&status, "binlog_snapshot_file", "binlog_snapshot_position")?;
            Ok(visible >= self.last_commit)
        } else if let Some(gtids) = gtids {
            Ok(server::executed_and_purged(queries).await?.0.contains_all(gtids))
        } else {
            self.is_committed_without_gtids(queries).await
        }
    }

    async fn is_committed_without_gtids(
        self,
        queries: &mut Connection,
    ) -> Result<bool, MySqlError> {
        let count = uncommitted_count(queries).await?;
        if count == 0 {
            return Ok(true);
        }
        let file = server::log_status(queries).await?.remove("file").unwrap_or_default();
        // The server commits a file's transactions before it starts the next file.
        let Some(pos) = self.end.checked_sub(comparable(&file, 0)) else { return Ok(true) };
        let limit = count * EVENTS_PER_TRANSACTION;
        let sql = format!("SHOW BINLOG EVENTS IN {} FROM {pos} LIMIT {limit}", quoted_text(&file));
        let events = queries.query(&sql).await?;
        let kinds = events.iter().filter_map(|event| event.get(2)?.as_deref());
        let later = kinds.filter(|kind| *kind == "Anonymous_Gtid").count();
        // If a streamed transaction is still not committed, then neither are the later ones.
        Ok(uncommitted_count(queries).await? <= later)
    }
}

/// Returns the number of MySQL's logged transactions that have no GTID and are not committed.
async fn uncommitted_count(queries: &mut Connection) -> Result<usize, MySqlError> {
    let sql = "SHOW GLOBAL STATUS LIKE 'Ongoing_anonymous_transaction_count'";
    let status = server::by_name(queries, sql).await?;
    Ok(status.values().find_map(|count| count.parse().ok()).unwrap_or(0))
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
