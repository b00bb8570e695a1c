//! Table maps, which describe a table's columns at the time its rows were logged.
//!
//! Column types are always present. `binlog_row_metadata=MINIMAL` adds signedness and collations;
//! `FULL` also adds column names, `ENUM` and `SET` labels, and the primary key.

use super::Charset;
use crate::client::cursor::{Cursor, Malformed, text};
use crate::client::{ColumnType, Flavor};

/// Maximum number of columns in a table.
const COLUMNS_MAX: usize = 4096;
/// Maximum number of labels in an `ENUM`.
const LABELS_MAX: usize = 65_535;

/// Type codes of MariaDB's `COMPRESSED` columns.
pub(super) const COMPRESSED_BLOB: u8 = 140;
pub(super) const COMPRESSED_VARCHAR: u8 = 141;

/// Optional metadata fields.
const SIGNS: u8 = 1;
const DEFAULT_COLLATION: u8 = 2;
const COLLATIONS: u8 = 3;
const NAMES: u8 = 4;
const SET_LABELS: u8 = 5;
const ENUM_LABELS: u8 = 6;
const GEOMETRIES: u8 = 7;
const KEY: u8 = 8;
const KEY_WITH_PREFIXES: u8 = 9;
const DEFAULT_LABEL_COLLATION: u8 = 10;
const LABEL_COLLATIONS: u8 = 11;
const VISIBILITY: u8 = 12;
const DIMENSIONS: u8 = 13;

/// Describes the table for the rows events that follow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableMap {
    /// The ID by which rows events refer to the table. Valid until the server closes the table.
    pub id: u64,
    pub database: String,
    pub table: String,
    pub columns: Vec<TableColumn>,
    /// Indexes of the primary key columns, in key order; empty without full metadata.
    pub primary_key: Vec<usize>,
}

/// A column in a table map. `None` means that the server did not log that metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableColumn {
    pub kind: ColumnType,
    pub is_nullable: bool,
    /// Maximum length: in bytes for `Char`, `VarChar` and `Blob`, in bits for `Bit`, and in digits
    /// for `Decimal`.
    pub length: u32,
    /// Number of fractional digits in a decimal or time.
    pub scale: u8,
    pub name: Option<String>,
    pub is_unsigned: Option<bool>,
    /// Collation ID; see [`Charset::from_collation`].
    pub collation: Option<u16>,
    /// Labels of an `Enum` or `Set`. Empty without full metadata, or if non-ASCII labels use an
    /// unsupported character set.
    pub labels: Vec<String>,
    /// Geometry type: 0 any, 1 point, 2 line string, 3 polygon, 4 to 6 their `MULTI` variants, 7
    /// collection.
    pub geometry: Option<u8>,
    /// Number of floats in a vector.
    pub dimensions: Option<u32>,
    pub is_visible: bool,
    /// Size in bytes of a value's length prefix, or of the value itself for `Bit`, `Enum` and
    /// `Set`.
    pub(super) size: u8,
    /// True for a temporal column in the format used before MySQL 5.6.
    pub(super) is_old: bool,
}

impl TableMap {
    /// Returns true if the server logged the column names.
    pub fn has_names(&self) -> bool {
        self.columns.iter().all(|column| column.name.is_some())
    }

    pub(super) fn read(
        body: &[u8],
        flavor: Flavor,
        year_has_sign: bool,
    ) -> Result<TableMap, Malformed> {
        let mut cursor = Cursor(body);
        let id = cursor.number(6)?;
        let _flags = cursor.u16()?;
        let database = text(cursor.length_prefixed(1)?);
        let _zero = cursor.u8()?;
        let table = text(cursor.length_prefixed(1)?);
        let _zero = cursor.u8()?;
        let codes = cursor.string()?;
        let mut details = Cursor(cursor.string()?);
        if codes.len() > COLUMNS_MAX {
            return Err(Malformed);
        }
        let nullable = cursor.take(codes.len().div_ceil(8))?;
        let mut map =
            TableMap { id, database, table, columns: Vec::new(), primary_key: Vec::new() };
        let mut is_understood = true;
        for (index, code) in codes.iter().enumerate() {
            let mut column = TableColumn::new(*code, has_bit(nullable, index));
            // The metadata after an unknown type cannot be parsed. This is an error only if the
            // table's rows are read.
            is_understood = is_understood && column.read_details(&mut details)?;
            map.columns.push(column);
        }
        while is_understood && !cursor.is_empty() {
            map.read_field(cursor.u8()?, Cursor(cursor.string()?), flavor, year_has_sign)?;
        }
        Ok(map)
    }

