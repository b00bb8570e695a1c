//! URL functions.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use super::{CallResult, FunctionRegistry, string_arg};
use crate::datum::Datum;

/// The characters that form encoding percent-encodes.
const FORM: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'*').remove(b' ');

/// The components of a URL. Absent components are `None`.
#[derive(Default)]
struct Url<'t> {
    scheme: Option<&'t str>,
    host: Option<&'t str>,
    port: Option<i32>,
    path: Option<&'t str>,
    query: Option<&'t str>,
    fragment: Option<&'t str>,
}

/// Splits a URL as Java's `URI` does.
fn parse(text: &str) -> Result<Url<'_>, String> {
    let is_allowed = |c: char| !c.is_control() && !" \"<>\\^`{|}".contains(c);
    if !text.chars().all(is_allowed) {
        return Err(format!("URL input has invalid syntax: {text}"));
    }
    let mut url = Url::default();
    let (mut rest, fragment) = split(text, '#');
    url.fragment = fragment;
    if let Some((scheme, after)) = rest.split_once(':')
        && scheme.starts_with(|c: char| c.is_ascii_alphabetic())
        && scheme.chars().all(|c| c.is_ascii_alphanumeric() || "+-.".contains(c))
    {
        url.scheme = Some(scheme);
        rest = after;
        if !rest.starts_with('/') {
            return Ok(url);
        }
    }
    let (before, query) = split(rest, '?');
    url.query = query;
    let Some(authority) = before.strip_prefix("//") else {
        url.path = Some(before);
        return Ok(url);
    };
    let (authority, path) = authority.split_at(authority.find('/').unwrap_or(authority.len()));
    url.path = Some(path);
    let host = authority.rsplit_once('@').map_or(authority, |(_, host)| host);
    let port_at = host.rfind(':').filter(|index| !host[*index..].contains(']'));
    let (host, port) = host.split_at(port_at.unwrap_or(host.len()));
    url.host = Some(host).filter(|host| !host.is_empty());
    url.port = port.strip_prefix(':').and_then(|port| port.parse().ok());
    Ok(url)
}

fn split(text: &str, separator: char) -> (&str, Option<&str>) {
    text.split_once(separator).map_or((text, None), |(before, after)| (before, Some(after)))
}

fn decoded(text: Option<&str>) -> Datum {
    text.map_or(Datum::Null, |text| Datum::string(percent_decode_str(text).decode_utf8_lossy()))
}

fn decode_param(text: &str) -> CallResult {
    let is_malformed = text.split('%').skip(1).any(|part| {
        part.get(..2).is_none_or(|digits| !digits.bytes().all(|digit| digit.is_ascii_hexdigit()))
    });
    if is_malformed {
        return Err(format!("URL param '{text}' could not be decoded"));
    }
    Ok(decoded(Some(&text.replace('+', " "))))
}

pub(super) fn register(functions: &mut FunctionRegistry) {
    functions
        .add_strict("URL_DECODE_PARAM", "STRING", "STRING", |a| decode_param(string_arg(a, 0)));
    functions.add_strict("URL_ENCODE_PARAM", "STRING", "STRING", |a| {
        let encoded = utf8_percent_encode(string_arg(a, 0), FORM).to_string();
        Ok(Datum::string(encoded.replace(' ', "+")))
    });
    let parts: [(&str, fn(&Url<'_>) -> Datum); 5] = [
        ("URL_EXTRACT_FRAGMENT", |url| decoded(url.fragment)),
        ("URL_EXTRACT_HOST", |url| decoded(url.host)),
        ("URL_EXTRACT_PATH", |url| decoded(url.path)),
        ("URL_EXTRACT_PROTOCOL", |url| decoded(url.scheme)),
        ("URL_EXTRACT_QUERY", |url| decoded(url.query)),
    ];
    for (name, part) in parts {
        functions
            .add_strict(name, "STRING", "STRING", move |a| Ok(part(&parse(string_arg(a, 0))?)));
    }
    functions.add_strict("URL_EXTRACT_PORT", "STRING", "INTEGER", |a| {
        Ok(parse(string_arg(a, 0))?.port.map_or(Datum::Null, Datum::Integer))
    });
    functions.add_strict("URL_EXTRACT_PARAMETER", "STRING, STRING", "STRING", |a| {
        let query = parse(string_arg(a, 0))?.query.unwrap_or_default();
        let pairs = query.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        let is_match = |name: &str| decode_param(name).is_ok_and(|name| name == a[1]);
        let found = pairs.into_iter().find(|(name, _)| is_match(name));
        found.map_or(Ok(Datum::Null), |(_, value)| decode_param(value))
    });
}
