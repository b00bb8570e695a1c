//! Profiles, which give a name to a cluster's addresses and client settings.
//!
//! A profile is a properties file in the user's configuration directory. A process selects at most
//! one, before its tool parses the command line. The profile then supplies defaults: each setting
//! applies unless an option or a `--command-config` file sets it.

pub(crate) mod guard;
pub mod storage;

use std::sync::OnceLock;

pub use self::guard::check_address;
use crate::connect::{self, Properties};
use crate::options::EarlyExit;

/// The option that selects a profile.
pub const OPTION: &str = "--profile";
/// The environment variable that selects a profile if the option is absent.
pub const VARIABLE: &str = "OTTLA_PROFILE";

pub const BROKERS: &str = "bootstrap.servers";
pub const REGISTRY_URL: &str = "schema.registry.url";
pub const SQL_URL: &str = "sql.url";
pub const SQL_USER_INFO: &str = "sql.basic.auth.user.info";
pub const CONNECT_URL: &str = "connect.url";
const CONNECT_USER_INFO: &str = "connect.basic.auth.user.info";
const SERVICE_SETTINGS: [&str; 4] = [SQL_URL, SQL_USER_INFO, CONNECT_URL, CONNECT_USER_INFO];
const REGISTRY_PREFIXES: [&str; 3] = ["schema.registry.", "basic.auth.", "bearer.auth."];

static SELECTED: OnceLock<Profile> = OnceLock::new();

/// The settings of a profile, by the client that they configure.
#[derive(Debug)]
pub struct Profile {
    pub name: String,
    /// Kafka client settings, which include `bootstrap.servers`.
    pub client: Properties,
    pub registry: Properties,
    /// The addresses and credentials of the SQL server and Kafka Connect.
    pub services: Properties,
}

impl Profile {
    /// Sorts the settings of a profile's file.
    ///
    /// # Errors
    /// Fails if the brokers are missing, or if a setting of a service is unknown.
    pub fn new(name: &str, settings: Properties) -> Result<Self, String> {
        let (mut registry, others): (Properties, Properties) =
            settings.into_iter().partition(|(key, _)| is_registry_setting(key));
        let (services, client): (Properties, Properties) = others
            .into_iter()
            .partition(|(key, _)| key.starts_with("sql.") || key.starts_with("connect."));
        if client.get(BROKERS).is_none_or(|brokers| brokers.trim().is_empty()) {
            return Err(format!("{BROKERS} is missing\n  hint: add {BROKERS}=HOST:PORT"));
        }
        if let Some(key) = services.keys().find(|key| !SERVICE_SETTINGS.contains(&key.as_str())) {
            return Err(format!("{key} is unknown\n  hint: use {}", SERVICE_SETTINGS.join(", ")));
        }
        // Without this setting, the registry client would ignore the credentials.
        if registry.keys().any(|key| key.ends_with("basic.auth.user.info")) {
            let source = registry.entry("basic.auth.credentials.source".to_owned());
            source.or_insert_with(|| "USER_INFO".to_owned());
        }
        Ok(Self { name: name.to_owned(), client, registry, services })
    }

    fn setting(&self, key: &str) -> Option<&str> {
        [&self.client, &self.registry, &self.services]
            .into_iter()
            .find_map(|part| part.get(key))
            .map(|value| value.trim())
    }

    /// Returns the error for a tool that needs an address which the profile lacks. Falling back to
    /// localhost would act on another cluster.
    #[must_use]
    pub fn missing_address(&self, setting: &str) -> String {
        format!(
            "the profile {} has no {setting}\n  hint: add it to the file that `ottla profile list` \
             shows",
            self.name
        )
    }
}

/// Returns whether a setting configures the schema registry's client.
#[must_use]
pub fn is_registry_setting(key: &str) -> bool {
    REGISTRY_PREFIXES.iter().any(|prefix| key.starts_with(prefix))
}

/// Returns the profile of this process.
#[must_use]
pub fn selected() -> Option<&'static Profile> {
    SELECTED.get()
}

