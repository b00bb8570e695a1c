//! The media types that each endpoint offers, which are those that ksqlDB declares.

use axum::http::HeaderMap;
use ottla_http_server::{TieBreak, negotiate};

use crate::error::{ApiError, NOT_ACCEPTABLE};
use crate::select::output::ResponseFormat::{self, Array, Internal, Lines, Objects, Protobuf};

pub(super) const KSQL_JSON: &str = "application/vnd.ksql.v1+json";
const JSON: &str = "application/json";

/// Selects the format for `/query`, where plain JSON stands for ksqlDB's own type.
pub(super) fn for_query(headers: &HeaderMap) -> Result<ResponseFormat, ApiError> {
    let format = select(headers, [Objects, Array, Lines, Protobuf, Internal])?;
    Ok(if format == Array { Objects } else { format })
}

/// Selects the format for `/query-stream`.
pub(super) fn for_query_stream(headers: &HeaderMap) -> Result<ResponseFormat, ApiError> {
    select(headers, [Lines, Array, Objects, Protobuf])
}

/// Selects the format for `/inserts-stream`.
pub(super) fn for_inserts(headers: &HeaderMap) -> Result<ResponseFormat, ApiError> {
    select(headers, [Lines, Array])
}

/// Selects the type of a response that is one JSON value. The body is the same for both types, so a
/// client that accepts neither is still served.
pub(super) fn for_json(headers: &HeaderMap) -> &'static str {
    let offered = [KSQL_JSON, JSON];
    offered[negotiate(headers, &offered, TieBreak::ClientOrder).unwrap_or(0)]
}

fn select<const N: usize>(
    headers: &HeaderMap,
    formats: [ResponseFormat; N],
) -> Result<ResponseFormat, ApiError> {
    let offered = formats.map(ResponseFormat::content_type);
    let index = negotiate(headers, &offered, TieBreak::ClientOrder).ok_or_else(|| {
        let public = formats.into_iter().filter(|format| *format != Internal);
        let types: Vec<_> = public.map(ResponseFormat::content_type).collect();
        let message = format!("The Accept header must allow one of: {}", types.join(", "));
        ApiError::new(NOT_ACCEPTABLE, message)
    })?;
    Ok(formats[index])
}
