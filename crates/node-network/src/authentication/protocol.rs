//! Security protocols and the parsing of `listener.security.protocol.map`. Performs no I/O.

use std::fmt;

use ottla_http_server::StartError;
use ottla_metadata::config::broker::{
    CONTROLLER_LISTENER_NAMES, LISTENER_SECURITY_PROTOCOL_MAP, LISTENERS,
};
use ottla_metadata::config::{ServerConfig, list_items};

/// A listener's security protocol. The discriminants are Kafka's protocol IDs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i16)]
pub enum SecurityProtocol {
    Plaintext = 0,
    Ssl = 1,
    SaslPlaintext = 2,
    SaslSsl = 3,
}

impl SecurityProtocol {
    const ALL: [Self; 4] = [Self::Plaintext, Self::Ssl, Self::SaslPlaintext, Self::SaslSsl];

    /// Looks up a protocol by name, ignoring case.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|protocol| protocol.name().eq_ignore_ascii_case(name.trim()))
    }

    /// Returns the name used in configuration.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Plaintext => "PLAINTEXT",
            Self::Ssl => "SSL",
            Self::SaslPlaintext => "SASL_PLAINTEXT",
            Self::SaslSsl => "SASL_SSL",
        }
    }

    /// Returns the ID used in requests and in the metadata.
    #[must_use]
    pub const fn code(self) -> i16 {
        self as i16
    }

    /// Returns true if the protocol uses TLS.
    #[must_use]
    pub const fn has_tls(self) -> bool {
        matches!(self, Self::Ssl | Self::SaslSsl)
    }

    /// Returns true if clients authenticate with SASL.
    #[must_use]
    pub const fn has_sasl(self) -> bool {
        matches!(self, Self::SaslPlaintext | Self::SaslSsl)
    }
}

impl fmt::Display for SecurityProtocol {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

/// The protocol for each listener name.
#[derive(Clone, Debug)]
pub struct ProtocolMap {
    mapped: Vec<(String, SecurityProtocol)>,
    controllers: Vec<String>,
    /// True if every listener uses PLAINTEXT.
    is_plaintext: bool,
}

impl ProtocolMap {
    /// Parses the map.
    ///
    /// # Errors
    /// An entry is malformed or has an unknown protocol.
    pub fn new(config: &ServerConfig) -> Result<Self, StartError> {
        let upper = |name: &str| name.trim().to_ascii_uppercase();
        let mut mapped = Vec::new();
        for entry in list_items(config.text(LISTENER_SECURITY_PROTOCOL_MAP).unwrap_or_default()) {
            let Some((name, protocol)) = entry.split_once(':') else {
                return Err(StartError::config(
                    LISTENER_SECURITY_PROTOCOL_MAP.name(),
                    format!("{entry} is not in the form NAME:PROTOCOL"),
                )
                .hint("specify pairs, for example EXTERNAL:SSL,INTERNAL:SASL_PLAINTEXT"));
            };
            let Some(known) = SecurityProtocol::from_name(protocol) else {
                let detail = format!("Invalid security protocol `{}`", protocol.trim());
                return Err(StartError::config(LISTENER_SECURITY_PROTOCOL_MAP.name(), detail)
                    .hint("specify PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL"));
            };
            mapped.push((upper(name), known));
        }
        let controllers = config.list(CONTROLLER_LISTENER_NAMES);
        let controllers: Vec<String> = controllers.iter().map(|name| upper(name)).collect();
        let listeners = config.list(LISTENERS);
        let names: Vec<String> = listeners
            .iter()
            .filter_map(|entry| entry.split_once("://"))
            .map(|(name, _)| upper(name))
            .collect();
        let mut map = Self { mapped, controllers, is_plaintext: true };
        let mut used = names.iter().chain(&map.controllers).filter_map(|name| map.mapped(name));
        map.is_plaintext = !used.any(|protocol| protocol != SecurityProtocol::Plaintext);
        Ok(map)
    }

    fn mapped(&self, name: &str) -> Option<SecurityProtocol> {
        self.mapped.iter().find(|(mapped, _)| mapped == name).map(|(_, protocol)| *protocol)
    }

    /// Returns the protocol for an uppercase listener name. A controller listener without an entry
    /// defaults to PLAINTEXT, provided that all other listeners use PLAINTEXT.
    ///
    /// # Errors
    /// The map has no entry for the listener.
    pub fn protocol_for(&self, name: &str) -> Result<SecurityProtocol, StartError> {
        let is_controller = self.controllers.iter().any(|controller| controller == name);
        match self.mapped(name) {
            Some(protocol) => Ok(protocol),
            None if is_controller && self.is_plaintext => Ok(SecurityProtocol::Plaintext),
            None => {
                let detail = format!("No security protocol defined for listener {name}");
                Err(StartError::config("listeners", detail).hint(format!(
                    "add {name}:PLAINTEXT, or another protocol, to {LISTENER_SECURITY_PROTOCOL_MAP}"
                )))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_metadata::config::properties::parse;

    use super::*;

    #[test]
    fn controllers_without_an_entry_are_plaintext_only_among_plaintext_listeners() {
        let protocol_for = |lines: &str, name: &str| {
            let lines = format!("controller.listener.names=C\n{lines}");
            let (config, _) = ServerConfig::new(parse(&lines)).expect("valid values");
            ProtocolMap::new(&config)
                .and_then(|map| map.protocol_for(name))
                .map_err(|error| error.detail)
        };
        let missing = "No security protocol defined for listener C".to_owned();
        for (lines, name, expected) in [
            ("listeners=PLAINTEXT://:1,C://:2", "C", Ok(SecurityProtocol::Plaintext)),
            ("listeners=PLAINTEXT://:1,SSL://:3,C://:2", "C", Err(missing.clone())),
            (
                "listeners=A://:1,C://:2\nlistener.security.protocol.map=A:plaintext",
                "C",
                Ok(SecurityProtocol::Plaintext),
            ),
            ("listeners=A://:1\nlistener.security.protocol.map=a:SSL", "C", Err(missing)),
            (
                "listeners=A://:1\nlistener.security.protocol.map=a:SSL,C:SASL_SSL",
                "C",
                Ok(SecurityProtocol::SaslSsl),
            ),
            ("", "SASL_PLAINTEXT", Ok(SecurityProtocol::SaslPlaintext)),
        ] {
            assert_eq!(protocol_for(lines, name), expected, "{lines}");
        }
        assert!(protocol_for("listener.security.protocol.map=A", "A").is_err());
        assert!(protocol_for("listener.security.protocol.map=A:TLS", "A").is_err());
    }
}
