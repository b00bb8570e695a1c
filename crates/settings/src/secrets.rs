//! Detects and redacts sensitive configuration values.

use std::collections::BTreeMap;
use std::fmt;

/// Returns true if a setting holds a secret, judging by the naming conventions of Kafka and its
/// connectors.
#[must_use]
pub fn is_secret(key: &str) -> bool {
    const PARTS: [&str; 6] =
        ["password", "passphrase", "secret", "jaas", "user.info", "keystore.key"];
    const ENDS: [&str; 8] = [
        "token",
        "private.key",
        "api.key",
        "access.key",
        "account.key",
        "authorization",
        "credential",
        "credentials",
    ];
    PARTS.iter().any(|part| key.contains(part)) || ENDS.iter().any(|end| key.ends_with(end))
}

/// Redacts the usernames and passwords of any URLs in a string, such as
/// `https://name:password@host`.
#[must_use]
pub fn without_logins(text: &str) -> String {
    const START: &str = "://";
    let mut shown = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, address)) = rest.split_once(START) {
        shown.push_str(before);
        shown.push_str(START);
        // A password may contain a space or slash, even though a URL should encode them.
        let word = address.split(char::is_whitespace).next().unwrap_or_default();
        let own = word.split(START).next().unwrap_or_default();
        let authority = address.split('/').next().unwrap_or_default();
        rest = match own.rfind('@').max(authority.rfind('@')) {
            Some(end) => {
                shown.push_str("[hidden]");
                &address[end..]
            }
            None => address,
        };
    }
    without_oracle_logins(&(shown + rest))
}

/// Redacts credentials in Oracle URLs, which have the form `jdbc:oracle:thin:name/password@host`.
fn without_oracle_logins(text: &str) -> String {
    const START: &str = "jdbc:oracle:";
    let mut pieces = text.split(START);
    let mut shown = pieces.next().unwrap_or_default().to_owned();
    for address in pieces {
        shown.push_str(START);
        let login = address
            .split_once(':')
            .and_then(|(driver, rest)| Some((driver, rest.rsplit_once('@')?)));
        match login {
            Some((driver, (login, host))) if !login.is_empty() => {
                shown.extend([driver, ":[hidden]@", host])
            }
            _ => shown.push_str(address),
        }
    }
    shown
}

/// Wraps a configuration so that its `Debug` output hides secrets.
pub struct WithoutSecrets<'s>(pub &'s BTreeMap<String, String>);

impl fmt::Debug for WithoutSecrets<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = self.0.iter().map(|(key, value)| {
            if is_secret(key) { (key, "[hidden]".to_owned()) } else { (key, without_logins(value)) }
        });
        formatter.debug_map().entries(shown).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_written_without_secrets() {
        let pairs = [("a.password", "xyzzy"), ("a.url", "http://ann:xyzzy@h"), ("a.user", "ann")];
        let settings = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let expected =
            r#"{"a.password": "[hidden]", "a.url": "http://[hidden]@h", "a.user": "ann"}"#;
        assert_eq!(format!("{:?}", WithoutSecrets(&settings)), expected);
    }

    #[test]
    fn secrets_are_detected_by_setting_name() {
        for key in [
            "ssl.key.password",
            "sasl.oauthbearer.assertion.private.key.passphrase",
            "producer.sasl.jaas.config",
            "ssl.keystore.key",
            "basic.auth.user.info",
            "bearer.auth.token",
            "http.headers.authorization",
            "aws.secret.access.key",
        ] {
            assert!(is_secret(key), "{key}");
        }
        for key in [
            "sasl.oauthbearer.token.endpoint.url",
            "sasl.oauthbearer.assertion.private.key.file",
            "ssl.keystore.location",
            "http.authorization.type",
            "tokens.max",
        ] {
            assert!(!is_secret(key), "{key}");
        }
    }

    #[test]
    fn url_credentials_are_redacted() {
        for (text, shown) in [
            ("https://name:password@host:1/a", "https://[hidden]@host:1/a"),
            ("https://name:pass/word@host/a", "https://[hidden]@host/a"),
            ("https://name:pass word@host/a", "https://[hidden]@host/a"),
            ("http://a:b@c,https://d@e", "http://[hidden]@c,https://[hidden]@e"),
            ("http://host/ of name@host", "http://host/ of name@host"),
            ("http://a:b@c, https://d@e", "http://[hidden]@c, https://[hidden]@e"),
            ("https://a:b,c@d", "https://[hidden]@d"),
            ("jdbc:oracle:thin:scott/ti@ger@db:1521", "jdbc:oracle:thin:[hidden]@db:1521"),
            ("jdbc:oracle:thin:@//db:1521/a", "jdbc:oracle:thin:@//db:1521/a"),
            ("http://host/", "http://host/"),
            ("name@host://", "name@host://"),
            ("", ""),
        ] {
            assert_eq!(without_logins(text), shown, "{text}");
        }
    }
}
