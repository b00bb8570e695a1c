//! Encodes query results in the supported response formats.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_sql::datum::Datum;
use ottla_sql::formats::codec::{CodecRef, Layout, codec};
use ottla_sql::formats::protobuf::client_text;
use ottla_sql::formats::{Format, FormatKind};
use ottla_sql::json::Json;
use ottla_sql::schemas::MemorySchemas;
use ottla_sql::stored::write_row;
use ottla_sql::types::{Column, SqlType, column_list};

use super::{Answer, Item, Rows};
use crate::error::{Refusal, SERVER_ERROR};
use crate::json::{datum, number, object, text, texts};

/// A response format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Style {
    /// One array of objects, each with a header, a row or a message: `application/vnd.ksql.v1+json`.
    Objects,
    /// Like `Objects`, with Protobuf rows: `application/vnd.ksql.v1+protobuf`.
    Protobuf,
    /// A header line that describes the columns, then one line per row:
    /// `application/vnd.ksqlapi.delimited.v1`.
    Lines,
    /// Like `Lines`, but as a single array: `application/json`.
    Array,
    /// The internal format for forwarded queries: [`STORED`].
    Stored,
}

/// Content type of rows for other servers.
pub(crate) const STORED: &str = "application/vnd.ottla.rows";

impl Style {
    pub fn content_type(self) -> &'static str {
        match self {
            Self::Objects => "application/vnd.ksql.v1+json",
            Self::Protobuf => "application/vnd.ksql.v1+protobuf",
            Self::Lines => "application/vnd.ksqlapi.delimited.v1",
            Self::Array => "application/json",
            Self::Stored => STORED,
        }
    }
}

/// Encodes the items of a result.
pub(crate) struct Encoder {
    style: Style,
    /// Whether each item is immediately followed by its separator, so that a line-based client need
    /// not wait for the next item.
    is_live: bool,
    /// Whether the client requested warnings. ksqlDB's clients reject unknown items.
    sends_warnings: bool,
    protobuf: Option<CodecRef>,
    has_ended: bool,
}

impl Encoder {
    /// Returns the encoder and the start of the response.
    pub fn begin(style: Style, answer: &Answer, sends_warnings: bool) -> (Self, String) {
        let is_live = matches!(answer.rows, Rows::Live(_));
        let mut encoder = Self { style, is_live, sends_warnings, protobuf: None, has_ended: false };
        let id = text(&answer.id);
        let head = match style {
            Style::Objects => {
                let schema = text(column_list(&answer.columns));
                object([("header", object([("queryId", id), ("schema", schema)]))])
            }
            Style::Protobuf => {
                let columns: Vec<(String, SqlType)> = answer
                    .columns
                    .iter()
                    .map(|column| (column.name.clone(), column.kind.clone()))
                    .collect();
                let layout = Layout { columns: &columns, is_bare: false, subject: "" };
                let format = Format::from(FormatKind::ProtobufNosr);
                encoder.protobuf =
                    codec(&format, &layout, &(Arc::new(MemorySchemas::default()) as _)).ok();
                let schema = text(client_text(&columns));
                object([("header", object([("queryId", id), ("protoSchema", schema)]))])
            }
            Style::Stored => return (encoder, String::new()),
            Style::Lines | Style::Array => object([
                ("queryId", id),
                ("columnNames", texts(answer.columns.iter().map(|column: &Column| &column.name))),
                ("columnTypes", texts(answer.columns.iter().map(|column| column.kind.to_string()))),
            ]),
        };
        let begin = match style {
            Style::Lines => format!("{head}\n"),
            _ if is_live && style != Style::Array => format!("[{head},\n"),
            _ => format!("[{head}"),
        };
        (encoder, begin)
    }

    pub fn style(&self) -> Style {
        self.style
    }

