//! The media types that each endpoint offers, which are those that ksqlDB declares. A client that
//! accepts none of them gets the first, whereas ksqlDB returns 406.

use axum::http::HeaderMap;
use ottla_http_server::{TieBreak, negotiate};

use crate::select::output::ResponseFormat::{self, Array, Internal, Lines, Objects, Protobuf};

pub(super) const KSQL_JSON: &str = "application/vnd.ksql.v1+json";
const JSON: &str = "application/json";

/// Selects the format for `/query`, where plain JSON stands for ksqlDB's own type.
pub(super) fn for_query(headers: &HeaderMap) -> ResponseFormat {
    let format = select(headers, [Objects, Array, Lines, Protobuf, Internal]);
    if format == Array { Objects } else { format }
}

/// Selects the format for `/query-stream`.
pub(super) fn for_query_stream(headers: &HeaderMap) -> ResponseFormat {
    select(headers, [Lines, Array, Objects, Protobuf])
}

/// Selects the format for `/inserts-stream`.
pub(super) fn for_inserts(headers: &HeaderMap) -> ResponseFormat {
    select(headers, [Lines, Array])
}

/// Selects the type of a response that is one JSON value. The body is the same for both types.
pub(super) fn for_json(headers: &HeaderMap) -> &'static str {
    let offered = [KSQL_JSON, JSON];
    offered[negotiate(headers, &offered, TieBreak::ClientOrder).unwrap_or(0)]
}

fn select<const N: usize>(headers: &HeaderMap, formats: [ResponseFormat; N]) -> ResponseFormat {
    let offered = formats.map(ResponseFormat::content_type);
    formats[negotiate(headers, &offered, TieBreak::ClientOrder).unwrap_or(0)]
}
