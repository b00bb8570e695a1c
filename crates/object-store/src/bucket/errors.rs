//! Errors of the library and answers of the server, as [`StoreError`].

use object_store::Error;

use crate::StoreError;

/// Codes of S3 and Google Cloud Storage that no repetition changes. The library tells the status of a listing only in its text.
const REFUSALS: [&str; 16] = [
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

/// The same for Azure, with the usual remedy.
const AZURE_REFUSALS: [(&str, &str); 10] = [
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

/// Errors by which a token service rejects credentials (RFC 6749, section 5.2).
const OAUTH_REFUSALS: [&str; 3] = ["invalid_client", "invalid_grant", "unauthorized_client"];

pub(super) fn of_library(url: String, error: &Error) -> StoreError {
    let text = error.to_string();
    let code = element(&text, "Code").unwrap_or_default();
    let detail = detail(&text);
    if let Some((_, hint)) = AZURE_REFUSALS.iter().find(|(refusal, _)| *refusal == code) {
        return StoreError::Refused { url, detail: format!("{detail}; hint: {hint}") };
    }
    if let Some(refusal) = OAUTH_REFUSALS.iter().find(|name| text.contains(&format!("\"{name}\"")))
    {
        let detail = format!("the token service rejects the credentials ({refusal}): {detail}");
        return StoreError::Refused { url, detail };
    }
    match error {
        _ if REFUSALS.contains(&code) => StoreError::Refused { url, detail },
        // The library's own check of a range, where a server has not responded with `InvalidRange`.
        Error::Generic { .. } if text.contains("Wanted range starting at") => {
            StoreError::Refused { url, detail }
        }
        Error::NotFound { .. } => StoreError::NotFound { url },
        // An upload that was completed or aborted before.
        _ if matches!(code, "NoSuchUpload" | "InvalidBlockList") => StoreError::NotFound { url },
        Error::AlreadyExists { source, .. }
            if code == "BlobAlreadyExists" || is_failed_condition(&source.to_string()) =>
        {
            StoreError::AlreadyExists { url }
        }
        Error::PermissionDenied { .. } | Error::Unauthenticated { .. } => {
            StoreError::Refused { url, detail }
        }
        _ => StoreError::Failed { url, detail },
    }
}

/// True for the statuses 412 and 304, which prove that the key is taken. The library reports every 409 as an existing
/// object too, but a 409 may only say that another write of the key is in progress, and that write may still fail.
fn is_failed_condition(text: &str) -> bool {
    let status = text.split_once("non-2xx status code: ").and_then(|(_, rest)| rest.get(..3));
    matches!(status, Some("412" | "304"))
}

/// Code and message of the server's error in a text, else the text. The rest of such an error may repeat the request,
/// with its token and its key of encryption.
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
