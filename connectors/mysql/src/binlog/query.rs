//! Query events, which hold the statements in the binary log.

use std::borrow::Cow;

use bytes::Bytes;

use super::Charset;
use crate::client::cursor::{Cursor, Malformed, text};

/// Bits of `sql_mode`.
const ANSI_QUOTES: u64 = 1 << 2;
const NO_BACKSLASH_ESCAPES: u64 = 1 << 20;
const STRICT_TRANS_TABLES: u64 = 1 << 21;
const STRICT_ALL_TABLES: u64 = 1 << 22;

/// Status variable codes, in the order in which they appear. Later variables are ignored.
const FLAGS: u8 = 0;
const SQL_MODE: u8 = 1;
const CATALOG: u8 = 6;
const AUTO_INCREMENT: u8 = 3;
const COLLATIONS: u8 = 4;

/// A statement and the session state in which it ran.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Query {
    /// Connection ID.
    pub thread: u32,
    /// The error code if the statement failed after making changes, otherwise zero.
    pub error_code: u16,
    /// Default database for unqualified names; may be empty.
    pub database: String,
    pub sql_mode: u64,
    /// A collation that identifies the character set of `statement`.
    pub collation: Option<u16>,
    /// Default collation for new databases.
    pub server_collation: Option<u16>,
    pub statement: Bytes,
}

impl Query {
    /// Reads an event whose fixed-size part is `extra_bytes` longer than in a plain query event.
    pub(super) fn read(body: &Bytes, extra_bytes: usize) -> Result<Query, Malformed> {
        let mut cursor = Cursor(body);
        let thread = cursor.u32()?;
        let _seconds = cursor.u32()?;
        let database_bytes = cursor.u8()?;
        let error_code = cursor.u16()?;
        let variables_bytes = cursor.u16()?;
        cursor.take(extra_bytes)?;
        let mut variables = Cursor(cursor.take(variables_bytes.into())?);
        let database = text(cursor.take(database_bytes.into())?);
        let _zero = cursor.u8()?;
        let statement = body.slice_ref(cursor.0);
        let mut query = Query { thread, error_code, database, statement, ..Query::default() };
        while let Ok(variable) = variables.u8() {
            match variable {
                FLAGS | AUTO_INCREMENT => _ = variables.u32()?,
                SQL_MODE => query.sql_mode = variables.u64()?,
                CATALOG => _ = variables.length_prefixed(1)?,
                COLLATIONS => {
                    query.collation = Some(variables.u16()?);
                    let _of_connection = variables.u16()?;
                    query.server_collation = Some(variables.u16()?);
                }
                _ => break,
            }
        }
        Ok(query)
    }

    /// Decodes the statement. An unknown character set is treated as UTF-8, which preserves ASCII
    /// characters.
    pub fn text(&self) -> Cow<'_, str> {
        // UTF-16 and UTF-32 cannot be client character sets.
        match self.collation.map(Charset::from_collation) {
            Some(Ok(charset @ Charset::Legacy(_))) => charset.decode(&self.statement),
            _ => Charset::Utf8.decode(&self.statement),
        }
    }

    /// Returns true if double quotes delimit identifiers rather than strings.
    pub fn has_ansi_quotes(&self) -> bool {
        self.sql_mode & ANSI_QUOTES != 0
    }

    /// Returns true if the server rejects a value that does not fit its column.
    pub fn is_strict(&self) -> bool {
        self.sql_mode & (STRICT_TRANS_TABLES | STRICT_ALL_TABLES) != 0
    }

    /// Returns true if a backslash in a string starts an escape sequence.
    pub fn has_backslash_escapes(&self) -> bool {
        self.sql_mode & NO_BACKSLASH_ESCAPES == 0
    }
}
