//! Redacts a connector's secrets for display, and restores them when the configuration is saved.
//! Performs no I/O.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use ottla_settings::{is_secret, without_logins};

use super::configuration::CLASS;
use crate::Properties;

/// Placeholder for a redacted secret.
pub const HIDDEN: &str = "[hidden]";

/// Settings that a plugin declares as passwords. Other secrets are recognized by name.
#[derive(Clone, Debug, Default)]
pub struct Secrets(pub BTreeSet<String>);

impl Secrets {
    /// Returns the configuration with secrets redacted.
    #[must_use]
    pub fn redact(&self, config: &Properties) -> Properties {
        config.iter().map(|(key, value)| (key.clone(), self.redact_value(key, value))).collect()
    }

    /// Restores the `stored` values of redacted settings that the user left unchanged.
    ///
    /// # Errors
    /// Fails if a value contains [`HIDDEN`] but was edited or has no stored value. Secrets are
    /// never restored if the plugin changed, because the new plugin might not declare the setting
    /// as a password, which would expose the value.
    pub fn restore(
        &self,
        mut submitted: Properties,
        stored: &Properties,
    ) -> Result<Properties, String> {
        let is_same_plugin = submitted.get(CLASS) == stored.get(CLASS);
        for (key, value) in submitted.iter_mut().filter(|(_, value)| value.contains(HIDDEN)) {
            let stored = stored
                .get(key)
                .filter(|stored| is_same_plugin && self.redact_value(key, stored) == *value);
            let error = || {
                format!(
                    "{key} contains {HIDDEN}, but its value or the plugin has changed. Type \
                     the whole value."
                )
            };
            value.clone_from(stored.ok_or_else(error)?);
        }
        Ok(submitted)
    }

    /// Redacts secrets in a worker's message, which may quote any value of `config`.
    #[must_use]
    pub fn redact_message(&self, message: &str, config: &Properties) -> String {
        let mut values: Vec<_> = config.iter().filter(|(_, value)| !value.is_empty()).collect();
        // Replace the longest values first, because one secret may contain another.
        values.sort_by_key(|(_, value)| Reverse(value.len()));
        let hide = |text: String, (key, value): (&String, &String)| {
            text.replace(value, &self.redact_value(key, value))
        };
        without_secrets(&values.into_iter().fold(message.to_owned(), hide))
    }

    fn redact_value(&self, key: &str, value: &str) -> String {
        let is_hidden = self.0.contains(key)
            || is_secret_name(key)
            || has_secret_member(value)
            || may_be_secret(key, value);
        if is_hidden && !value.is_empty() { HIDDEN.to_owned() } else { without_secrets(value) }
    }
}

/// Returns whether `name` looks like a secret's name in any naming style: `api.key`, `API_KEY`,
/// `apiKey`.
fn is_secret_name(name: &str) -> bool {
    const SUFFIXES: [&str; 13] = [
        "pwd",
        "passwd",
        "apikey",
        "accesskey",
        "accountkey",
        "privatekey",
        "customer.key",
        "sensitive.headers",
        "signature",
        "cookie",
        "license",
        "credentials.json",
        "keyfile",
    ];
    let name = name.to_lowercase().replace(['_', '-'], ".");
    is_secret(&name) || SUFFIXES.iter().any(|end| name.ends_with(end))
}