    /// Encodes one item.
    pub fn item(&mut self, item: &Item) -> String {
        if self.style == Style::Stored {
            return match item {
                Item::Row(row) => format!("{}\n", STANDARD.encode(write_row(&row.columns))),
                Item::Warning(warning) => format!("{}\n", object([("warning", warning.to_json())])),
                Item::KeyFound(index) => format!("{}\n", object([("keyFound", number(index))])),
                Item::Final(_) | Item::Error(_) => String::new(),
            };
        }
        let json = match (item, self.style) {
            (Item::Row(row), Style::Lines | Style::Array) => {
                Json::Array(row.columns.iter().map(datum).collect())
            }
            (Item::Row(row), _) => {
                let content = match &self.protobuf {
                    Some(codec) => {
                        let bytes = codec.write(&row.columns).unwrap_or_default();
                        ("protobufBytes", text(STANDARD.encode(bytes)))
                    }
                    None => ("columns", Json::Array(row.columns.iter().map(datum).collect())),
                };
                let mut row_members = object([content]);
                if let (Json::Object(members), true) = (&mut row_members, row.is_tombstone) {
                    members.push(("tombstone".to_owned(), Json::Boolean(true)));
                }
                object([("row", row_members)])
            }
            (Item::Final(message), Style::Objects | Style::Protobuf) => {
                return self.last(&object([("finalMessage", text(*message))]));
            }
            (Item::Warning(warning), _) if self.sends_warnings => {
                object([("warning", warning.to_json())])
            }
            (Item::Final(_) | Item::Warning(_) | Item::KeyFound(_), _) => return String::new(),
            (Item::Error(message), style) => {
                let error = Refusal::new(SERVER_ERROR, message).json();
                if matches!(style, Style::Objects | Style::Protobuf) {
                    return self.last(&object([("errorMessage", error)]));
                }
                error
            }
        };
        match self.style {
            Style::Lines => format!("{json}\n"),
            _ if self.is_live && self.style != Style::Array => format!("{json},\n"),
            _ => format!(",\n{json}"),
        }
    }

    /// Encodes the message that ends the result.
    fn last(&mut self, message: &Json) -> String {
        self.has_ended = true;
        let separator = if self.is_live { "" } else { ",\n" };
        format!("{separator}{message}]\n")
    }

    /// Returns the text that closes the response.
    pub fn end(&self) -> &'static str {
        match self.style {
            Style::Lines | Style::Stored => "",
            _ if self.has_ended => "",
            _ => "]\n",
        }
    }
}

/// Encodes a row as a standalone WebSocket message.
pub(crate) fn row(columns: &[Datum]) -> Json {
    object([("row", object([("columns", Json::Array(columns.iter().map(datum).collect()))]))])
}

#[cfg(test)]
mod tests {
    use ottla_sql::engine::ResultRow;

    use super::*;

    fn written(style: Style, rows: Rows, items: &[Item]) -> String {
        let columns = vec![Column::key("K", SqlType::String), Column::value("N", SqlType::Bigint)];
        let answer = Answer { id: "q".to_owned(), columns, rows };
        let (mut encoder, mut text) = Encoder::begin(style, &answer, false);
        items.iter().for_each(|item| text += &encoder.item(item));
        text + encoder.end()
    }

    #[test]
    fn all_response_formats_are_complete() {
        let columns = vec![Datum::text("a"), Datum::Bigint(1)];
        let items = [Item::Row(ResultRow { columns, is_tombstone: false })];
        let table = || Rows::Table(tokio::sync::mpsc::channel(1).1);
        let ready = written(Style::Objects, table(), &items);
        let header = "[{\"header\":{\"queryId\":\"q\",\"schema\":\"`K` STRING KEY, `N` BIGINT\"}}";
        assert_eq!(ready, format!("{header},\n{{\"row\":{{\"columns\":[\"a\",1]}}}}]\n"));
        let (_sender, receiver) = tokio::sync::mpsc::channel(1);
        let last = [items[0].clone(), Item::Final("Limit Reached")];
        let live = written(Style::Objects, Rows::Live(receiver), &last);
        assert!(
            live.starts_with(&format!("{header},\n")) && Json::parse_exact(&live).is_ok(),
            "{live}"
        );
        let failed = [items[0].clone(), Item::Error("gone".to_owned())];
        for style in [Style::Objects, Style::Protobuf, Style::Array] {
            let failed = written(style, table(), &failed);
            assert!(Json::parse_exact(&failed).is_ok() && failed.contains("gone"), "{failed}");
        }
        let lines = written(Style::Lines, table(), &items);
        assert_eq!(lines.lines().nth(1), Some("[\"a\",1]"));
        assert!(Json::parse_exact(written(Style::Array, table(), &items)).is_ok());
    }
}
