//! Encodes query results in the supported response formats.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_sql::SqlState;
use ottla_sql::datetime::Zone;
use ottla_sql::datum::Datum;
use ottla_sql::formats::codec::{CodecRef, Layout, codec};
use ottla_sql::formats::protobuf::client_schema;
use ottla_sql::formats::{Format, FormatKind};
use ottla_sql::json::Json;
use ottla_sql::schemas::MemorySchemas;
use ottla_sql::stored::write_row;
use ottla_sql::types::{Column, SqlType, column_list};

use super::notices::Notices;
use super::warnings::Warning;
use super::{QueryResult, ResultItem, RowStream};
use crate::json::{number, object, rest_datum, strings, text};
use crate::views::offsets::frontier_to_json;

/// A response format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ResponseFormat {
    /// A single array of objects, each with a header, a row or a message:
    /// `application/vnd.ksql.v1+json`.
    Objects,
    /// Like `Objects`, with Protobuf rows: `application/vnd.ksql.v1+protobuf`.
    Protobuf,
    /// A header line that describes the columns, then one line per row:
    /// `application/vnd.ksqlapi.delimited.v1`.
    Lines,
    /// Like `Lines`, but as a single array: `application/json`.
    Array,
    /// The internal format for forwarded queries: [`INTERNAL_CONTENT_TYPE`].
    Internal,
}

/// Content type for rows sent to other servers.
pub(crate) const INTERNAL_CONTENT_TYPE: &str = "application/vnd.ottla.rows";

impl ResponseFormat {
    pub fn content_type(self) -> &'static str {
        match self {
            Self::Objects => "application/vnd.ksql.v1+json",
            Self::Protobuf => "application/vnd.ksql.v1+protobuf",
            Self::Lines => "application/vnd.ksqlapi.delimited.v1",
            Self::Array => "application/json",
            Self::Internal => INTERNAL_CONTENT_TYPE,
        }
    }
}

/// The optional items that a client has requested. ksqlDB's clients reject unknown items.
#[derive(Clone, Copy, Default)]
pub(crate) struct Extras {
    /// Skipped records and failed expressions.
    pub warnings: bool,
    /// The progress of a one-time query.
    pub progress: bool,
    /// The end of a subscription's initial rows.
    pub snapshot_end: bool,
}

/// Encodes result items.
pub(crate) struct Encoder {
    response_format: ResponseFormat,
    /// Whether each item is immediately followed by its separator, so that a line-based client need
    /// not wait for the next item.
    is_live: bool,
    is_subscription: bool,
    zone: Option<Zone>,
    extras: Extras,
    notices: Notices,
    protobuf: Option<CodecRef>,
    has_ended: bool,
}

impl Encoder {
    /// Returns the encoder and the start of the response.
    pub fn begin(
        response_format: ResponseFormat,
        result: &QueryResult,
        extras: Extras,
    ) -> (Self, String) {
        let is_live = matches!(result.rows, RowStream::Live(_) | RowStream::LiveGroups(_));
        let notices = Notices::default();
        let mut encoder = Self {
            response_format,
            is_live,
            is_subscription: result.is_subscription,
            zone: result.zone.clone(),
            extras,
            notices,
            protobuf: None,
            has_ended: false,
        };
        let id = text(&result.id);
        let head = match response_format {
            ResponseFormat::Objects => {
                // ksqlDB's client parses the schema, and requires the precision of a `DECIMAL`.
                let declarable = |column: &Column| {
                    let kind = column.kind.for_ksqldb_clients();
                    let kind = kind.map_scalars(&str::to_owned, &|part| {
                        if *part == SqlType::Numeric { SqlType::Double } else { part.clone() }
                    });
                    Column { kind, ..column.clone() }
                };
                let columns: Vec<_> = result.columns.iter().map(declarable).collect();
                let schema = text(column_list(&columns));
                object([("header", object([("queryId", id), ("schema", schema)]))])
            }
            ResponseFormat::Protobuf => {
                let columns: Vec<(String, SqlType)> = result
                    .columns
                    .iter()
                    .map(|column| (column.name.clone(), column.kind.clone()))
                    .collect();
                let layout = Layout { columns: &columns, is_unwrapped: false, subject: "" };
                let format = Format::from(FormatKind::ProtobufNosr);
                encoder.protobuf =
                    codec(&format, &layout, &(Arc::new(MemorySchemas::default()) as _)).ok();
                let schema = text(client_schema(&columns));
                object([("header", object([("queryId", id), ("protoSchema", schema)]))])
            }
            ResponseFormat::Internal => return (encoder, String::new()),
            ResponseFormat::Lines | ResponseFormat::Array => object([
                ("queryId", id),
                ("columnNames", strings(result.columns.iter().map(|column: &Column| &column.name))),
                (
                    "columnTypes",
                    strings(
                        result
                            .columns
                            .iter()
                            .map(|column| column.kind.for_ksqldb_clients().to_string()),
                    ),
                ),
            ]),
        };
        let begin = match response_format {
            ResponseFormat::Lines => format!("{head}\n"),
            _ if is_live && response_format != ResponseFormat::Array => format!("[{head},\n"),
            _ => format!("[{head}"),
        };
        (encoder, begin)
    }

