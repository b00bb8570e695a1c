//! Errors of the library and answers of the server, as [`StoreError`].

use object_store::Error;

use crate::StoreError;

/// Codes of S3 that no repetition changes. The library tells the status of a listing only in its text.
const REFUSALS: [&str; 13] = [
    "AccessDenied",
    "AuthorizationHeaderMalformed",
    "EntityTooLarge",
    "EntityTooSmall",
    "InvalidAccessKeyId",
    "InvalidArgument",
    "InvalidBucketName",
    "InvalidRange",
    "InvalidRequest",
    "KeyTooLongError",
    "NoSuchBucket",
    "NotImplemented",
    "SignatureDoesNotMatch",
];

pub(super) fn of_library(url: String, error: &Error) -> StoreError {
    let text = error.to_string();
    let (code, detail) = (element(&text, "Code").unwrap_or_default(), detail(&text));
    match error {
        _ if REFUSALS.contains(&code) => StoreError::Refused { url, detail },
        Error::NotFound { .. } => StoreError::NotFound { url },
        Error::AlreadyExists { source, .. } if is_failed_condition(source.as_ref()) => {
            StoreError::AlreadyExists { url }
        }
        Error::PermissionDenied { .. } | Error::Unauthenticated { .. } => {
            StoreError::Refused { url, detail }
        }
        _ => StoreError::Failed { url, detail },
    }
}

/// True for the statuses 412 and 304, which prove that the key is taken. The library reports every 409 as an existing
/// object too, but a 409 only says that another write of the key is in progress, and that write may still fail.
fn is_failed_condition(source: &(dyn std::error::Error + Send + Sync + 'static)) -> bool {
    matches!(source.downcast_ref(), Some(Error::Precondition { .. } | Error::NotModified { .. }))
}

/// Code and message of the server's error in a text, else the text. The rest of such an error may repeat the request,
/// with its token and its key of encryption.
pub(super) fn detail(text: &str) -> String {
    match element(text, "Code") {
        Some(code) => format!("{code}: {}", element(text, "Message").unwrap_or_default()),
        None => text.lines().next().unwrap_or_default().to_owned(),
    }
}

fn element<'t>(text: &'t str, name: &str) -> Option<&'t str> {
    Some(text.split_once(&format!("<{name}>"))?.1.split_once('<')?.0)
}
