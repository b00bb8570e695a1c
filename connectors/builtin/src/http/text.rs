//! Parses the URLs, headers and status codes in settings. Error messages never include a URL or
//! header value. Performs no I/O.

use std::ops::RangeInclusive;

use bytes::Bytes;
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{ConfigValue, HIDDEN, invalid};
use ottla_http_client::header::{HeaderMap, HeaderName, HeaderValue, USER_AGENT};
use ottla_http_client::{Method, Request, StatusCode};
use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, utf8_percent_encode};

/// The characters to percent-encode in a URL component: all except RFC 3986's unreserved
/// characters.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Characters that are never valid in a request URL.
const ILLEGAL: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'#')
    .add(b'<')
    .add(b'>')
    .add(b'\\')
    .add(b'^')
    .add(b'`')
    .add(b'{')
    .add(b'|')
    .add(b'}');

/// Percent-encodes a path, query or form component. Unlike `ottla_http_client::escaped`, it leaves
/// `orders-eu.v1` unchanged.
pub fn percent_encode(value: &str) -> String {
    utf8_percent_encode(value, RESERVED).to_string()
}

/// Returns the host and port of a URL.
pub fn server(url: &str) -> &str {
    let remainder = url.split_once("://").map_or("", |(_, remainder)| remainder);
    remainder.split(['/', '?']).next().unwrap_or_default()
}

/// Validates a URL that may contain variables.
///
/// # Errors
/// Fails if the URL is invalid, or if record data could choose the host that receives the
/// credentials.
pub fn check_url(url: &str) -> Result<(), String> {
    let server = server(url);
    let reason = if !url.starts_with("http://") && !url.starts_with("https://") {
        "The address must begin with http:// or https://"
    } else if server.contains('@') {
        "The username and password must be given in their own settings"
    } else if server.contains("${") {
        "Variables are allowed only in the path and query"
    } else if server.is_empty() {
        "The address has no host"
    } else {
        return request(Method::GET, url, HeaderMap::new(), Bytes::new()).map(drop);
    };
    Err(reason.to_owned())
}

/// Builds a request, percent-encoding any characters that are illegal in a URL.
///
/// # Errors
/// Fails if the URL is still invalid, or is too long.
pub fn request(
    method: Method,
    url: &str,
    mut headers: HeaderMap,
    body: Bytes,
) -> Result<Request<Bytes>, String> {
    let url = utf8_percent_encode(url, ILLEGAL).to_string();
    let built = Request::builder().method(method).uri(url).body(body);
    let mut request = built.map_err(|error| format!("The address is invalid: {error}"))?;
    // Some servers reject requests that have no user agent.
    headers.entry(USER_AGENT).or_insert(HeaderValue::from_static("ottla"));
    *request.headers_mut() = headers;
    Ok(request)
}

/// Parses a header value and marks it as sensitive, so that it is not logged.
///
/// # Errors
/// Fails if the value contains a line break or another control character.
pub fn header_value(text: &str) -> Result<HeaderValue, String> {
    let mut value = HeaderValue::from_bytes(text.trim().as_bytes())
        .map_err(|_| "A header has a control character".to_owned())?;
    value.set_sensitive(true);
    Ok(value)
}

/// Parses header lines such as `Accept: text/plain`, skipping empty lines.
///
/// # Errors
/// Fails if a line is not a valid header.
pub fn headers(lines: impl IntoIterator<Item = impl AsRef<str>>) -> Result<HeaderMap, String> {
    const HEADERS_MAX: usize = 1000;
    let mut headers = HeaderMap::new();
    for line in lines.into_iter().filter(|line| !line.as_ref().trim().is_empty()) {
        let number = headers.len() + 1;
        let invalid = || format!("Header {number} is not of the form NAME:VALUE");
        let (name, value) = line.as_ref().split_once(':').ok_or_else(invalid)?;
        let name = HeaderName::from_bytes(name.trim().as_bytes()).map_err(|_| invalid())?;
        if number > HEADERS_MAX {
            return Err(format!("There are more than {HEADERS_MAX} headers"));
        }
        headers.append(name, header_value(value)?);
    }
    Ok(headers)
}

/// A set of status codes.
#[derive(Clone, Debug)]
pub struct StatusCodes(Vec<RangeInclusive<u16>>);

impl StatusCodes {
    /// Parses `404,500-504`, `400-` or `200..299`.
    ///
    /// # Errors
    /// An item is neither a code nor a range.
    pub fn parse(list: &str) -> Result<StatusCodes, String> {
        let range = |item: &str| -> Result<RangeInclusive<u16>, String> {
            let ends = item.split_once("..").or_else(|| item.split_once('-'));
            let (first, last) = ends.unwrap_or((item, item));
            let end = |text: &str, open: u16| match text.trim() {
                "" => Ok(open),
                code => code.parse().map_err(|_| format!("{item} is not a status code or a range")),
            };
            let first = end(first, 0)?;
            let last = end(last, u16::MAX)?;
            Ok(first.min(last)..=first.max(last))
        };
        let items = list.split(',').map(str::trim).filter(|item| !item.is_empty());
        items.map(range).collect::<Result<_, String>>().map(StatusCodes)
    }

    /// True if the set contains this status.
    pub fn contains(&self, status: StatusCode) -> bool {
        self.0.iter().any(|range| range.contains(&status.as_u16()))
    }
}

/// Converts the result of loading a task's settings to the problems of a preflight check.
pub fn problems<T>(loaded: Result<T, ConnectError>) -> Vec<(String, String)> {
    loaded.err().map(|error| ("connector.class".to_owned(), error.message)).into_iter().collect()
}

/// Validates a URL setting. The error omits the URL, because webhook URLs are secrets.
pub fn validate_url(name: &str, value: &ConfigValue) -> Result<(), String> {
    match value {
        ConfigValue::Text(url) if !url.is_empty() => {
            check_url(url).map_err(|reason| invalid(name, HIDDEN, &reason))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_hosts_cannot_contain_variables_or_credentials() {
        for url in ["http://h.invalid", "https://[::1]:1/a b/${key}?x=${topic}"] {
            assert_eq!(check_url(url), Ok(()), "{url}");
        }
        for url in ["h.invalid/a", "http:///a", "http://u:p@h.invalid", "http://h.invalid${key}"] {
            assert!(check_url(url).is_err(), "{url}");
        }
    }

    #[test]
    fn headers_and_codes_are_parsed_and_errors_hide_values() {
        let read = headers("A: x:y|B:z|".split('|')).expect("valid");
        assert_eq!((read.len(), read["a"].as_bytes()), (2, &b"x:y"[..]));
        for invalid in ["Bearer xyzzy", "A:xy\nzzy", "xy zzy:1"] {
            assert!(!headers([invalid]).expect_err(invalid).contains("zzy"));
        }
        let codes = StatusCodes::parse("200..204, 404,500-").expect("valid");
        let has = |code| codes.contains(StatusCode::from_u16(code).expect("a status"));
        assert_eq!([204, 205, 404, 599].map(has), [true, false, true, true]);
        assert!(StatusCodes::parse("5xx").is_err());
    }
}
