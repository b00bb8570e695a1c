//! Decodes binlog events from their bytes.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use bytes::{Buf as _, Bytes};

use super::compression::{Payload, inflate};
use super::transaction::{mariadb_gtid, mariadb_gtid_list, mysql_gtid, tagged_gtid, xa_prepare};
use super::{Body, Change, Event, GtidSet, Header, Query, Rows, TableMap};
use crate::client::cursor::{Cursor, Malformed, text};
use crate::client::{Flavor, MySqlError};

pub(super) const HEADER_BYTES: usize = 19;

/// Maximum number of table maps cached between statements, so that repeated maps are recognized.
const CACHED_TABLES_MAX: usize = 1024;
/// Hard limit on cached table maps, which also limits the number of tables in one statement.
const TABLES_MAX: usize = 16 * CACHED_TABLES_MAX;

/// Flag for an event that a reader may ignore.
const IGNORABLE: u16 = 0x80;
/// Flag for the last rows event of a statement.
const ENDS_STATEMENT: u16 = 1;
/// Rows event flag for a session with `foreign_key_checks=0`.
const NO_FOREIGN_KEY_CHECKS: u16 = 2;

/// Event types. MariaDB-specific types start at 160.
const QUERY: u8 = 2;
const ROTATE: u8 = 4;
const FORMAT_DESCRIPTION: u8 = 15;
const XID: u8 = 16;
const LOAD_QUERY: u8 = 18;
const TABLE_MAP: u8 = 19;
const INCIDENT: u8 = 26;
const HEARTBEAT: u8 = 27;
const ROWS_QUERY: u8 = 29;
const GTID: u8 = 33;
const ANONYMOUS_GTID: u8 = 34;
const PREVIOUS_GTIDS: u8 = 35;
const XA_PREPARE: u8 = 38;
const PARTIAL_UPDATE: u8 = 39;
const TRANSACTION_PAYLOAD: u8 = 40;
const TAGGED_GTID: u8 = 42;
const ANNOTATE_ROWS: u8 = 160;
const MARIADB_GTID: u8 = 162;
const MARIADB_GTID_LIST: u8 = 163;
const COMPRESSED_QUERY: u8 = 165;
/// Ignored events: stop, values and files for statement-based replication, group replication,
/// version 2 heartbeats, checkpoints, and encryption.
const IGNORED_EVENTS: [u8; 13] = [3, 5, 9, 11, 13, 14, 17, 28, 36, 37, 41, 161, 164];

/// Events that delimit transactions and files, or that may change a table's definition. No reader can continue without them.
const STRUCTURAL: [u8; 12] = [
    QUERY,
    COMPRESSED_QUERY,
    ROTATE,
    XID,
    XA_PREPARE,
    INCIDENT,
    GTID,
    ANONYMOUS_GTID,
    TAGGED_GTID,
    MARIADB_GTID,
    PREVIOUS_GTIDS,
    MARIADB_GTID_LIST,
];
/// The first MySQL version whose table maps have a sign bit for `YEAR` columns.
const YEAR_SIGN_VERSION: [u32; 3] = [8, 0, 22];

/// Decodes a binlog's events in order, keeping track of the file's format and the table maps.
pub struct Decoder {
    flavor: Flavor,
    has_checksums: bool,
    /// Whether the server that wrote the current file logs a sign bit for `YEAR` columns.
    year_has_sign: bool,
    /// Table maps and their raw bytes, by table ID.
    tables: HashMap<u64, (Vec<u8>, Arc<TableMap>)>,
    /// The compressed transaction being read, with its header.
    payload: Option<(Header, Payload)>,
}

impl Decoder {
    /// Creates a decoder that expects checksums until a format description event says otherwise.
    pub fn new(flavor: Flavor) -> Decoder {
        Decoder {
            flavor,
            has_checksums: true,
            year_has_sign: true,
            tables: HashMap::new(),
            payload: None,
        }
    }