    fn read_field(
        &mut self,
        field: u8,
        mut value: Cursor<'_>,
        flavor: Flavor,
        year_has_sign: bool,
    ) -> Result<(), Malformed> {
        if field == KEY || field == KEY_WITH_PREFIXES {
            while !value.is_empty() {
                let index = value.packed_as()?;
                if index >= self.columns.len() || self.primary_key.len() == self.columns.len() {
                    return Err(Malformed);
                }
                self.primary_key.push(index);
                if field == KEY_WITH_PREFIXES {
                    value.packed()?;
                }
            }
            return Ok(());
        }
        let mut columns: Vec<&mut TableColumn> = self
            .columns
            .iter_mut()
            .filter(|column| applies_to(field, column.kind, flavor, year_has_sign))
            .collect();
        let has_default = field == DEFAULT_COLLATION || field == DEFAULT_LABEL_COLLATION;
        let default = if has_default { Some(value.packed_as()?) } else { None };
        for (index, column) in columns.iter_mut().enumerate() {
            // These bitmaps start with the most significant bit.
            let is_set = has_bit(value.0, index ^ 7);
            match field {
                SIGNS => column.is_unsigned = Some(is_set),
                VISIBILITY => column.is_visible = is_set,
                COLLATIONS | LABEL_COLLATIONS => column.collation = Some(value.packed_as()?),
                NAMES => column.name = Some(text(value.string()?)),
                SET_LABELS | ENUM_LABELS => column.read_labels(&mut value)?,
                GEOMETRIES => column.geometry = Some(value.packed_as()?),
                DIMENSIONS => column.dimensions = Some(value.packed_as()?),
                _ => column.collation = default,
            }
        }
        while has_default && !value.is_empty() {
            let column = columns.get_mut(value.packed_as::<usize>()?).ok_or(Malformed)?;
            column.collation = Some(value.packed_as()?);
        }
        Ok(())
    }
}

impl TableColumn {
    fn new(code: u8, is_nullable: bool) -> TableColumn {
        TableColumn {
            kind: ColumnType::from_code(code),
            is_nullable,
            length: 0,
            scale: 0,
            name: None,
            is_unsigned: None,
            collation: None,
            labels: Vec::new(),
            geometry: None,
            dimensions: None,
            is_visible: true,
            size: 0,
            is_old: matches!(code, 7 | 11 | 12),
        }
    }

    /// Reads the type-specific sizes. Returns false if the type is unknown.
    fn read_details(&mut self, details: &mut Cursor<'_>) -> Result<bool, Malformed> {
        use ColumnType::*;
        match self.kind {
            Tiny | Short | Medium | Long | LongLong | Year | Date | Null => {}
            Time | DateTime | Timestamp if self.is_old => {}
            Time | DateTime | Timestamp => self.scale = details.u8()?,
            Float | Double => _ = details.u8()?,
            Decimal => {
                self.length = details.u8()?.into();
                self.scale = details.u8()?;
            }
            Bit => {
                self.length = u32::from(details.u8()?) + 8 * u32::from(details.u8()?);
                self.size = self.length.div_ceil(8).min(9) as u8;
            }
            VarChar | Other(COMPRESSED_VARCHAR) => self.set_length(details.u16()?),
            Char | Enum | Set => {
                // The real type comes first, with two high bits of the length folded into it.
                let [code, low] = details.array()?;
                self.kind = ColumnType::from_code(code | 0x30);
                match self.kind {
                    Enum | Set => self.size = low,
                    _ => self.set_length((u16::from(!code & 0x30) << 4) | u16::from(low)),
                }
            }
            Blob | Json | Geometry | Vector | Other(COMPRESSED_BLOB) => {
                self.size =
                    Some(details.u8()?).filter(|size| (1..=4).contains(size)).ok_or(Malformed)?;
                self.length = u32::MAX >> (32 - 8 * self.size);
            }
            Other(_) => return Ok(false),
        }
        if self.size > 8 { Err(Malformed) } else { Ok(true) }
    }

    fn set_length(&mut self, length: u16) {
        self.length = length.into();
        self.size = if length > 255 { 2 } else { 1 };
    }

    fn read_labels(&mut self, value: &mut Cursor<'_>) -> Result<(), Malformed> {
        let count = Some(value.packed_as::<usize>()?).filter(|count| *count <= LABELS_MAX);
        let labels =
            (0..count.ok_or(Malformed)?).map(|_| value.string()).collect::<Result<Vec<_>, _>>()?;
        let charset = match self.collation.map(Charset::from_collation) {
            Some(Ok(charset)) => charset,
            _ if labels.iter().all(|label| label.is_ascii()) => Charset::Ascii,
            _ => return Ok(()),
        };
        self.labels = labels.into_iter().map(|label| charset.decode(label).into_owned()).collect();
        Ok(())
    }
}

/// Returns true if an optional metadata field has an entry for columns of this type.
fn applies_to(field: u8, kind: ColumnType, flavor: Flavor, year_has_sign: bool) -> bool {
    use ColumnType::*;
    match field {
        SIGNS if kind == Year => year_has_sign,
        SIGNS => matches!(kind, Tiny | Short | Medium | Long | LongLong | Float | Double | Decimal),
        DEFAULT_COLLATION | COLLATIONS => match kind {
            Char | VarChar | Blob | Vector | Other(COMPRESSED_BLOB | COMPRESSED_VARCHAR) => true,
            Geometry => flavor == Flavor::MariaDb,
            _ => false,
        },
        DEFAULT_LABEL_COLLATION | LABEL_COLLATIONS => matches!(kind, Enum | Set),
        NAMES | VISIBILITY => true,
        SET_LABELS => kind == Set,
        ENUM_LABELS => kind == Enum,
        GEOMETRIES => kind == Geometry,
        DIMENSIONS => kind == Vector,
        _ => false,
    }
}

/// Tests a bit in a bitmap that starts with the least significant bit.
#[inline]
pub(super) fn has_bit(bitmap: &[u8], index: usize) -> bool {
    bitmap.get(index / 8).is_some_and(|byte| byte & (1 << (index % 8)) != 0)
}
