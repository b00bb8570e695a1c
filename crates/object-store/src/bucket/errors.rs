//! Converts library errors and server error responses to [`StoreError`].

use object_store::Error;

use crate::StoreError;

/// Non-retriable S3 and Google Cloud Storage error codes. For a listing, the library exposes the
/// status only in its error message.
const PERMANENT_ERRORS: [&str; 16] = [
    "AccessDenied",
    "AuthenticationRequired",
    "AuthorizationHeaderMalformed",
    "EntityTooLarge",
    "EntityTooSmall",
    "InvalidAccessKeyId",
    "InvalidArgument",
    "InvalidBucketName",
    "InvalidRange",
    "InvalidRequest",
    "InvalidSecurity",
    "KeyTooLongError",
    "NoSuchBucket",
    "NotImplemented",
    "SignatureDoesNotMatch",
    "UserProjectAccountProblem",
];

/// Non-retriable Azure error codes, each with its usual remedy.
const AZURE_PERMANENT_ERRORS: [(&str, &str); 10] = [
    ("AccountIsDisabled", "enable the storage account"),
    (
        "AuthenticationFailed",
        "check the account name, its key or SAS token, and this machine's clock",
    ),
    ("AuthorizationFailure", "check the account's key or SAS token, and its network rules"),
    ("AuthorizationPermissionMismatch", PERMISSIONS),
    ("AuthorizationResourceTypeMismatch", PERMISSIONS),
    ("BlobArchived", "rehydrate the blob, and remove the lifecycle rule that archives it"),
    ("ContainerNotFound", "create the container"),
    ("InvalidAuthenticationInfo", "check the tenant of the identity"),
    ("InvalidResourceName", "check the name of the container"),
    ("KeyBasedAuthenticationNotPermitted", "remove the key or SAS token, and use an identity"),
];

const PERMISSIONS: &str =
    "grant the role Storage Blob Data Contributor, or use a SAS token with the permissions racwdl";

/// Errors that a token service returns when it rejects credentials (RFC 6749, section 5.2).
const OAUTH_REJECTIONS: [&str; 3] = ["invalid_client", "invalid_grant", "unauthorized_client"];

pub(super) fn to_store_error(url: String, error: &Error) -> StoreError {
    let text = error.to_string();
    let code = element(&text, "Code").unwrap_or_default();
    let detail = detail(&text);
    if let Some((_, hint)) =
        AZURE_PERMANENT_ERRORS.iter().find(|(known_code, _)| *known_code == code)
    {
        return StoreError::Rejected { url, detail: format!("{detail}; hint: {hint}") };
    }
    if let Some(known_code) =
        OAUTH_REJECTIONS.iter().find(|name| text.contains(&format!("\"{name}\"")))
    {
        let detail = format!("the token service rejects the credentials ({known_code}): {detail}");
        return StoreError::Rejected { url, detail };
    }
    match error {
        _ if PERMANENT_ERRORS.contains(&code) => StoreError::Rejected { url, detail },
        // The library's own range check, which fails if the server did not return `InvalidRange`.
        Error::Generic { .. } if text.contains("Wanted range starting at") => {
            StoreError::Rejected { url, detail }
        }
        Error::NotFound { .. } => StoreError::NotFound { url },
        // The upload was already completed or aborted.
        _ if matches!(code, "NoSuchUpload" | "InvalidBlockList") => StoreError::NotFound { url },
        Error::AlreadyExists { source, .. }
            if code == "BlobAlreadyExists" || is_precondition_failure(&source.to_string()) =>
        {
            StoreError::AlreadyExists { url }
        }
        Error::PermissionDenied { .. } | Error::Unauthenticated { .. } => {
            StoreError::Rejected { url, detail }
        }
        _ => StoreError::Failed { url, detail },
    }
}

/// Returns true for status 412 or 304, which proves that the key exists. The library also reports
/// every 409 as an existing object, but a 409 may only mean that another write to the key is in
/// progress, and that write may still fail.
fn is_precondition_failure(text: &str) -> bool {
    let status = text.split_once("non-2xx status code: ").and_then(|(_, rest)| rest.get(..3));
    matches!(status, Some("412" | "304"))
}

/// Extracts the server's error code and message, or else the first line of `text`. The rest is
/// dropped because it may echo the request, including its token and encryption key.
fn detail(text: &str) -> String {
    let first_line = |text: &str| text.lines().next().unwrap_or_default().to_owned();
    match element(text, "Code") {
        Some(code) => {
            format!("{code}: {}", first_line(element(text, "Message").unwrap_or_default()))
        }
        None => first_line(text),
    }
}

fn element<'t>(text: &'t str, name: &str) -> Option<&'t str> {
    Some(text.split_once(&format!("<{name}>"))?.1.split_once('<')?.0)
}
