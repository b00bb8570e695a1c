//! Columns and values of a result set. Performs no I/O.

use super::cursor::{Cursor, Malformed, text};

/// Marker for a null value.
const NULL: u8 = 0xfb;

/// Column flags.
const NOT_NULL: u16 = 1;
const UNSIGNED: u16 = 32;
const ENUM: u16 = 256;
const AUTO_INCREMENT: u16 = 512;
const SET: u16 = 2048;

/// A row's values as strings; `None` represents null.
pub type Row = Vec<Option<String>>;

/// A column type. Text and binary columns share the same types and differ only in collation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColumnType {
    Tiny,
    Short,
    Medium,
    Long,
    LongLong,
    Float,
    Double,
    Decimal,
    Bit,
    Year,
    Date,
    Time,
    DateTime,
    Timestamp,
    /// `CHAR` and `BINARY`, and MariaDB's `UUID` and `INET6`.
    Char,
    VarChar,
    /// `TEXT` and `BLOB` of any size, and MariaDB's `JSON`.
    Blob,
    Enum,
    Set,
    Json,
    Geometry,
    Vector,
    Null,
    Other(u8),
}

impl ColumnType {
    /// Converts a protocol type code.
    pub(crate) fn from_code(code: u8) -> ColumnType {
        match code {
            1 => ColumnType::Tiny,
            2 => ColumnType::Short,
            3 => ColumnType::Long,
            4 => ColumnType::Float,
            5 => ColumnType::Double,
            6 => ColumnType::Null,
            7 | 17 => ColumnType::Timestamp,
            8 => ColumnType::LongLong,
            9 => ColumnType::Medium,
            10 | 14 => ColumnType::Date,
            11 | 19 => ColumnType::Time,
            12 | 18 => ColumnType::DateTime,
            13 => ColumnType::Year,
            15 | 253 => ColumnType::VarChar,
            16 => ColumnType::Bit,
            242 => ColumnType::Vector,
            245 => ColumnType::Json,
            246 => ColumnType::Decimal,
            247 => ColumnType::Enum,
            248 => ColumnType::Set,
            249..=252 => ColumnType::Blob,
            254 => ColumnType::Char,
            255 => ColumnType::Geometry,
            other => ColumnType::Other(other),
        }
    }
}

/// A result set column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// The column's name in the result set.
    pub name: String,
    /// The column's name in its table. Empty for an expression, as are `table` and `database`.
    pub original_name: String,
    pub table: String,
    pub database: String,
    pub kind: ColumnType,
    pub collation: u16,
    /// Maximum size in bytes of a value as sent, including the sign and decimal point. For `BIT`,
    /// the number of bits.
    pub length: u32,
    /// Number of digits after the decimal point.
    pub decimals: u8,
    pub flags: u16,
}

impl Column {
    pub(super) fn read(packet: &[u8]) -> Result<Column, Malformed> {
        let mut cursor = Cursor(packet);
        let _catalog = cursor.string()?;
        let database = cursor.string()?;
        let _alias = cursor.string()?;
        let table = cursor.string()?;
        let name = cursor.string()?;
        let original_name = cursor.string()?;
        let mut fixed = Cursor(cursor.string()?);
        let collation = fixed.u16()?;
        let length = fixed.u32()?;
        let code = fixed.u8()?;
        let flags = fixed.u16()?;
        let decimals = fixed.u8()?;
        let kind = match ColumnType::from_code(code) {
            ColumnType::Char if flags & ENUM != 0 => ColumnType::Enum,
            ColumnType::Char if flags & SET != 0 => ColumnType::Set,
            kind => kind,
        };
        Ok(Column {
            name: text(name),
            original_name: text(original_name),
            table: text(table),
            database: text(database),
            kind,
            collation,
            length,
            decimals,
            flags,
        })
    }

    pub fn is_unsigned(&self) -> bool {
        self.flags & UNSIGNED != 0
    }

    pub fn is_nullable(&self) -> bool {
        self.flags & NOT_NULL == 0
    }

    /// Returns true if the values have no character set, which applies to numbers and times as well
    /// as binary data.
    pub fn is_binary(&self) -> bool {
        self.collation == 63
    }

    pub fn is_auto_increment(&self) -> bool {
        self.flags & AUTO_INCREMENT != 0
    }
}

/// Iterates over a row's values without copying them. Each value is UTF-8 text or binary data;
/// `None` represents null.
#[derive(Clone, Debug)]
pub struct RawRow<'a>(Cursor<'a>);

impl<'a> RawRow<'a> {
    pub(super) fn read(packet: &'a [u8], column_count: usize) -> Result<RawRow<'a>, Malformed> {
        let row = RawRow(Cursor(packet));
        if row.clone().count() == column_count { Ok(row) } else { Err(Malformed) }
    }
}

impl<'a> Iterator for RawRow<'a> {
    type Item = Option<&'a [u8]>;

    #[inline]
    fn next(&mut self) -> Option<Option<&'a [u8]>> {
        match *self.0.0.first()? {
            NULL => self.0.u8().ok().map(|_| None),
            _ => self.0.string().ok().map(Some),
        }
    }
}
