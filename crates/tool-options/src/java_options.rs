//! Java system properties passed in environment variables such as `KAFKA_OPTS`.

use std::collections::BTreeMap;

/// The system property that holds the JAAS file path.
pub const JAAS_FILE_PROPERTY: &str = "java.security.auth.login.config";

/// The system property that lists the URLs from which clients may request tokens.
const TOKEN_URLS_PROPERTY: &str = "org.apache.kafka.sasl.oauthbearer.allowed.urls";

/// Returns the value of `-DNAME=VALUE` from the first environment variable that sets it.
#[must_use]
pub fn system_property(name: &str, variables: &[&str]) -> Option<String> {
    variables.iter().find_map(|variable| find(name, &std::env::var(variable).ok()?))
}

/// Adds the JAAS file from the environment variables to `settings`, unless one is already set.
pub fn add_jaas_file(settings: &mut BTreeMap<String, String>, variables: &[&str]) {
    if !settings.contains_key(JAAS_FILE_PROPERTY)
        && let Some(path) = system_property(JAAS_FILE_PROPERTY, variables)
    {
        settings.insert(JAAS_FILE_PROPERTY.to_owned(), jaas_file_path(&path).to_owned());
    }
}

/// Adds the client properties from `KAFKA_OPTS`: the JAAS file and the allowed token URLs.
pub fn add_to_client(settings: &mut BTreeMap<String, String>) {
    const VARIABLES: [&str; 1] = ["KAFKA_OPTS"];
    add_jaas_file(settings, &VARIABLES);
    if let Some(urls) = system_property(TOKEN_URLS_PROPERTY, &VARIABLES) {
        settings.entry(TOKEN_URLS_PROPERTY.to_owned()).or_insert(urls);
    }
}

/// Extracts the path from a [`JAAS_FILE_PROPERTY`] value, which may be a URL. In Java, a second `=` means
/// that all other JAAS files are ignored.
fn jaas_file_path(value: &str) -> &str {
    let value = value.strip_prefix('=').unwrap_or(value).trim_matches(['"', '\'']);
    ottla_java::file_url::path_of(value).unwrap_or(value)
}

/// Finds a system property. As in Java, the last occurrence wins.
fn find(name: &str, options: &str) -> Option<String> {
    split_options(options).iter().rev().find_map(|option| {
        option.strip_prefix("-D")?.strip_prefix(name)?.strip_prefix('=').map(str::to_owned)
    })
}

/// Splits on whitespace outside double quotes, and removes the quotes. Windows paths often contain
/// spaces.
fn split_options(options: &str) -> Vec<String> {
    let mut is_quoted = false;
    let is_separator = |character: char| {
        is_quoted ^= character == '"';
        !is_quoted && character.is_whitespace()
    };
    options.split(is_separator).map(|option| option.replace('"', "")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn properties_are_found_among_other_options() {
        let options = "-Xmx1G -Da.b=1  -Da.bc=2 -Da.b=/x=y";
        assert_eq!(find("a.b", options).as_deref(), Some("/x=y"));
        assert_eq!(find("a.b", "-Xmx1G a.b=1"), None);
    }

    #[test]
    fn quoted_values_keep_their_spaces_and_backslashes() {
        for options in [r#"-Da="C:\My Files\a" -Db=1"#, r#"-Db=1 "-Da=C:\My Files\a""#] {
            assert_eq!(find("a", options).as_deref(), Some(r"C:\My Files\a"), "{options}");
            assert_eq!(find("b", options).as_deref(), Some("1"), "{options}");
        }
    }

    #[test]
    fn jaas_files_are_paths_or_urls() {
        for value in ["/a b", "=/a b", "file:/a b", "=file:///a b", "'/a b'"] {
            assert_eq!(jaas_file_path(value), "/a b", "{value}");
        }
    }
}
