//! Validates the URLs and names used in requests, because the library panics on a URL that it
//! cannot parse.

use hyper::Uri;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, PercentEncode, utf8_percent_encode};

use crate::open_error::OpenError;

/// Characters that must be percent-encoded in a signed query.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Normalizes an endpoint URL so that it has a scheme and no trailing slash. The error does not
/// quote the input, which may contain a secret.
pub(crate) fn parse(service: &'static str, text: &str) -> Result<String, OpenError> {
    let text = text.trim();
    let (scheme, rest) = text.split_once("://").unwrap_or(("https", text));
    let rest = rest.trim_end_matches('/');
    let endpoint = format!("{scheme}://{rest}");
    let is_plain = matches!(scheme, "http" | "https") && !rest.contains(['@', '?', '#']);
    let is_valid = endpoint.parse::<Uri>().is_ok() && url::Url::parse(&endpoint).is_ok();
    if !is_plain || rest.is_empty() || !is_valid {
        return Err(OpenError::InvalidEndpoint { service });
    }
    Ok(endpoint)
}

/// Rejects a name that cannot be part of a host name or a path.
pub(crate) fn check_name(what: &'static str, name: &str) -> Result<(), OpenError> {
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "-._".contains(character);
    if !name.starts_with(char::is_alphanumeric) || !name.chars().all(is_plain) {
        return Err(OpenError::InvalidName { what });
    }
    Ok(())
}

/// Encodes a query value or a path segment.
pub(crate) fn percent_encoded(text: &str) -> PercentEncode<'_> {
    utf8_percent_encode(text, RESERVED)
}
