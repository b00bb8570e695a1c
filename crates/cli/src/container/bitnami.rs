//! Translates Bitnami's variables for users and certificates into Kafka's settings.
//!
//! The translation only adds missing settings, and never changes a listener's protocol. If it
//! cannot secure a listener as requested, the container does not start.

mod sasl;
#[cfg(test)]
mod tests;
mod tls;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Result, anyhow};
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::broker::{CONTROLLER_LISTENER_NAMES, LISTENERS};
use ottla_node::authentication::{ProtocolMap, SecurityProtocol};

use super::origin::{Origin, is_only_broker};
use super::settings::Settings;
use super::variables::{Meaning, Variables, meaning};

/// The directories in which users of Bitnami's image mount files, in order of precedence.
pub(super) const DIRECTORIES: [&str; 2] = ["/bitnami/kafka/config", "/opt/bitnami/kafka/config"];

/// A listener that the node serves or connects to.
struct Listener {
    /// The name in uppercase.
    name: String,
    protocol: SecurityProtocol,
    is_controller: bool,
}

impl Listener {
    /// Returns the name of this listener's override for a setting.
    fn setting(&self, name: &str) -> String {
        format!("listener.name.{}.{name}", self.name.to_lowercase())
    }
}

/// The variables and mounted files, with a record of the variables that were used.
struct Inputs<'a> {
    variables: &'a Variables,
    directories: &'a [&'a Path],
    used: BTreeSet<String>,
}

impl Inputs<'_> {
    /// Returns the content of the file that `NAME_FILE` specifies, or else the value of `NAME`.
    fn value(&mut self, name: &str) -> Result<Option<String>> {
        let file_variable = format!("{name}_FILE");
        self.used.extend([name.to_owned(), file_variable.clone()]);
        let Some(path) = self.variables.get(&file_variable) else {
            return Ok(self.variables.get(name).map(str::to_owned));
        };
        // The message omits the path, in case the variable holds the password itself.
        let content = std::fs::read_to_string(path).map_err(|error| {
            anyhow!(
                "cannot read the file that {file_variable} specifies: {error}\n  hint: mount a \
                 file that the container's user can read"
            )
        })?;
        let value = content.trim_end_matches(['\r', '\n']);
        Ok((!value.is_empty()).then(|| value.to_owned()))
    }

    /// Finds a mounted file. An unreadable directory may hide the file, so it counts as a match.
    fn mounted(&self, name: &str) -> Option<PathBuf> {
        let mut paths = self.directories.iter().map(|directory| directory.join(name));
        paths.find(|path| path.try_exists().unwrap_or(true))
    }
}

/// Returns true if the variables were written for Bitnami's image, or include its security variables.
pub(super) fn applies(variables: &Variables) -> bool {
    Origin::from_variables(variables) == Origin::Bitnami
        || security_variables(variables).next().is_some()
}

/// Adds the TLS and SASL settings, and a warning for each variable that no listener uses.
pub(super) fn add_security(
    settings: &mut Settings,
    variables: &Variables,
    directories: &[&Path],
) -> Result<()> {
    // Validation comes later, because the values may still refer to config providers.
    let mut config = ServerConfig::default();
    for (name, value) in &settings.values {
        config.set_default(name, value);
    }
    let listeners = listeners(&config);
    let mut inputs = Inputs { variables, directories, used: BTreeSet::new() };
    tls::add(settings, &mut inputs, &listeners)?;
    sasl::add(settings, &mut inputs, &listeners, &config)?;
    for name in security_variables(variables).filter(|name| !inputs.used.contains(*name)) {
        settings.warnings.push(format!(
            "{name} has no effect; hint: it applies only to a matching SASL or TLS listener that \
             has no JAAS configuration or keystore in Kafka's own settings"
        ));
    }
    Ok(())
}

fn security_variables(variables: &Variables) -> impl Iterator<Item = &str> {
    let all = variables.iter();
    all.filter(|(name, value)| meaning(name, value) == Meaning::BitnamiSecurity)
        .map(|(name, _)| name)
}

/// Returns the node's listeners. Malformed entries are left for the node to report.
fn listeners(config: &ServerConfig) -> Vec<Listener> {
    let Ok(protocols) = ProtocolMap::new(config) else { return Vec::new() };
    let controllers = config.list(CONTROLLER_LISTENER_NAMES);
    let mut entries = config.list(LISTENERS);
    if is_only_broker(config.values()) {
        entries.extend(controllers.first().cloned());
    }
    let listeners = entries.iter().filter_map(|entry| {
        let name = entry.split("://").next()?.to_uppercase();
        let protocol = protocols.protocol_for(&name).ok()?;
        let is_controller = controllers.iter().any(|other| other.eq_ignore_ascii_case(&name));
        Some(Listener { name, protocol, is_controller })
    });
    listeners.collect()
}