/// Returns true for settings that hold keys or HTTP headers, unless they are known to be harmless.
/// Every vendor uses different names, so a denylist could never be complete.
fn may_be_secret(setting: &str, value: &str) -> bool {
    /// Words that precede `key` when it means a record key or row key.
    const DATA_KEYS: [&str; 10] = [
        "primary",
        "partition",
        "record",
        "message",
        "routing",
        "sort",
        "hash",
        "row",
        "kafka",
        "document",
    ];
    /// Words that follow `header` in settings that do not hold a header value.
    const HEADER_OPTIONS: [&str; 9] = [
        "converter",
        "separator",
        "delimiter",
        "prefix",
        "name",
        "names",
        "format",
        "encoding",
        "field",
    ];
    let setting = setting.to_lowercase().replace(['_', '-'], ".");
    let words: Vec<&str> = setting.split('.').collect();
    // Transforms work on record keys and headers.
    if matches!(words[0], "transforms" | "predicates") || matches!(value.trim(), "true" | "false") {
        return false;
    }
    if let [.., kind, "key"] = words[..] {
        return !DATA_KEYS.contains(&kind);
    }
    let Some(index) = words.iter().position(|word| matches!(*word, "header" | "headers")) else {
        return false;
    };
    let rest = &words[index + 1..];
    if rest.first().is_some_and(|word| HEADER_OPTIONS.contains(word))
        || is_harmless_header(&rest.join("-"))
    {
        return false;
    }
    if !value.contains([':', '=']) {
        // This is either the value of the header that the setting names, or a list of names.
        return !rest.is_empty();
    }
    let headers = value.split([',', '|', '\n']).filter_map(|header| header.split_once([':', '=']));
    headers.map(|(name, _)| name.trim().to_lowercase()).any(|name| !is_harmless_header(&name))
}

fn is_harmless_header(name: &str) -> bool {
    matches!(
        name,
        "accept" | "accept-encoding" | "content-encoding" | "content-type" | "user-agent"
    )
}

/// Returns true for JSON such as `{"private_key": …}` and headers such as `Authorization: …`.
fn has_secret_member(value: &str) -> bool {
    let is_secret_member = |before: &str| {
        before.trim_end().strip_suffix('"').is_some_and(|name| is_secret_name(last_name(name)))
            || ["authorization", "api-key"].iter().any(|end| before.to_lowercase().ends_with(end))
    };
    value.rsplit(':').skip(1).any(is_secret_member)
}

/// Returns the identifier at the end of `text`.
fn last_name(text: &str) -> &str {
    let is_name_character =
        |character: char| character.is_alphanumeric() || "._-".contains(character);
    text.trim_end().rsplit(|character| !is_name_character(character)).next().unwrap_or_default()
}

/// Redacts credentials in URLs and secret parameters such as `?password=…`.
pub(super) fn without_secrets(text: &str) -> String {
    text.split_inclusive('\n').map(|line| without_parameters(&without_logins(line))).collect()
}

