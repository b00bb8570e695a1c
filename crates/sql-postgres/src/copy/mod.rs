//! The `COPY` statement, its options and its formats.

mod decoder;
mod encoder;
mod records;

use encoding_rs::{Encoding, UTF_8};
use ottla_sql::parser::Token;

use crate::error::{Error, Result, SqlState};
use crate::statement::{Cursor, text_of};
pub(crate) use decoder::{DecodedRow, RowDecoder};
pub(crate) use encoder::encode_line;

/// A `COPY` statement.
#[derive(Debug)]
pub(crate) struct CopyStatement {
    pub is_load: bool,
    /// The query to export, or an `INSERT` statement with the target and the columns of a load.
    pub sql: String,
    pub options: CopyOptions,
}

/// Whether the first line has the names of the columns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Header {
    Absent,
    Present,
    /// The names must be those of the columns.
    Matching,
}

/// The format of the data.
#[derive(Clone, Debug)]
pub(crate) struct CopyOptions {
    /// Otherwise, the format is PostgreSQL's `text`.
    pub is_csv: bool,
    pub delimiter: u8,
    pub quote: u8,
    pub null: String,
    pub header: Header,
    pub encoding: &'static Encoding,
}

impl CopyStatement {
    /// Returns `None` for any other kind of statement.
    pub fn parse(text: &str, mut cursor: Cursor<'_>) -> Result<Option<Self>> {
        if !cursor.eat("COPY") {
            return Ok(None);
        }
        let query = cursor.parenthesized();
        let table = if query.is_none() { table_name(&mut cursor)? } else { &[] };
        let table = text_of(text, table);
        let columns = cursor.parenthesized().map(|columns| text_of(text, columns));
        let is_load = query.is_none() && cursor.eat("FROM");
        if !is_load {
            cursor.expect("TO")?;
        }
        if !cursor.eat_any(&["STDIN", "STDOUT"]) {
            return Err(Error::unsupported(
                "COPY with a file or a program on the server is not supported. Use STDIN or \
                 STDOUT, or psql's \\copy.",
            ));
        }
        let sql = match (query, columns) {
            (Some(_), Some(_)) => return Err(cursor.unexpected()),
            (Some(query), None) => format!("{};", text_of(text, query)),
            (None, Some(columns)) if is_load => {
                format!("INSERT INTO {table} ({columns}) VALUES (NULL);")
            }
            (None, None) if is_load => format!("INSERT INTO {table} VALUES (NULL);"),
            (None, columns) => {
                format!("SELECT {} FROM {table};", columns.unwrap_or("*"))
            }
        };
        let options = CopyOptions::parse(cursor)?;
        if !is_load && options.encoding != UTF_8 {
            return Err(Error::unsupported(
                "An export in another encoding than UTF8 is not supported.",
            ));
        }
        Ok(Some(Self { is_load, sql, options }))
    }
}

fn table_name<'t>(cursor: &mut Cursor<'t>) -> Result<&'t [Token]> {
    let start = cursor.rest;
    cursor.value()?;
    while cursor.eat(".") {
        cursor.value()?;
    }
    Ok(&start[..start.len() - cursor.rest.len()])
}

impl CopyOptions {
    /// Parses options in parentheses, or in the older notation without them.
    fn parse(mut outer: Cursor<'_>) -> Result<Self> {
        outer.eat("WITH");
        let mut cursor = match outer.parenthesized() {
            Some(tokens) => outer.expect_end().map(|()| Cursor::new(tokens))?,
            None => outer,
        };
        let mut is_csv = false;
        let mut header = Header::Absent;
        let mut encoding = UTF_8;
        let mut delimiter = None;
        let mut quote = b'"';
        let mut escape = None;
        let mut null = None;
        while !cursor.is_at_end() {
            let name = if cursor.eat("FORMAT") {
                cursor.value()?.to_lowercase()
            } else {
                cursor.value()?
            };
            cursor.eat("AS");
            match &name[..] {
                "csv" => is_csv = true,
                "text" => is_csv = false,
                "header" if cursor.eat("MATCH") => header = Header::Matching,
                "header" => {
                    header = if is_off(&mut cursor) { Header::Absent } else { Header::Present }
                }
                "delimiter" => delimiter = Some(character(&mut cursor, &name)?),
                "quote" => quote = character(&mut cursor, &name)?,
                "escape" => escape = Some(character(&mut cursor, &name)?),
                "null" => null = Some(cursor.value()?),
                "encoding" => encoding = find_encoding(&cursor.value()?)?,
                _ => {
                    return Err(Error::unsupported(format!(
                        "COPY with {} is not supported. The options are FORMAT csv or text, \
                         HEADER, DELIMITER, QUOTE, NULL and ENCODING.",
                        name.to_uppercase()
                    )));
                }
            }
            cursor.eat(",");
        }
        if escape.is_some_and(|escape| escape != quote) {
            return Err(Error::unsupported("An ESCAPE that differs from QUOTE is not supported."));
        }
        let delimiter = delimiter.unwrap_or(if is_csv { b',' } else { b'\t' });
        let null = null.unwrap_or_else(|| if is_csv { "" } else { "\\N" }.to_owned());
        let is_separator = |byte: u8| [delimiter, b'\r', b'\n'].contains(&byte);
        if is_separator(quote) || null.bytes().any(|byte| is_separator(byte) || byte == quote) {
            let message = "DELIMITER, QUOTE and NULL must have different characters.";
            return Err(Error::new(SqlState::InvalidParameterValue, message));
        }
        Ok(Self { is_csv, delimiter, quote, null, header, encoding })
    }
}

/// Consumes an optional boolean, and returns true if it is false.
fn is_off(cursor: &mut Cursor<'_>) -> bool {
    let mut after = *cursor;
    let is_off = match after.value().as_deref() {
        Ok("false" | "off" | "0") => true,
        Ok("true" | "on" | "1") => false,
        _ => return false,
    };
    *cursor = after;
    is_off
}

fn character(cursor: &mut Cursor<'_>, option: &str) -> Result<u8> {
    match cursor.value()?.as_bytes() {
        [byte] if !byte.is_ascii_alphanumeric() && !b"\r\n\\.".contains(byte) => Ok(*byte),
        _ => Err(Error::new(
            SqlState::InvalidParameterValue,
            format!("{} must be one character, such as ';' or E'\\t'.", option.to_uppercase()),
        )),
    }
}

/// Finds an encoding by PostgreSQL's name, such as `WIN1252`, or by its standard name.
fn find_encoding(name: &str) -> Result<&'static Encoding> {
    let name = name.to_ascii_lowercase();
    let code_page = name.strip_prefix("win").map(|number| format!("windows-{number}"));
    let mut labels = code_page.iter().chain([&name]);
    labels.find_map(|label| Encoding::for_label_no_replacement(label.as_bytes())).ok_or_else(|| {
        Error::new(SqlState::InvalidParameterValue, format!("The encoding \"{name}\" is unknown."))
    })
}