    /// Decodes an event. For a compressed transaction, returns the first event;
    /// [`unpack`](Self::unpack) returns the rest.
    ///
    /// # Errors
    /// The event is corrupt. Malformed rows and unknown event types are returned as
    /// [`Body::Unreadable`] instead.
    pub fn decode(&mut self, mut event: Bytes) -> Result<Event, MySqlError> {
        let (kind, header) = read_header(&event)?;
        if kind == FORMAT_DESCRIPTION {
            // This event always ends with the checksum algorithm followed by a checksum.
            self.has_checksums = event.iter().nth_back(4) == Some(&1);
        } else if self.has_checksums {
            let (checked, checksum) = event.split_last_chunk::<4>().ok_or(Malformed)?;
            if crc_fast::crc32_iso_hdlc(checked) != u32::from_le_bytes(*checksum) {
                return Err(unreadable(kind, header, "its checksum is wrong"));
            }
            event.truncate(event.len() - 4);
        }
        let body = body_of(event)?;
        if kind == TRANSACTION_PAYLOAD {
            self.payload = Some((header, Payload::open(&body)?));
            return Ok(self.unpack()?.ok_or(Malformed)?);
        }
        self.event(kind, header, &body)
    }

    /// Returns the next event of the current compressed transaction, if any.
    ///
    /// # Errors
    /// Same as [`decode`](Self::decode).
    pub fn unpack(&mut self) -> Result<Option<Event>, MySqlError> {
        let Some((whole, payload)) = &mut self.payload else { return Ok(None) };
        let Some(event) = payload.event()? else {
            self.payload = None;
            return Ok(None);
        };
        let (kind, header) = read_header(&event)?;
        let header = Header { size: whole.size, next_position: whole.next_position, ..header };
        self.event(kind, header, &body_of(event)?).map(Some)
    }

    fn event(&mut self, kind: u8, header: Header, bytes: &Bytes) -> Result<Event, MySqlError> {
        let reason = match self.body(kind, header, bytes) {
            Ok(Some(body)) => return Ok(Event { header, body }),
            Ok(None) => "its type is unknown",
            Err(Malformed) => "it is malformed, or lacks its table map",
        };
        let error = unreadable(kind, header, reason);
        if STRUCTURAL.contains(&kind) {
            return Err(error);
        }
        Ok(Event { header, body: Body::Unreadable(error.to_string()) })
    }

    fn body(&mut self, kind: u8, header: Header, bytes: &Bytes) -> Result<Option<Body>, Malformed> {
        let mut cursor = Cursor(bytes);
        Ok(Some(match kind {
            TABLE_MAP => Body::TableMap(self.table_map(bytes)?),
            // Rows events, versions 1 and 2, uncompressed and compressed.
            23 | 30 | 166 | 169 => self.rows(kind, Change::Insert, bytes)?,
            24 | 31 | 167 | 170 | PARTIAL_UPDATE => self.rows(kind, Change::Update, bytes)?,
            25 | 32 | 168 | 171 => self.rows(kind, Change::Delete, bytes)?,
            QUERY => Body::Query(Query::read(bytes, 0)?),
            LOAD_QUERY => Body::Query(Query::read(bytes, 13)?),
            COMPRESSED_QUERY => {
                let query = Query::read(bytes, 0)?;
                Body::Query(Query { statement: inflate(&query.statement)?, ..query })
            }
            // Ignore the length in the first byte, which cannot exceed 255.
            ROWS_QUERY => Body::Statement(bytes.slice_ref(bytes.get(1..).ok_or(Malformed)?)),
            ANNOTATE_ROWS => Body::Statement(bytes.clone()),
            XID => Body::Xid(cursor.u64()?),
            XA_PREPARE => xa_prepare(cursor)?,
            GTID | ANONYMOUS_GTID => Body::Gtid(mysql_gtid(cursor, kind == ANONYMOUS_GTID)?),
            TAGGED_GTID => Body::Gtid(tagged_gtid(cursor)?),
            MARIADB_GTID => Body::Gtid(mariadb_gtid(cursor, header.server_id)?),
            PREVIOUS_GTIDS => Body::PreviousGtids(GtidSet::read(cursor)?),
            MARIADB_GTID_LIST => Body::PreviousGtids(mariadb_gtid_list(cursor)?),
            ROTATE => Body::Rotate { position: cursor.u64()?, file: text(cursor.0) },
            FORMAT_DESCRIPTION => {
                let _format = cursor.u16()?;
                let version = text(cursor.terminated());
                let numbers = version.split(['.', '-']).map_while(|part| part.parse::<u32>().ok());
                self.year_has_sign =
                    self.flavor == Flavor::MariaDb || numbers.ge(YEAR_SIGN_VERSION);
                Body::FormatDescription
            }
            HEARTBEAT => {
                Body::Heartbeat { file: text(bytes), position: header.next_position.into() }
            }
            INCIDENT => {
                let _number = cursor.u16()?;
                Body::Incident(text(cursor.length_prefixed(1).unwrap_or_default()))
            }
            _ if IGNORED_EVENTS.contains(&kind) || header.flags & IGNORABLE != 0 => {
                Body::Other(kind)
            }
            _ => return Ok(None),
        }))
    }

