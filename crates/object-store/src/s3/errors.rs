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

/// A write of the same key is under way, which may yet fail.
const CONFLICT: &str = "ConditionalRequestConflict";

pub(super) fn of_library(url: String, error: &Error) -> StoreError {
    let text = error.to_string();
    let (code, detail) = (element(&text, "Code").unwrap_or_default(), detail(&text));
    match error {
        _ if REFUSALS.contains(&code) => StoreError::Refused { url, detail },
        Error::NotFound { .. } => StoreError::NotFound { url },
        Error::AlreadyExists { .. } if code != CONFLICT => StoreError::AlreadyExists { url },
        Error::PermissionDenied { .. } | Error::Unauthenticated { .. } => {
            StoreError::Refused { url, detail }
        }
        _ => StoreError::Failed { url, detail },
    }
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
