//! Query string parsing.

use percent_encoding::percent_decode_str;

/// Decodes a form-encoded query string into names and values, preserving their order.
#[must_use]
pub fn parameters(query: &str) -> Vec<(String, String)> {
    let decoded =
        |text: &str| percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy().into_owned();
    let pairs = query
        .split('&')
        .filter(|pair| !pair.is_empty())
        .map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    pairs.map(|(name, value)| (decoded(name), decoded(value))).collect()
}

#[cfg(test)]
mod tests {
    use super::parameters;

    #[test]
    fn parameters_are_decoded() {
        let read = parameters("version=1&&request=%7B%22ksql%22%3A+%22a%22%7D&flag");
        let read: Vec<_> = read.iter().map(|(name, value)| (&name[..], &value[..])).collect();
        assert_eq!(read, [("version", "1"), ("request", r#"{"ksql": "a"}"#), ("flag", "")]);
    }
}
