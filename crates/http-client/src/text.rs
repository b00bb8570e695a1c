//! Encoding of credentials, hosts and path segments.

use std::fmt::Display;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::header::HeaderValue;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

/// Builds the `Authorization` value for `user:password`, marked as sensitive to keep it out of
/// logs.
#[must_use]
pub fn authorization(user_info: &str) -> HeaderValue {
    let mut value = HeaderValue::try_from(format!("Basic {}", STANDARD.encode(user_info)))
        .expect("Base64 is printable ASCII");
    value.set_sensitive(true);
    value
}

/// Formats `host:port` for a URL, with brackets around an IPv6 address.
#[must_use]
pub fn authority(host: &str, port: impl Display) -> String {
    let is_bare = host.contains(':') && !host.starts_with('[');
    if is_bare { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// Percent-encodes a name for use in a path or query string.
pub fn escaped(name: &str) -> impl Display + '_ {
    utf8_percent_encode(name, NON_ALPHANUMERIC)
}

#[cfg(test)]
mod tests {
    use super::authority;

    #[test]
    fn addresses_of_ipv6_have_brackets() {
        for (host, expected) in [
            ("localhost", "localhost:1"),
            ("10.0.0.7", "10.0.0.7:1"),
            ("2001:db8::7", "[2001:db8::7]:1"),
            ("[::1]", "[::1]:1"),
        ] {
            assert_eq!(authority(host, 1), expected);
        }
    }
}