    /// Encodes the query's notices, which precede its items.
    pub fn encode_notices(&mut self, notices: Notices) -> String {
        if notices.is_empty() || self.response_format == ResponseFormat::Internal {
            return String::new();
        }
        self.notices = notices;
        self.encode_item(&ResultItem::Warning(Warning::default()))
    }

    pub fn response_format(&self) -> ResponseFormat {
        self.response_format
    }

    /// Returns whether a final message has been encoded, after which no item may follow.
    pub fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Encodes one item.
    pub fn encode_item(&mut self, item: &ResultItem) -> String {
        if self.response_format == ResponseFormat::Internal {
            return match item {
                ResultItem::Row(row) => format!("{}\n", STANDARD.encode(write_row(row))),
                ResultItem::Warning(warning) => {
                    format!("{}\n", object([("warning", warning.to_json())]))
                }
                ResultItem::KeyFound(index) => {
                    format!("{}\n", object([("keyFound", number(index))]))
                }
                ResultItem::Frontier(frontier) => {
                    format!("{}\n", object([("frontier", frontier_to_json(frontier))]))
                }
                // No subscription is forwarded.
                ResultItem::Deletion(_)
                | ResultItem::Progress(_)
                | ResultItem::SnapshotEnd
                | ResultItem::Final(_)
                | ResultItem::Error(..) => String::new(),
            };
        }
        let json = match (item, self.response_format) {
            (ResultItem::Row(row), ResponseFormat::Lines | ResponseFormat::Array) => {
                values(row, self.zone.as_ref())
            }
            // ksqlDB's clients expect no deletions in these formats.
            (ResultItem::Deletion(_), ResponseFormat::Lines | ResponseFormat::Array)
                if !self.is_subscription =>
            {
                return String::new();
            }
            (ResultItem::Row(row) | ResultItem::Deletion(row), _) => match self.row_content(row) {
                Ok(content) if matches!(item, ResultItem::Row(_)) => row_object(content),
                Ok(content) => deletion_object(content),
                Err(message) => {
                    return self.encode_item(&ResultItem::failure(SqlState::SystemError, message));
                }
            },
            (ResultItem::Final(message), ResponseFormat::Objects | ResponseFormat::Protobuf) => {
                return self.encode_final(&object([("finalMessage", text(*message))]));
            }
            (ResultItem::Warning(warning), _) if self.extras.warnings => {
                object([("warning", self.notices.with_problems(warning))])
            }
            (ResultItem::SnapshotEnd, _) if self.extras.snapshot_end => {
                object([("snapshotEnd", Json::Boolean(true))])
            }
            (ResultItem::Progress(progress), _) if self.extras.progress => {
                object([("progress", progress.to_json())])
            }
            (
                ResultItem::Final(_)
                | ResultItem::Warning(_)
                | ResultItem::Progress(_)
                | ResultItem::SnapshotEnd
                | ResultItem::KeyFound(_)
                | ResultItem::Frontier(_),
                _,
            ) => {
                return String::new();
            }
            (ResultItem::Error(error), response_format) => {
                let error = error.to_json();
                if matches!(response_format, ResponseFormat::Objects | ResponseFormat::Protobuf) {
                    return self.encode_final(&object([("errorMessage", error)]));
                }
                error
            }
        };
        match self.response_format {
            ResponseFormat::Lines => format!("{json}\n"),
            _ if self.is_live && self.response_format != ResponseFormat::Array => {
                format!("{json},\n")
            }
            _ => format!(",\n{json}"),
        }
    }