fn without_parameters(line: &str) -> String {
    let mut shown = String::new();
    let mut rest = line;
    while let Some((before, after)) = rest.split_once('=') {
        shown.extend([before, "="]);
        rest = after;
        let name = last_name(before);
        // These names indicate secrets only when used as URL parameters.
        let is_url_secret = matches!(name, "key" | "sig" | "auth" | "code")
            && before.strip_suffix(name).is_some_and(|start| start.ends_with(['?', '&']));
        if is_url_secret || is_secret_name(name) {
            let value = after.trim_start_matches(' ');
            let end = match value.chars().next() {
                Some(quote @ ('"' | '\'')) => value[1..].find(quote).map(|end| end + 2),
                Some('{') => value.find('}').map(|end| end + 1),
                _ => value.find(['&', ';', ' ', '\n']),
            };
            shown.push_str(HIDDEN);
            rest = &value[end.unwrap_or(value.trim_end().len())..];
        }
    }
    shown + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(pairs: &[(&str, &str)]) -> Properties {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn secrets_are_hidden_and_come_back_unless_they_are_replaced() {
        let secrets = Secrets(["pin".to_owned()].into());
        let url = "jdbc:x://ann:xyzzy@h/d?a=1&Password=xyzzy&b=2";
        let stored =
            config(&[("pin", "xyzzy"), ("db.Password", "xyzzy"), ("url", url), ("a", "b")]);
        let mut shown = secrets.redact(&stored);
        assert!(!format!("{shown:?}").contains("xyzzy"), "{shown:?}");
        assert_eq!(shown["url"], "jdbc:x://[hidden]@h/d?a=1&Password=[hidden]&b=2");
        assert_eq!(secrets.restore(shown.clone(), &stored), Ok(stored.clone()));

        shown.insert("pin".to_owned(), "new".to_owned());
        assert_eq!(secrets.restore(shown.clone(), &stored).unwrap()["pin"], "new");
        shown.insert("url".to_owned(), "jdbc:x://[hidden]@other/d".to_owned());
        assert!(secrets.restore(shown, &stored).is_err());
        assert!(secrets.restore(config(&[("a", HIDDEN)]), &stored).is_err());
        assert_eq!(secrets.redact_message("bad: xyzzy", &stored), "bad: [hidden]");
    }

    #[test]
    fn quoted_secrets_are_hidden_up_to_their_end() {
        let text = "host=h password = 'a b' user=u;pwd={a;b};\nsecret=\"open\nrest";
        let shown = "host=h password =[hidden] user=u;pwd=[hidden];\nsecret=[hidden]\nrest";
        assert_eq!(without_secrets(text), shown);
    }

    #[test]
    fn secrets_are_detected_in_other_spellings_and_inside_values() {
        let stored = config(&[
            ("API_KEY", "xyzzy"),
            ("aws.accessKey", "xyzzy"),
            ("db.pwd", "xyzzy"),
            ("s3.sse.customer.key", "xyzzy"),
            ("keyfile", r#"{"type": "a", "private_key" : "xyzzy"}"#),
            ("headers", "Accept:a|Authorization: Bearer xyzzy"),
        ]);
        assert!(Secrets::default().redact(&stored).values().all(|value| value == HIDDEN));
        let open =
            config(&[("key.converter", "a"), ("url", "http://secrets:80"), ("b", r#"{"key": 1}"#)]);
        assert_eq!(Secrets::default().redact(&open), open);
    }

    #[test]
    fn keys_and_headers_are_hidden_unless_they_are_known_to_be_harmless() {
        let stored = config(&[
            ("http.headers.additional", "Accept:a,X-Auth-Token:xyzzy"),
            ("headers", "Cookie:session=xyzzy|Accept:a"),
            ("http.request.headers", r#"{"X-Vendor": "xyzzy"}"#),
            ("iceberg.catalog.header.X-Vendor", "xyzzy"),
            ("iceberg.catalog.credential", "id:xyzzy"),
            ("azblob.account.key", "xyzzy"),
            ("vendor.shared.key", "xyzzy"),
            ("connection.url", "jdbc:oracle:thin:scott/xyzzy@db"),
            ("azure.connection.string", "AccountName=a;AccountKey=xyzzy==;b=c"),
            ("http.url", "https://host/hook?v=1&sig=xyzzy"),
        ]);
        let shown = Secrets::default().redact(&stored);
        assert!(!format!("{shown:?}").contains("xyzzy"), "{shown:?}");
        assert_eq!(Secrets::default().restore(shown, &stored), Ok(stored));
        let open = config(&[
            ("headers", "Content-Type: application/json; charset=utf-8|Accept:a"),
            ("http.headers.content.type", "application/json"),
            ("header.converter", "a.B"),
            ("header.separator", ":"),
            ("errors.deadletterqueue.context.headers.enable", "true"),
            ("transforms.drop.headers", "a,b"),
            ("table.primary.key", "id"),
        ]);
        assert_eq!(Secrets::default().redact(&open), open);
    }

    #[test]
    fn stored_secrets_do_not_leak_to_other_plugins_or_messages() {
        let secrets = Secrets(["pin".to_owned()].into());
        let stored =
            config(&[(CLASS, "A"), ("pin", "xyzzy"), ("password", "xyzzy-2"), ("url", "h")]);
        assert!(secrets.restore(config(&[(CLASS, "B"), ("pin", HIDDEN)]), &stored).is_err());
        assert_eq!(
            secrets.redact_message("h refuses xyzzy-2, xyzzy", &stored),
            "h refuses [hidden], [hidden]"
        );
    }
}
