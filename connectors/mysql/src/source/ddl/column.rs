//! Parses a column definition: its name, type and attributes. Performs no I/O.

use super::tokens::{Cursor, Token};
use crate::source::definition::{Column, DataType, type_names};

/// The default that represents `CURRENT_TIMESTAMP`, as in Debezium.
const EPOCH: &str = "1970-01-01 00:00:00";

/// A column as declared in a statement.
#[derive(Clone, Debug)]
pub struct DeclaredColumn {
    pub column: Column,
    pub is_primary: bool,
    pub is_unique: bool,
    /// Whether there is a default other than null, which may be an expression.
    pub has_default: bool,
    pub is_generated: bool,
    pub position: Option<ColumnPosition>,
}

/// The position to which a column is moved.
#[derive(Clone, Debug)]
pub enum ColumnPosition {
    First,
    After(String),
}

/// Parses a column's name, type and attributes.
///
/// # Errors
/// The type is unknown.
pub fn parse_column(mut cursor: Cursor<'_>) -> Result<DeclaredColumn, String> {
    let name = cursor.name().ok_or("a column has no name")?;
    let is_serial = cursor.is_at(&["SERIAL"]);
    let column = parse_type(name, &mut cursor)
        .ok_or_else(|| format!("the type of column {name} is not known"))?;
    let mut declared = DeclaredColumn {
        column,
        is_primary: false,
        is_unique: false,
        has_default: false,
        is_generated: false,
        position: None,
    };
    if is_serial {
        declared.make_serial();
    }
    // Partition options follow the last clause without a comma.
    while !cursor.0.is_empty() && !cursor.is_at(&["PARTITION BY"]) {
        declared.attribute(&mut cursor);
    }
    Ok(declared)
}

fn parse_type(name: &str, cursor: &mut Cursor<'_>) -> Option<Column> {
    let base = type_names().filter(|name| cursor.is_at(&[name])).max_by_key(|name| name.len())?;
    cursor.eat(base);
    let parts: Vec<Cursor<'_>> = cursor.group().into_iter().flat_map(Cursor::parts).collect();
    let number = |index: usize| parts.get(index).copied()?.name()?.parse::<u32>().ok();
    let mut is_unsigned = base == "SERIAL";
    let mut is_zerofill = false;
    while cursor.is_at(&["SIGNED", "UNSIGNED", "ZEROFILL"]) {
        cursor.eat("SIGNED");
        is_unsigned |= cursor.eat("UNSIGNED");
        is_zerofill |= cursor.eat("ZEROFILL");
    }
    let suffix = match (is_unsigned, is_zerofill) {
        (_, true) => " UNSIGNED ZEROFILL",
        (true, _) => " UNSIGNED",
        _ => "",
    };
    let type_name = format!("{}{suffix}", if base == "SERIAL" { "BIGINT" } else { base });
    let mut column = Column::new(name, &type_name, number(0), number(1))?;
    if matches!(column.data_type, DataType::Enum | DataType::Set) {
        column.labels = parts.into_iter().map(label).collect::<Option<_>>()?;
        let count = column.labels.len() as u32;
        let length = if column.data_type == DataType::Set { (count * 2).max(1) - 1 } else { 1 };
        column.length = Some(length);
        column.scale = None;
    }
    Some(column)
}

/// Parses an `ENUM` or `SET` label and removes its trailing spaces.
fn label(cursor: Cursor<'_>) -> Option<String> {
    let [Token::Text(text)] = cursor.0 else { return None };
    Some(text.trim_end_matches(' ').to_owned())
}

impl DeclaredColumn {
    fn make_serial(&mut self) {
        self.column.is_optional = false;
        self.column.is_auto_increment = true;
        self.is_unique = true;
    }

    /// Parses an attribute, or skips one token.
    fn attribute(&mut self, cursor: &mut Cursor<'_>) {
        let column = &mut self.column;
        if let Some(charset) = cursor.charset() {
            if column.has_characters() && column.charset.is_none() {
                column.charset = charset;
            }
        } else if let Some((_, charset)) =
            [("ASCII", "latin1"), ("UNICODE", "ucs2"), ("BYTE", "binary")]
                .into_iter()
                .find(|(keyword, _)| cursor.eat(keyword))
        {
            column.charset = Some(charset.to_owned());
        } else if cursor.eat("NOT NULL") {
            column.is_optional = false;
        } else if cursor.eat("AUTO_INCREMENT") {
            column.is_optional = false;
            column.is_auto_increment = true;
        } else if cursor.eat("SERIAL DEFAULT VALUE") {
            self.make_serial();
        } else if cursor.eat("DEFAULT") {
            self.has_default = !cursor.is_at(&["NULL"]);
            column.default = parse_default(cursor, column);
        } else if cursor.eat("AS") {
            self.is_generated = true;
        } else if cursor.eat_any(&["UNIQUE KEY", "UNIQUE"]) {
            self.is_unique = true;
        } else if cursor.eat_any(&["PRIMARY KEY", "KEY"]) {
            self.is_primary = true;
        } else if cursor.eat("FIRST") {
            self.position = Some(ColumnPosition::First);
        } else if cursor.eat("AFTER") {
            self.position = cursor.name().map(|name| ColumnPosition::After(name.to_owned()));
        } else if cursor.eat_any(&["REFERENCES", "CONSTRAINT"]) || cursor.symbol('.') {
            // A name may look like an attribute.
            cursor.name();
        } else if !cursor.eat_any(&["SET DEFAULT", "COLUMN_FORMAT DEFAULT", "STORAGE DEFAULT"]) {
            cursor.take();
        }
    }
}

/// Parses a default value. Returns `None` for null and for expressions.
pub fn parse_default(cursor: &mut Cursor<'_>, column: &Column) -> Option<String> {
    let sign = if cursor.symbol('-') { "-" } else { "" };
    cursor.symbol('+');
    let point = if cursor.symbol('.') { "0." } else { "" };
    let is_bit = column.data_type == DataType::Bit;
    let bits = |digits: &str, radix| {
        let bits = u64::from_str_radix(digits, radix).ok().filter(|_| is_bit);
        bits.map(|bits| format!("{bits:b}"))
    };
    let word = match cursor.take()? {
        Token::Text(text) => return (!is_bit).then(|| text.clone()),
        Token::Word(word) => word,
        _ => return None,
    };
    let lower = word.to_ascii_lowercase();
    if let Some(Token::Text(text)) = cursor.0.first() {
        // The word is the literal's prefix: `b'01'`, `_utf8mb4'a'`, `DATE '2020-01-01'`.
        return match lower.as_str() {
            "b" => bits(text, 2),
            "x" => bits(text, 16),
            _ => Some(text.clone()),
        };
    }
    let is_timestamp = matches!(column.data_type, DataType::DateTime | DataType::Timestamp);
    match (lower.as_str(), lower.split_at_checked(2)) {
        ("current_timestamp" | "now" | "localtime" | "localtimestamp", _) => {
            is_timestamp.then(|| EPOCH.to_owned())
        }
        ("true" | "false", _) => Some(word.clone()),
        (_, Some(("0b", digits))) => bits(digits, 2),
        (_, Some(("0x", digits))) => bits(digits, 16),
        _ if is_bit => bits(word, 10),
        _ if word.starts_with(|first: char| first.is_ascii_digit()) => {
            Some(format!("{sign}{point}{word}"))
        }
        _ => None,
    }
}