    fn row_content(&self, row: &[Datum]) -> Result<RowContent, String> {
        let Some(codec) = &self.protobuf else { return Ok(columns(row, self.zone.as_ref())) };
        let bytes = codec
            .write(row)
            .map_err(|error| format!("Cannot encode a row in Protobuf: {error}"))?;
        Ok(("protobufBytes", text(STANDARD.encode(bytes))))
    }

    /// Encodes the message that ends the result.
    fn encode_final(&mut self, message: &Json) -> String {
        self.has_ended = true;
        let separator = if self.is_live { "" } else { ",\n" };
        format!("{separator}{message}]\n")
    }

    /// Returns the text that closes the response.
    pub fn end(&self) -> &'static str {
        match self.response_format {
            ResponseFormat::Lines | ResponseFormat::Internal => "",
            _ if self.has_ended => "",
            _ => "]\n",
        }
    }
}

/// The member of a row object that holds the row's values.
type RowContent = (&'static str, Json);

/// Encodes a row's values as JSON.
pub(crate) fn columns(row: &[Datum], zone: Option<&Zone>) -> RowContent {
    ("columns", values(row, zone))
}

pub(crate) fn row_object(content: RowContent) -> Json {
    object([("row", object([content]))])
}

pub(crate) fn deletion_object(content: RowContent) -> Json {
    object([("row", object([content, ("tombstone", Json::Boolean(true))]))])
}

fn values(row: &[Datum], zone: Option<&Zone>) -> Json {
    Json::Array(row.iter().map(|value| rest_datum(value, zone)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encode(response_format: ResponseFormat, rows: RowStream, items: &[ResultItem]) -> String {
        let columns = vec![Column::key("K", SqlType::String), Column::value("N", SqlType::Bigint)];
        let result =
            QueryResult { id: "q".to_owned(), columns, rows, is_subscription: false, zone: None };
        let (mut encoder, mut text) = Encoder::begin(response_format, &result, Extras::default());
        items.iter().for_each(|item| text += &encoder.encode_item(item));
        text + encoder.end()
    }

    #[test]
    fn progress_is_sent_only_on_request() {
        let rows = RowStream::LiveGroups(tokio::sync::mpsc::channel(1).1);
        let result = QueryResult {
            id: "q".to_owned(),
            columns: Vec::new(),
            rows,
            is_subscription: false,
            zone: None,
        };
        let item = ResultItem::Progress(crate::select::ScanProgress { read: 1, total: 4 });
        let encode = |progress| {
            let extras = Extras { warnings: true, progress, snapshot_end: false };
            Encoder::begin(ResponseFormat::Lines, &result, extras).0.encode_item(&item)
        };
        assert_eq!(encode(false), "");
        assert!(encode(true).starts_with(r#"{"progress":{"message":"Read 1 of 4 records (25%)""#));
    }

    #[test]
    fn all_response_formats_are_complete() {
        let columns = vec![Datum::string("a"), Datum::Bigint(1)];
        let items = [ResultItem::Row(columns)];
        let table = || RowStream::Table(tokio::sync::mpsc::channel(1).1);
        let ready = encode(ResponseFormat::Objects, table(), &items);
        let header = "[{\"header\":{\"queryId\":\"q\",\"schema\":\"`K` STRING KEY, `N` BIGINT\"}}";
        assert_eq!(ready, format!("{header},\n{{\"row\":{{\"columns\":[\"a\",1]}}}}]\n"));
        let (_sender, receiver) = tokio::sync::mpsc::channel(1);
        let last = [items[0].clone(), ResultItem::Final("Limit Reached")];
        let live = encode(ResponseFormat::Objects, RowStream::Live(receiver), &last);
        assert!(
            live.starts_with(&format!("{header},\n")) && Json::parse_exact(&live).is_ok(),
            "{live}"
        );
        let failed = [items[0].clone(), ResultItem::failure(SqlState::SystemError, "gone")];
        for response_format in
            [ResponseFormat::Objects, ResponseFormat::Protobuf, ResponseFormat::Array]
        {
            let failed = encode(response_format, table(), &failed);
            assert!(Json::parse_exact(&failed).is_ok() && failed.contains("gone"), "{failed}");
        }
        let lines = encode(ResponseFormat::Lines, table(), &items);
        assert_eq!(lines.lines().nth(1), Some("[\"a\",1]"));
        assert!(Json::parse_exact(encode(ResponseFormat::Array, table(), &items)).is_ok());
    }
}