    fn table_map(&mut self, bytes: &[u8]) -> Result<Arc<TableMap>, Malformed> {
        let id = Cursor(bytes).number(6)?;
        match self.tables.get(&id) {
            Some((known, map)) if known == bytes => return Ok(Arc::clone(map)),
            None if self.tables.len() >= TABLES_MAX => return Err(Malformed),
            _ => {}
        }
        // If the new map is malformed, its rows must not be decoded with the previous one.
        self.tables.remove(&id);
        let map = Arc::new(TableMap::read(bytes, self.flavor, self.year_has_sign)?);
        self.tables.insert(id, (bytes.to_vec(), Arc::clone(&map)));
        Ok(map)
    }

    fn rows(&mut self, kind: u8, change: Change, bytes: &Bytes) -> Result<Body, Malformed> {
        let mut cursor = Cursor(bytes);
        let id = cursor.number(6)?;
        let flags = cursor.u16()?;
        let ends_statement = flags & ENDS_STATEMENT != 0;
        let checks_foreign_keys = flags & NO_FOREIGN_KEY_CHECKS == 0;
        if matches!(kind, 30..=32 | PARTIAL_UPDATE | 169..=171) {
            // Version 2 has partition data here. Its length includes the length field.
            let length = cursor.u16()?.checked_sub(2).ok_or(Malformed)?;
            cursor.take(length.into())?;
        }
        let column_count = usize::from(cursor.packed_as::<u16>()?);
        let bitmaps = if change == Change::Update { 2 } else { 1 };
        let present = bytes.slice_ref(cursor.take(bitmaps * column_count.div_ceil(8))?);
        let is_compressed = kind > COMPRESSED_QUERY;
        let images = if is_compressed { inflate(cursor.0)? } else { bytes.slice_ref(cursor.0) };
        let table = self.tables.get(&id).map(|(_, map)| Arc::clone(map));
        if ends_statement && self.tables.len() > CACHED_TABLES_MAX {
            self.tables.clear();
        }
        match table {
            Some(table) if table.columns.len() == column_count => {
                let is_partial = kind == PARTIAL_UPDATE;
                Ok(Body::Rows(Rows {
                    table,
                    change,
                    ends_statement,
                    checks_foreign_keys,
                    is_partial,
                    present,
                    images,
                }))
            }
            // Such an event only marks the end of a statement.
            None if images.is_empty() => Ok(Body::Other(kind)),
            _ => Err(Malformed),
        }
    }
}

impl fmt::Debug for Decoder {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Decoder({:?})", self.flavor)
    }
}

/// Reads an event's type and header.
fn read_header(event: &[u8]) -> Result<(u8, Header), Malformed> {
    let mut cursor = Cursor(event);
    let timestamp = cursor.u32()?;
    let kind = cursor.u8()?;
    let server_id = cursor.u32()?;
    let size = cursor.u32()?;
    let next_position = cursor.u32()?;
    let flags = cursor.u16()?;
    Ok((kind, Header { timestamp, server_id, size, next_position, flags }))
}

fn body_of(mut event: Bytes) -> Result<Bytes, Malformed> {
    if event.len() < HEADER_BYTES {
        return Err(Malformed);
    }
    event.advance(HEADER_BYTES);
    Ok(event)
}

#[cold]
fn unreadable(kind: u8, header: Header, reason: &str) -> MySqlError {
    let end = header.next_position;
    MySqlError::protocol(format!(
        "cannot read the event of type {kind} that ends at position {end} of the binary log: {reason}"
    ))
}