/// Returns the Kafka client settings of the selected profile.
#[must_use]
pub fn client_settings() -> Properties {
    selected().map(|profile| profile.client.clone()).unwrap_or_default()
}

/// Returns the registry settings of the selected profile.
#[must_use]
pub fn registry_settings() -> Properties {
    selected().map(|profile| profile.registry.clone()).unwrap_or_default()
}

/// Returns a setting of the selected profile, such as [`SQL_URL`].
#[must_use]
pub fn setting(key: &str) -> Option<&'static str> {
    selected()?.setting(key)
}

/// Selects the profile that the arguments or the environment name, and returns the other arguments.
/// An empty name selects no profile.
///
/// # Errors
/// Fails if the profile cannot be read, or if its credentials would be sent to another cluster.
pub fn select(arguments: &[String]) -> Result<Vec<String>, EarlyExit> {
    let (name, others) = take_option(arguments)?;
    let is_explicit = name.is_some();
    let name = name.or_else(|| std::env::var(VARIABLE).ok()).unwrap_or_default();
    if !name.is_empty() {
        let path = storage::readable_path(&name)?.display().to_string();
        let profile = Profile::new(&name, connect::resolved_file(&path)?)
            .map_err(|reason| EarlyExit::error(format!("error: {path}: {reason}")))?;
        let profile = SELECTED.get_or_init(|| profile);
        if !is_explicit {
            guard::enable(profile, &others)?;
        }
    }
    Ok(others)
}

/// Separates the value of `--profile` from the other arguments.
fn take_option(arguments: &[String]) -> Result<(Option<String>, Vec<String>), EarlyExit> {
    let mut name = None;
    let mut others = Vec::new();
    let mut rest = arguments.iter();
    while let Some(argument) = rest.next() {
        let value = match argument.split_once('=') {
            Some((OPTION, value)) => value,
            None if argument == OPTION => rest.next().ok_or_else(|| {
                EarlyExit::usage_error(format!("{OPTION} needs the name of a profile"))
            })?,
            _ => {
                others.push(argument.clone());
                if argument == "--" {
                    others.extend(rest.by_ref().cloned());
                }
                continue;
            }
        };
        if name.replace(value.to_owned()).is_some() {
            return Err(EarlyExit::usage_error(format!("{OPTION} is given more than once")));
        }
    }
    Ok((name, others))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        line.split(' ').map(str::to_owned).collect()
    }

    fn profile(settings: &str) -> Result<Profile, String> {
        let pairs = settings.split(' ').filter_map(|pair| pair.split_once('='));
        Profile::new("p", pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect())
    }

    #[test]
    fn the_option_may_appear_anywhere_before_two_dashes() {
        for (line, name, others) in [
            ("--list --profile a", Some("a"), "--list"),
            ("--profile=a --list", Some("a"), "--list"),
            ("--profile= --list", Some(""), "--list"),
            ("--profiles -- --profile a", None, "--profiles -- --profile a"),
        ] {
            assert_eq!(take_option(&words(line)), Ok((name.map(str::to_owned), words(others))));
        }
        assert!(take_option(&words("--list --profile")).is_err());
        assert!(take_option(&words("--profile a --profile b")).is_err());
    }

    #[test]
    fn settings_are_sorted_by_their_client() {
        let sorted = profile(
            "bootstrap.servers=a:1 connections.max.idle.ms=1 basic.auth.user.info=u:p sql.url=s",
        )
        .unwrap();
        assert_eq!(Vec::from_iter(sorted.client.keys()), [BROKERS, "connections.max.idle.ms"]);
        assert_eq!(sorted.registry["basic.auth.credentials.source"], "USER_INFO");
        assert_eq!(Vec::from_iter(sorted.services.keys()), [SQL_URL]);
        assert!(profile("sql.url=s").unwrap_err().starts_with("bootstrap.servers is missing"));
        assert!(profile("bootstrap.servers=a:1 sql.uri=s").unwrap_err().starts_with("sql.uri is"));
    }
}
