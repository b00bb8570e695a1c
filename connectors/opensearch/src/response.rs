//! Parses the per-operation results of a bulk request, which has status 200 even if operations
//! failed. Performs no I/O.

use std::collections::BTreeSet;

use ottla_connect_api::ConnectError;
use ottla_connect_api::json::Json;
use ottla_connectors_common::outbound::is_transient_status;
use ottla_http_client::StatusCode;

use crate::operation::Operation;

/// The bulk endpoint, with the response filtered to the fields that this module reads.
pub const BULK_PATH: &str = "/_bulk?filter_path=items.*.status,items.*.error";

/// The maximum length of a server's reason in an error message.
const REASON_CHARACTERS_MAX: usize = 500;

/// The outcome of one operation. The strings hold the server's reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OperationOutcome {
    /// The operation succeeded. This includes deleting a document that does not exist.
    Written,
    /// The document already exists with the same or a later version.
    Conflict {
        reason: String,
        /// The document's version, if the reason states it.
        stored: Option<i64>,
    },
    /// The document does not fit the index.
    Malformed(String),
    /// The operation must be retried, because it or an earlier operation on its document failed
    /// transiently.
    Retry(String),
    /// The user is not authorized to write to the target.
    Denied(String),
}

/// Parses the bulk response for `operations`.
///
/// # Errors
/// Fails if the response does not have one result per operation.
pub fn outcomes(
    body: &[u8],
    operations: &[&Operation],
) -> Result<Vec<OperationOutcome>, ConnectError> {
    let response = Json::parse(body).unwrap_or(Json::Null);
    let items = response.get("items").map(Json::elements).unwrap_or_default();
    let outcomes: Option<Vec<OperationOutcome>> = items.iter().map(outcome).collect();
    let Some(mut outcomes) = outcomes.filter(|read| read.len() == operations.len()) else {
        return Err(ConnectError::connect(
            "the response to POST /_bulk lacks the outcomes of its operations: check \
             connection.url",
        ));
    };
    // Retrying only the failed operation would overwrite later operations on the same document.
    let mut waiting = BTreeSet::new();
    for (outcome, operation) in outcomes.iter_mut().zip(operations) {
        let Some(id) = &operation.id else { continue };
        let document = (&operation.target, id);
        if matches!(outcome, OperationOutcome::Retry(_)) {
            waiting.insert(document);
        } else if matches!(outcome, OperationOutcome::Written | OperationOutcome::Conflict { .. })
            && waiting.contains(&document)
        {
            *outcome = OperationOutcome::Retry(
                "an earlier record for the same document is being retried".to_owned(),
            );
        }
    }
    Ok(outcomes)
}

/// Returns the error type and reason in a response or item, or `None` if there is no error.
pub fn error_in(response: &Json) -> Option<(&str, String)> {
    let error = response.get("error")?;
    let kind = error.get("type")?.as_str()?;
    let errors = std::iter::successors(Some(error), |error| error.get("caused_by"));
    let reasons: Vec<&str> = errors.filter_map(|error| error.get("reason")?.as_str()).collect();
    let reason: String = reasons.join(": ").chars().take(REASON_CHARACTERS_MAX).collect();
    Some((kind, format!("{kind}: {reason}")))
}

fn outcome(item: &Json) -> Option<OperationOutcome> {
    let (action, item) = item.members().first()?;
    let status = StatusCode::from_u16(u16::try_from(item.get("status")?.as_i64()?).ok()?).ok()?;
    if item.get("error").is_none() {
        return Some(OperationOutcome::Written);
    }
    let (kind, reason) = error_in(item)?;
    Some(match kind {
        // An upsert has no version, so a conflict means that it lost a race with another writer.
        "version_conflict_engine_exception" if action == "update" => {
            OperationOutcome::Retry(kind.to_owned())
        }
        "version_conflict_engine_exception" => {
            OperationOutcome::Conflict { reason, stored: stored_version(item) }
        }
        // The index is read-only, closed, or being replaced.
        "cluster_block_exception" | "index_closed_exception" | "index_not_found_exception" => {
            OperationOutcome::Retry(reason)
        }
        _ if is_transient_status(status) => OperationOutcome::Retry(reason),
        _ if matches!(status.as_u16(), 401 | 403) => OperationOutcome::Denied(reason),
        _ => OperationOutcome::Malformed(reason),
    })
}

