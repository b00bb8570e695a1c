//! Pure. Addresses, headers and status codes as settings write them. No message shows an address or a header's value.

use std::ops::RangeInclusive;

use bytes::Bytes;
use ottla_connect_api::config::{ConfigValue, HIDDEN, invalid};
use ottla_http_client::header::{HeaderMap, HeaderName, HeaderValue, USER_AGENT};
use ottla_http_client::{Method, Request, StatusCode};
use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, utf8_percent_encode};

/// Characters that a value loses in an address: all but the unreserved ones of RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Characters that no address has.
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

/// A value as one part of a path, a query or a form. Unlike `ottla_http_client::escaped` it leaves `orders-eu.v1` as it is.
pub fn encoded(value: &str) -> String {
    utf8_percent_encode(value, RESERVED).to_string()
}

/// Host and port of an address.
pub fn server(url: &str) -> &str {
    let behind = url.split_once("://").map_or("", |(_, behind)| behind);
    behind.split(['/', '?']).next().unwrap_or_default()
}

/// Checks an address that may have variables.
///
/// # Errors
/// The reason for which it is none, or for which data could choose the server that gets the login.
pub fn check_url(url: &str) -> Result<(), String> {
    let server = server(url);
    let reason = if !url.starts_with("http://") && !url.starts_with("https://") {
        "The address must begin with http:// or https://"
    } else if server.contains('@') {
        "Name and password have keys of their own"
    } else if server.contains("${") {
        "Variables may stand in path and query alone"
    } else if server.is_empty() {
        "The address has no host"
    } else {
        return request(Method::GET, url, HeaderMap::new(), Bytes::new()).map(drop);
    };
    Err(reason.to_owned())
}

/// A request. Characters that no address has are encoded.
///
/// # Errors
/// The address is invalid all the same, or too long.
pub fn request(
    method: Method,
    url: &str,
    mut headers: HeaderMap,
    body: Bytes,
) -> Result<Request<Bytes>, String> {
    let url = utf8_percent_encode(url, ILLEGAL).to_string();
    let built = Request::builder().method(method).uri(url).body(body);
    let mut request = built.map_err(|error| format!("The address is invalid: {error}"))?;
    // Some servers refuse a request without one.
    headers.entry(USER_AGENT).or_insert(HeaderValue::from_static("ottla"));
    *request.headers_mut() = headers;
    Ok(request)
}

/// Value of a header, which stays out of logs.
///
/// # Errors
/// It has a line break or another control character.
pub fn header_value(text: &str) -> Result<HeaderValue, String> {
    let value = HeaderValue::from_str(text.trim());
    let mut value = value.map_err(|_| "A header has a control character".to_owned())?;
    value.set_sensitive(true);
    Ok(value)
}

/// Headers of texts such as `Accept: text/plain`. Empty texts are skipped.
///
/// # Errors
/// A text is no header.
pub fn headers(lines: impl IntoIterator<Item = impl AsRef<str>>) -> Result<HeaderMap, String> {
    const HEADERS_MAX: usize = 1000;
    let mut headers = HeaderMap::new();
    for line in lines.into_iter().filter(|line| !line.as_ref().trim().is_empty()) {
        let number = headers.len() + 1;
        let mistake = || format!("Header {number} is not of the form NAME:VALUE");
        let (name, value) = line.as_ref().split_once(':').ok_or_else(mistake)?;
        let name = HeaderName::from_bytes(name.trim().as_bytes()).map_err(|_| mistake())?;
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
    /// Reads `404,500-504`, `400-` or `200..299`.
    ///
    /// # Errors
    /// An item is neither a code nor a range.
    pub fn parse(list: &str) -> Result<StatusCodes, String> {
        let range = |item: &str| -> Result<RangeInclusive<u16>, String> {
            let ends = item.split_once("..").or_else(|| item.split_once('-'));
            let (first, last) = ends.unwrap_or((item, item));
            let end = |text: &str, open: u16| match text.trim() {
                "" => Ok(open),
                code => code.parse().map_err(|_| format!("{item} is no status code and no range")),
            };
            let (first, last) = (end(first, 0)?, end(last, u16::MAX)?);
            Ok(first.min(last)..=first.max(last))
        };
        let items = list.split(',').map(str::trim).filter(|item| !item.is_empty());
        items.map(range).collect::<Result<_, String>>().map(StatusCodes)
    }

    /// True if the set has this status.
    pub fn has(&self, status: StatusCode) -> bool {
        self.0.iter().any(|range| range.contains(&status.as_u16()))
    }
}

/// Rule for an address. The message does not show it, since the addresses of web hooks are secrets.
pub fn url_rule(name: &str, value: &ConfigValue) -> Result<(), String> {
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
    fn addresses_name_their_server_without_variables_and_logins() {
        for url in ["http://h.invalid", "https://[::1]:1/a b/${key}?x=${topic}"] {
            assert_eq!(check_url(url), Ok(()), "{url}");
        }
        for url in ["h.invalid/a", "http:///a", "http://u:p@h.invalid", "http://h.invalid${key}"] {
            assert!(check_url(url).is_err(), "{url}");
        }
    }

    #[test]
    fn headers_and_codes_are_read_and_mistakes_show_no_value() {
        let read = headers("A: x:y|B:z|".split('|')).expect("valid");
        assert_eq!((read.len(), read["a"].as_bytes()), (2, &b"x:y"[..]));
        for wrong in ["Bearer xyzzy", "A:xy\nzzy", "xy zzy:1"] {
            assert!(!headers([wrong]).expect_err(wrong).contains("zzy"));
        }
        let codes = StatusCodes::parse("200..204, 404,500-").expect("valid");
        let has = |code| codes.has(StatusCode::from_u16(code).expect("a status"));
        assert_eq!([204, 205, 404, 599].map(has), [true, false, true, true]);
        assert!(StatusCodes::parse("5xx").is_err());
    }
}
