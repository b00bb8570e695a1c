//! Events of the binary log.

use std::sync::Arc;

use bytes::Bytes;

use super::{Gtid, GtidSet, Query, Rows, TableMap};

/// One event.
#[derive(Clone, Debug)]
pub struct Event {
    pub header: Header,
    pub body: Body,
}

/// Fields that all events have. Events in a compressed transaction have `size` and `next_position` of the whole.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Header {
    /// Seconds since 1970 at which the statement began; zero in events that the server makes up.
    pub timestamp: u32,
    /// Server on which the change was first made.
    pub server_id: u32,
    /// Bytes in the file.
    pub size: u32,
    /// Position behind the event, modulo 4 GiB. Zero in events that the server makes up, and from MariaDB 11.4 on in those
    /// between a GTID and its commit.
    pub next_position: u32,
    pub flags: u16,
}

impl Header {
    /// Position of the event in its file, if the header tells it. Meaningless for a heartbeat.
    pub fn position(&self) -> Option<u32> {
        self.next_position.checked_sub(self.size)
    }
}

/// Content of an event.
#[derive(Clone, Debug)]
pub enum Body {
    /// The events that follow are from this file and position. A stream begins with one.
    Rotate {
        file: String,
        position: u64,
    },
    /// First event of a file, sent also to a reader that begins further on.
    FormatDescription,
    /// Transactions in earlier files: MySQL's previous GTIDs, MariaDB's GTID list.
    PreviousGtids(GtidSet),
    /// First event of a transaction or of a change of a schema.
    Gtid(Transaction),
    /// A statement: `BEGIN`, `COMMIT`, `XA …`, `SAVEPOINT …`, a change of a schema, or one of rows that is not logged as rows.
    Query(Query),
    /// Statement that has caused the rows that follow: MySQL's rows query, MariaDB's annotation.
    Statement(Bytes),
    /// Columns of a table whose rows follow.
    TableMap(Arc<TableMap>),
    Rows(Rows),
    /// Commit of a transaction.
    Xid(u64),
    /// End of an XA transaction's rows. Unless it has one phase, `XA COMMIT` or `XA ROLLBACK` follows as a transaction of its own.
    XaPrepare {
        is_one_phase: bool,
        /// As those statements name it: `X'6162',X'',1`.
        xid: String,
    },
    /// The server has changes that are missing from the log.
    Incident(String),
    /// The server has nothing to send, or has skipped transactions, up to this position.
    Heartbeat {
        file: String,
        position: u64,
    },
    /// An intact event whose content cannot be decoded, with the reason. The events after it can be read.
    Unreadable(String),
    /// An event without meaning for a reader of rows, by its type.
    Other(u8),
}

/// Beginning of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// `None` on MySQL without `gtid_mode`.
    pub gtid: Option<Gtid>,
    /// True if the event stands for `BEGIN`, as on MariaDB unless a single statement without commit follows. On MySQL
    /// `BEGIN` or `XA START` follows as a query.
    pub is_begin: bool,
    /// Microseconds since 1970 of the commit on the first server, from MySQL 8 on.
    pub commit_time_us: Option<u64>,
}