/// Reads the number in `[ID]: version conflict, current version [7] is higher…`.
fn stored_version(item: &Json) -> Option<i64> {
    let reason = item.get("error")?.get("reason")?.as_str()?;
    reason.rsplit_once("current version [")?.1.split_once(']')?.0.parse().ok()
}

/// Builds the error for a rejected record. The server's reason can quote the document, so the
/// ordinary message has only the type of the error and the field that it names.
pub fn rejection(target: &str, reason: &str) -> ConnectError {
    let message = |reason: &str| format!("'{target}' did not accept a record: {reason}");
    let (kind, detail) = reason.split_once(": ").unwrap_or((reason, ""));
    let summary = match detail.split_once(" in document with id") {
        Some((field, _)) if field.contains("failed to parse field") => format!("{kind}: {field}"),
        _ => kind.to_owned(),
    };
    ConnectError::data(message(&summary)).with_sensitive_message(message(reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn on(id: &str) -> Operation {
        let versioning = crate::operation::Versioning::Other;
        Operation {
            target: "t".to_owned(),
            id: Some(id.to_owned()),
            lines: String::new(),
            versioning,
        }
    }

    #[test]
    fn rejections_quote_the_document_only_on_request() {
        let field = "mapper_parsing_exception: failed to parse field [n] of type [long]";
        for (reason, expected) in [
            (format!("{field} in document with id 'xyzzy'. Preview: 'xyzzy'"), field),
            ("illegal_argument_exception: xyzzy".to_owned(), "illegal_argument_exception"),
        ] {
            let error = rejection("t", &reason);
            assert!(error.message.ends_with(expected) && !error.trace().contains("xyzzy"));
            assert!(error.revealed().message.contains("xyzzy"));
        }
    }

    #[test]
    fn each_item_has_its_own_outcome() {
        let failed = |action, status, kind: &str| {
            let error = format!(r#"{{"type":"{kind}","reason":"a","caused_by":{{"reason":"b"}}}}"#);
            let item = format!(r#"{{"{action}":{{"status":{status},"error":{error}}}}}"#);
            let read = outcomes(format!(r#"{{"items":[{item}]}}"#).as_bytes(), &[&on("1")]);
            format!("{:?}", read.expect("a valid response")[0]).replace(kind, "KIND")
        };
        for (action, status, kind, expected) in [
            ("index", 409, "version_conflict_engine_exception", "Conflict"),
            ("update", 409, "version_conflict_engine_exception", "Retry"),
            ("index", 400, "mapper_parsing_exception", "Malformed"),
            ("index", 400, "document_parsing_exception", "Malformed"),
            ("index", 429, "rejected_execution_exception", "Retry"),
            ("create", 503, "unavailable_shards_exception", "Retry"),
            ("index", 403, "cluster_block_exception", "Retry"),
            ("index", 403, "security_exception", "Denied"),
        ] {
            let outcome = failed(action, status, kind);
            let reason = if action == "update" { "\"KIND\"" } else { "\"KIND: a: b\"" };
            assert!(outcome.starts_with(expected) && outcome.contains(reason), "{outcome}");
        }
        let absent = br#"{"items":[{"delete":{"status":404}}]}"#;
        assert_eq!(outcomes(absent, &[&on("1")]), Ok(vec![OperationOutcome::Written]));
        for body in [&absent[..], &b"<html>"[..], &br#"{"items":[{},{}]}"#[..]] {
            assert!(outcomes(body, &[&on("1"), &on("2")]).is_err());
        }
    }
}
