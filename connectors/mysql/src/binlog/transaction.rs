//! Parses the events that begin or prepare a transaction, or that list earlier transactions.

use super::{Body, Gtid, GtidSet, Transaction};
use crate::client::cursor::{Cursor, Malformed, text};
use crate::client::push_bytes;

/// MariaDB flag for a standalone statement, which has no commit event.
const STANDALONE: u8 = 1;
/// MariaDB flag for an event that has a group commit ID.
const GROUP_COMMIT: u8 = 2;
/// MariaDB flags for the two phases of an XA transaction, whose events have an XID.
const XA: u8 = 64 | 128;
/// MariaDB's extra flags for the phases of an `ALTER TABLE`.
const START_ALTER: u8 = 2;
const ROLLBACK_ALTER: u8 = 8;
/// Bit in MySQL's commit time indicating that the originating server's commit time follows.
const HAS_ORIGINAL_TIME: u64 = 1 << 55;

/// Parses MySQL's GTID event or anonymous GTID event.
pub fn mysql_gtid(mut cursor: Cursor<'_>, is_anonymous: bool) -> Result<Transaction, Malformed> {
    let _flags = cursor.u8()?;
    let source = cursor.array()?;
    let number = cursor.u64()?;
    let gtid = (!is_anonymous).then(|| Gtid::MySql { source, tag: String::new(), number });
    // On older servers, the event ends just before or after the logical clock.
    let commit_time_us = match cursor.take(17).and_then(|_| cursor.number(7)) {
        Ok(time_us) if time_us & HAS_ORIGINAL_TIME != 0 => Some(cursor.number(7)?),
        time_us => time_us.ok(),
    };
    Ok(Transaction { gtid, is_begin: false, is_uncommitted_alter: false, commit_time_us })
}

/// Parses MySQL's tagged GTID event: a version, a size, a field count, and then the fields, each
/// prefixed with its ID.
pub fn tagged_gtid(mut cursor: Cursor<'_>) -> Result<Transaction, Malformed> {
    let cursor = &mut cursor;
    let _head = (varint(cursor)?, varint(cursor)?, varint(cursor)?);
    let mut source = [0; 16];
    let mut tag = String::new();
    let mut number = 0;
    let mut commit_time_us = None;
    while !cursor.is_empty() {
        match varint(cursor)? {
            // Flags and the logical clock.
            0 | 4 | 5 => _ = varint(cursor)?,
            1 => {
                for byte in &mut source {
                    *byte = varint(cursor)? as u8;
                }
            }
            // The lowest bit is the sign.
            2 => number = varint(cursor)? >> 1,
            3 => {
                let length = varint(cursor)?;
                tag = text(cursor.take(length as usize)?);
            }
            // The commit time on this server, then on the originating server if different.
            6 | 7 => commit_time_us = Some(varint(cursor)?),
            _ => break,
        }
    }
    if number == 0 {
        return Err(Malformed);
    }
    Ok(Transaction {
        gtid: Some(Gtid::MySql { source, tag, number }),
        is_begin: false,
        is_uncommitted_alter: false,
        commit_time_us,
    })
}

/// Reads a variable-length integer whose first byte has one trailing 1 bit per additional byte.
fn varint(cursor: &mut Cursor<'_>) -> Result<u64, Malformed> {
    match cursor.0.first().ok_or(Malformed)?.trailing_ones() as usize + 1 {
        9 => cursor.u8().and_then(|_| cursor.u64()),
        size => Ok(cursor.number(size)? >> size),
    }
}

pub fn mariadb_gtid(mut cursor: Cursor<'_>, server: u32) -> Result<Transaction, Malformed> {
    let sequence = cursor.u64()?;
    let domain = cursor.u32()?;
    let flags = cursor.u8()?;
    let gtid = Some(Gtid::MariaDb { domain, server, sequence });
    if flags & GROUP_COMMIT != 0 {
        let _commit_id = cursor.u64()?;
    }
    // An event without extra flags ends here, or is padded with zeros.
    let is_uncommitted_alter = flags & XA == 0
        && cursor.u8().is_ok_and(|extra| extra & (START_ALTER | ROLLBACK_ALTER) != 0);
    Ok(Transaction {
        gtid,
        is_begin: flags & STANDALONE == 0,
        is_uncommitted_alter,
        commit_time_us: None,
    })
}

/// Parses MariaDB's list of the last GTID per domain and server. Within a domain, the newest comes
/// last.
pub fn mariadb_gtid_list(mut cursor: Cursor<'_>) -> Result<GtidSet, Malformed> {
    let mut set = GtidSet::default();
    // The highest bits are flags.
    for _ in 0..cursor.u32()? & 0x0fff_ffff {
        let domain = cursor.u32()?;
        let server = cursor.u32()?;
        let sequence = cursor.u64()?;
        set.add(&Gtid::MariaDb { domain, server, sequence });
    }
    Ok(set)
}

pub fn xa_prepare(mut cursor: Cursor<'_>) -> Result<Body, Malformed> {
    let is_one_phase = cursor.u8()? != 0;
    let format = cursor.u32()? as i32;
    let mut xid = String::new();
    for length in [cursor.u32()?, cursor.u32()?] {
        push_bytes(&mut xid, cursor.take(length as usize)?);
        xid.push(',');
    }
    Ok(Body::XaPrepare { is_one_phase, xid: format!("{xid}{format}") })
}
