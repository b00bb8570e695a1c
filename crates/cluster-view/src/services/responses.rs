//! Helpers for reading JSON responses. A missing field is treated as empty.

use ottla_http_client::StatusCode;
use serde_json::Value;

use super::ServiceError;

pub(super) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

pub(super) fn elements(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Maps a 404 response to `None`.
pub(super) fn optional<T>(response: Result<T, ServiceError>) -> Result<Option<T>, ServiceError> {
    match response {
        Err(ServiceError::Rejected { status: StatusCode::NOT_FOUND, .. }) => Ok(None),
        response => response.map(Some),
    }
}
