//! Loads a node's configuration from a file and overrides, for `start`, `stop` and `storage`.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use ottla_metadata::config::properties::Property;
use ottla_metadata::config::{Notice, ServerConfig, Values, listener};
use ottla_tool_options::files::{self, FileError};

const DIRECTORY_KEYS: [&str; 3] = ["log.dirs", "log.dir", "metadata.log.dir"];

/// A configuration that cannot be used.
#[derive(Debug)]
pub(crate) enum ConfigurationError {
    File(FileError),
    /// One message per invalid value.
    Invalid(Vec<String>),
}

/// Reads and validates a configuration. Overrides take precedence over the file.
pub(crate) fn read(
    file: Option<&Path>,
    overrides: &[(String, String)],
) -> Result<(ServerConfig, Vec<Notice>), ConfigurationError> {
    let read = file.map(files::properties).transpose().map_err(ConfigurationError::File)?;
    let mut properties = read.unwrap_or_default();
    let readable = file.and_then(|file| readable_secrets(file, &properties));
    let moved = use_kafka_directories(&mut properties);
    properties.extend(overrides.iter().map(|(key, value)| Property {
        line: 0,
        key: key.clone(),
        value: value.clone(),
    }));
    // The last value of a setting wins.
    let mut values: Values = properties.into_iter().map(|one| (one.key, one.value)).collect();
    let mut providers = values.clone();
    providers.retain(|key, _| key.starts_with("config.providers."));
    ottla_config_providers::look_up(&mut values)
        .map_err(|error| ConfigurationError::Invalid(vec![error]))?;
    let properties = values.into_iter().map(|(key, value)| Property { line: 0, key, value });
    let (mut config, mut notices) = ServerConfig::new(properties).map_err(|invalid| {
        ConfigurationError::Invalid(invalid.iter().map(ToString::to_string).collect())
    })?;
    // The lookup removes the providers' settings, which cluster mirrors need while the node runs.
    for (key, value) in &providers {
        config.set_default(key, value);
    }
    notices.extend(readable.into_iter().chain(moved).map(Notice::Warn));
    Ok((config, notices))
}

/// Returns a warning if the file contains secrets and is world-readable.
fn readable_secrets(file: &Path, properties: &[Property]) -> Option<String> {
    const READABLE_BY_ALL: u32 = 0o004;
    let is_secret = |key: &str| {
        listener::key_of(key).is_some_and(|key| key.key.is_secret())
            || (listener::has_mechanism_prefix(key) && key.ends_with(".jaas.config"))
    };
    // A login module without options contains no secrets.
    let is_bare = |one: &Property| one.key.ends_with(".jaas.config") && !one.value.contains('=');
    let is_inline = |one: &&Property| {
        !one.value.trim().is_empty() && !one.value.contains("${") && !is_bare(one)
    };
    let mut configured = properties.iter().filter(is_inline);
    let Property { key, .. } = configured.find(|one| is_secret(&one.key))?;
    let mode = std::fs::metadata(file).ok()?.permissions().mode();
    (mode & READABLE_BY_ALL != 0).then(|| {
        let file = file.display();
        format!(
            "every user of this machine can read {file}, which holds secrets such as {key}; hint: chmod o-r {file}"
        )
    })
}

/// Switches to log directories that Kafka created under a misdecoded name, and returns a warning
/// for each.
///
/// Kafka reads the file as Latin-1, so `café` in UTF-8 becomes `cafÃ©`. A node started with Kafka's
/// configuration file must find Kafka's logs.
fn use_kafka_directories(properties: &mut [Property]) -> Vec<String> {
    let mut warnings = Vec::new();
    let named = properties.iter_mut().filter(|one| DIRECTORY_KEYS.contains(&one.key.as_str()));
    for property in named.filter(|one| !one.value.is_ascii()) {
        let key = &property.key;
        let directories = property.value.split(',').map(str::trim).map(|configured| {
            let latin1: String = configured.bytes().map(char::from).collect();
            if Path::new(configured).exists() || !Path::new(&latin1).exists() {
                return configured.to_owned();
            }
            warnings.push(format!(
                "{key}: {configured} does not exist; using {latin1:?}, which is how Kafka reads the \
                 name in this file"
            ));
            latin1
        });
        property.value = directories.collect::<Vec<_>>().join(",");
    }
    warnings
}

#[cfg(test)]
mod tests {
    use ottla_metadata::config::broker::{LOG_DIRS, SSL_KEYSTORE_PASSWORD};

    use super::*;

    #[test]
    fn variables_are_looked_up_by_their_providers() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("server.properties");
        let secrets = directory.path().join("secrets").display().to_string();
        std::fs::write(&secrets, "keystore=s3cret\n").expect("written");
        let text = format!(
            "config.providers=file\n\
             config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider\n\
             ssl.keystore.password=${{file:{secrets}:keystore}}\n"
        );
        std::fs::write(&file, &text).expect("written");
        let (config, notices) = read(Some(&file), &[]).expect("valid");
        assert_eq!(config.text(SSL_KEYSTORE_PASSWORD), Some("s3cret"));
        assert!(notices.is_empty(), "{notices:?}");
        std::fs::remove_file(secrets).expect("the test owns the file");
        assert!(matches!(read(Some(&file), &[]), Err(ConfigurationError::Invalid(_))));
    }

    #[test]
    fn world_readable_secrets_cause_a_warning() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("server.properties");
        for (line, mode, count) in [
            ("ssl.keystore.password=x", 0o644, 1),
            ("listener.name.a.plain.sasl.jaas.config=x required user_a=\"b\";", 0o644, 1),
            ("plain.sasl.jaas.config=x required user_a=\"b\";", 0o604, 1),
            ("listener.name.a.plain.sasl.jaas.config=x required;", 0o644, 0),
            ("ssl.keystore.password=x", 0o640, 0),
            ("ssl.keystore.password=", 0o644, 0),
            ("ssl.keystore.location=/x", 0o644, 0),
        ] {
            std::fs::write(&file, line).expect("written");
            let permissions = std::fs::Permissions::from_mode(mode);
            std::fs::set_permissions(&file, permissions).expect("the test owns the file");
            let (_, notices) = read(Some(&file), &[]).expect("valid");
            assert_eq!(notices.len(), count, "{line} {mode:o}: {notices:?}");
        }
    }

    #[test]
    fn directories_that_kafka_created_from_a_utf8_file_are_used() {
        let directory = tempfile::tempdir().expect("a directory");
        let data = |name: &str| directory.path().join(name).display().to_string();
        let file = directory.path().join("server.properties");
        std::fs::write(&file, format!("log.dirs={},{}\n", data("größe"), data("ä")))
            .expect("written");
        let directories = || {
            let (config, notices) = read(Some(&file), &[]).expect("valid");
            (config.list(LOG_DIRS), notices.len())
        };
        assert_eq!(directories(), (vec![data("größe"), data("ä")], 0));
        std::fs::create_dir(data("grÃ¶Ã\u{9f}e")).expect("a writable directory");
        assert_eq!(directories(), (vec![data("grÃ¶Ã\u{9f}e"), data("ä")], 1));
        std::fs::create_dir(data("größe")).expect("a writable directory");
        assert_eq!(directories(), (vec![data("größe"), data("ä")], 0));
    }
}
