//! Binary log events.

use std::sync::Arc;

use bytes::Bytes;

use super::{Gtid, GtidSet, Query, Rows, TableMap};

/// `LOG_EVENT_THREAD_SPECIFIC_F`
const THREAD_SPECIFIC: u16 = 1 << 2;

/// A binlog event.
#[derive(Clone, Debug)]
pub struct Event {
    pub header: Header,
    pub body: Body,
}

/// Fields common to all events. Events in a compressed transaction have the `size` and
/// `next_position` of the enclosing event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Header {
    /// Start time of the statement in seconds since the Unix epoch; zero in artificial events.
    pub timestamp: u32,
    /// ID of the server where the change originated.
    pub server_id: u32,
    /// Size of the event in the file, in bytes.
    pub size: u32,
    /// Position after the event, modulo 4 GiB. Zero in artificial events and, since MariaDB 11.4,
    /// in the events between a GTID and its commit.
    pub next_position: u32,
    pub flags: u16,
}

impl Header {
    /// Returns the event's position in its file, if the header provides it. Meaningless for a
    /// heartbeat.
    pub fn position(&self) -> Option<u32> {
        self.next_position.checked_sub(self.size)
    }

    /// Returns true if the statement may have used a temporary table. The servers also set this
    /// flag for some statements that have not.
    pub fn is_thread_specific(&self) -> bool {
        self.flags & THREAD_SPECIFIC != 0
    }
}

/// An event's content.
#[derive(Clone, Debug)]
pub enum Body {
    /// Subsequent events come from this file and position. Every stream starts with this event.
    Rotate {
        file: String,
        position: u64,
    },
    /// The first event of a file. It is also sent to a reader that starts later in the file.
    FormatDescription,
    /// Transactions in earlier files: MySQL's previous GTIDs, MariaDB's GTID list.
    PreviousGtids(GtidSet),
    /// The first event of a transaction or DDL statement.
    Gtid(Transaction),
    /// A statement: `BEGIN`, `COMMIT`, `XA …`, `SAVEPOINT …`, DDL, or DML that was not logged in
    /// row format.
    Query(Query),
    /// The statement that produced the following rows: MySQL's rows query event or MariaDB's
    /// annotate rows event.
    Statement(Bytes),
    /// Describes the columns of the table whose rows follow.
    TableMap(Arc<TableMap>),
    Rows(Rows),
    /// A transaction commit.
    Xid(u64),
    /// The end of an XA transaction's rows. Unless it is a one-phase commit, `XA COMMIT` or
    /// `XA ROLLBACK` follows as a separate transaction.
    XaPrepare {
        is_one_phase: bool,
        /// The XID as written in XA statements, such as `X'6162',X'',1`.
        xid: String,
    },
    /// The server has changes that are missing from the log.
    Incident(String),
    /// The server has nothing to send, or has skipped transactions, up to this position.
    Heartbeat {
        file: String,
        position: u64,
    },
    /// An intact event whose content cannot be decoded, with the reason. Later events can still be
    /// read.
    Unreadable(String),
    /// An event irrelevant to change capture, with its type code.
    Other(u8),
}

/// The start of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// `None` on MySQL without `gtid_mode`.
    pub gtid: Option<Gtid>,
    /// Whether the event implies `BEGIN`. On MariaDB it does, unless a standalone statement without
    /// a commit follows. On MySQL, `BEGIN` or `XA START` follows as a query event.
    pub is_begin: bool,
    /// Whether the statement is the start or the rollback of an `ALTER TABLE` that MariaDB logs in
    /// two phases (`binlog_alter_two_phase`). Only the commit phase changes the table.
    pub is_uncommitted_alter: bool,
    /// Commit time on the originating server, in microseconds since the Unix epoch. Available since
    /// MySQL 8.
    pub commit_time_us: Option<u64>,
}
