//! `response.http.headers.config`: headers added to every response, following the rules of Jetty's
//! `HeaderFilter`.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::http::{HeaderMap, HeaderName, HeaderValue};

use crate::ConfigError;

/// An ordered list of rules such as `set X-Frame-Options: DENY`.
#[derive(Clone, Debug, Default)]
pub struct ResponseHeaders {
    rules: Arc<[Rule]>,
}

#[derive(Clone, Debug)]
struct Rule {
    name: HeaderName,
    value: Value,
    /// Whether to append the header even if it is already present.
    is_added: bool,
}

#[derive(Clone, Debug)]
enum Value {
    Text(HeaderValue),
    /// The response time plus this duration.
    Date(Duration),
}

impl ResponseHeaders {
    /// Parses comma-separated rules. A rule that contains a comma must be quoted.
    ///
    /// # Errors
    /// Fails if a rule is malformed.
    pub fn parse(text: &str) -> Result<Self, ConfigError> {
        let rules = split(text).into_iter().filter(|rule| !rule.trim().is_empty());
        Ok(Self { rules: rules.map(|text| rule(text.trim())).collect::<Result<_, _>>()? })
    }

    /// Adds the headers to a response. The response's existing headers take precedence.
    pub(crate) fn add_to(&self, headers: &mut HeaderMap) {
        for rule in &*self.rules {
            let value = match &rule.value {
                Value::Text(value) => value.clone(),
                Value::Date(later) => date(SystemTime::now() + *later),
            };
            if rule.is_added {
                headers.append(&rule.name, value);
            } else if !headers.contains_key(&rule.name) {
                headers.insert(&rule.name, value);
            }
        }
    }
}

/// Splits at unquoted commas and removes the quotes.
fn split(text: &str) -> Vec<String> {
    let mut items = vec![String::new()];
    let mut is_quoted = false;
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        match character {
            '"' => is_quoted = !is_quoted,
            ',' if !is_quoted => items.push(String::new()),
            _ => {
                let escaped = if is_quoted && character == '\\' { characters.next() } else { None };
                if let Some(item) = items.last_mut() {
                    item.push(escaped.unwrap_or(character));
                }
            }
        }
    }
    items
}

fn rule(text: &str) -> Result<Rule, ConfigError> {
    let invalid = |problem: String| Err(ConfigError(problem));
    let Some((action, header)) = text.split_once(char::is_whitespace) else {
        return invalid(format!(
            "Invalid format of header config '{text}'. Expected: '[action] [header name]:[header value]'"
        ));
    };
    let (is_added, is_date) = match action.to_ascii_lowercase().as_str() {
        "set" => (false, false),
        "add" => (true, false),
        "setdate" => (false, true),
        "adddate" => (true, true),
        _ => {
            return invalid(format!(
                "Invalid header config action: '{action}'. Expected one of [set, add, setDate, addDate]"
            ));
        }
    };
    let header = header.trim();
    let Some((name, value)) = header.split_once(':').filter(|(_, value)| !value.is_empty()) else {
        return invalid(format!(
            "Invalid format of header name and header value pair '{header}'. Expected: '[header name]:[header value]'"
        ));
    };
    let name = name.trim();
    let value = value.trim();
    let Ok(known) = HeaderName::from_bytes(name.as_bytes()) else {
        return invalid(format!(
            "Invalid header name '{name}'. The '[header name]' cannot contain whitespace"
        ));
    };
    let parsed = if is_date {
        value.parse().ok().map(|ms| Value::Date(Duration::from_millis(ms)))
    } else {
        HeaderValue::from_bytes(value.as_bytes()).ok().map(Value::Text)
    };
    match parsed {
        Some(value) => Ok(Rule { name: known, value, is_added }),
        None => invalid(format!("Invalid value '{value}' for the header {name}")),
    }
}

/// Formats an HTTP date: `Sun, 06 Nov 1994 08:49:37 GMT`.
fn date(at: SystemTime) -> HeaderValue {
    // The format allows only four-digit years.
    let at = at.min(UNIX_EPOCH + Duration::from_secs(253_402_300_799));
    HeaderValue::from_str(&httpdate::fmt_http_date(at)).expect("ASCII text")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn existing_response_headers_take_precedence_over_rules() {
        let rules = "set X-Frame-Options: DENY, \"add Cache-Control: no-cache, no-store\",\
                     set Content-Type:text/x,setDate Expires: 1000";
        let rules = ResponseHeaders::parse(rules).expect("valid");
        let mut headers = HeaderMap::new();
        headers.insert("content-type", HeaderValue::from_static("application/json"));
        rules.add_to(&mut headers);
        let value = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
        assert_eq!(value("x-frame-options"), Some("DENY"));
        assert_eq!(value("cache-control"), Some("no-cache, no-store"));
        assert_eq!(value("content-type"), Some("application/json"));
        assert!(value("expires").is_some_and(|date| date.ends_with(" GMT")));
    }

    #[test]
    fn invalid_rules_return_kafkas_error_messages() {
        for (rule, problem) in [
            ("set", "Invalid format of header config 'set'"),
            ("put a:b", "Invalid header config action: 'put'"),
            ("set a", "Invalid format of header name and header value pair 'a'"),
            ("set a b:c", "Invalid header name 'a b'"),
            ("setDate a:soon", "Invalid value 'soon' for the header a"),
        ] {
            let error = ResponseHeaders::parse(rule).expect_err(rule).to_string();
            assert!(error.starts_with(problem), "{error}");
        }
    }

    #[test]
    fn dates_have_the_form_of_http() {
        for (seconds, text) in [
            (0, "Thu, 01 Jan 1970 00:00:00 GMT"),
            (784_111_777, "Sun, 06 Nov 1994 08:49:37 GMT"),
            (951_827_696, "Tue, 29 Feb 2000 12:34:56 GMT"),
            (4_107_542_399, "Sun, 28 Feb 2100 23:59:59 GMT"),
            (4_107_542_400, "Mon, 01 Mar 2100 00:00:00 GMT"),
        ] {
            assert_eq!(date(UNIX_EPOCH + Duration::from_secs(seconds)), text);
        }
    }
}
