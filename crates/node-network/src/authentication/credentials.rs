//! Credentials for connections to other nodes. All nodes share a listener name, so this node
//! authenticates with the login module of its own listener of that name.

use std::fmt::Write as _;

use ottla_connection::Security;
use ottla_http_server::StartError;
use ottla_metadata::config::broker::{
    SASL_ENABLED_MECHANISMS, SASL_MECHANISM_CONTROLLER_PROTOCOL,
    SASL_MECHANISM_INTER_BROKER_PROTOCOL,
};
use ottla_metadata::config::{ListenerValues, ServerConfig, list_items};
use ottla_security::jaas::{JaasError, LoginFile, LoginModule, server_modules};
use ottla_security::sasl::Mechanism;
use ottla_tls::{ClientTls, ServerTls};
use ottla_world::Disk;

use super::jaas_file;
use super::protocol::SecurityProtocol;
use super::store_watch::StoreWatch;

/// Settings that select the SASL mechanism for connections to brokers and to controllers.
pub(crate) const BROKER_MECHANISM_KEY: &str = SASL_MECHANISM_INTER_BROKER_PROTOCOL.name();
pub(crate) const CONTROLLER_MECHANISM_KEY: &str = SASL_MECHANISM_CONTROLLER_PROTOCOL.name();

/// A listener on other nodes that this node connects to.
pub(crate) struct PeerListener<'a> {
    /// Listener name, in uppercase.
    pub name: &'a str,
    pub protocol: SecurityProtocol,
    /// The setting that selects the SASL mechanism: [`BROKER_MECHANISM_KEY`] or [`CONTROLLER_MECHANISM_KEY`].
    pub mechanism_key: &'static str,
}

impl PeerListener<'_> {
    /// Builds the TLS and SASL configuration for connecting to the listener. `own` is this node's
    /// listener of the same name, which has the same settings.
    ///
    /// # Errors
    /// A setting, a key or trust store, or the login module is invalid, or nodes would reject each
    /// other's certificates.
    pub(crate) fn security(
        &self,
        values: &ListenerValues<'_>,
        file: Option<&LoginFile>,
        own: Option<&ServerTls>,
    ) -> Result<Security, StartError> {
        if self.protocol == SecurityProtocol::Plaintext {
            return Ok(Security::default());
        }
        let Self { name, protocol, mechanism_key } = self;
        let failed = |error: &dyn std::error::Error| {
            let primary =
                format!("cannot connect to listener {name} of other nodes using {protocol}");
            StartError::caused_by(primary, error)
        };
        let mechanism = values.text_by_name(mechanism_key).unwrap_or_default();
        let mut module = None;
        if protocol.has_sasl() {
            let known = Mechanism::from_name(&mechanism)
                .map_err(|error| StartError::config(mechanism_key, error))?;
            let enabled = values.text(SASL_ENABLED_MECHANISMS).unwrap_or_default();
            let is_enabled = list_items(&enabled).any(|enabled| enabled == mechanism);
            if *mechanism_key == BROKER_MECHANISM_KEY && !is_enabled {
                let detail = format!("{mechanism} is not among sasl.enabled.mechanisms of {name}");
                return Err(StartError::config(mechanism_key, detail).hint(
                    "all nodes share this configuration: enable the mechanism, or choose one \
                         that is enabled",
                ));
            }
            let found = own_module(name, known, values, file).map_err(|error| failed(&error))?;
            module = Some(text(&found));
        }
        let setting = |key: &str| match key {
            "security.protocol" => Some(protocol.name().to_owned()),
            "sasl.mechanism" => Some(mechanism.clone()),
            "sasl.jaas.config" => module.clone(),
            key => values.for_mechanism_by_name(&mechanism, key),
        };
        let security = Security::from_settings(&setting).map_err(|error| failed(&error))?;
        if let Some(own) = own {
            let without_names = |key: &str| match key {
                "ssl.endpoint.identification.algorithm" => Some(String::new()),
                key => values.text_by_name(key),
            };
            let client = ClientTls::load(&without_names).map_err(|error| failed(&error))?;
            own.try_with(&client).map_err(|failure| {
                let detail = "A client SSLEngine created with the provided settings can't connect to a server SSLEngine \
                              created with those settings.";
                StartError::new(
                    format!("nodes would reject each other's certificates on listener {name}"),
                    format!("{detail} {failure}"),
                )
            })?;
        }
        Ok(security)
    }
}

/// The key store and trust store for connections to other nodes.
pub struct PeerStores {
    /// Name of the listener on the other nodes, in uppercase.
    pub listener: String,
    tls: ClientTls,
    stores: StoreWatch,
}

impl PeerStores {
    /// Tracks stores that were loaded with `values`. Returns `None` if the connections do not use
    /// TLS.
    pub(crate) fn new(
        listener: &str,
        security: &Security,
        values: &ListenerValues<'_>,
    ) -> Option<Self> {
        let tls = security.tls.clone()?;
        Some(Self { listener: listener.to_owned(), tls, stores: StoreWatch::new(values) })
    }

    /// Reloads the stores if their settings or files have changed. Open connections are not
    /// affected.
    pub(crate) fn reload_if_changed(&self, values: &ListenerValues<'_>) -> Option<String> {
        let reload = || self.tls.reload(&|key| values.text_by_name(key));
        let purpose = "connections to other nodes";
        self.stores.reload_if_changed(
            &self.listener,
            purpose,
            values,
            || self.tls.has_changed_files(),
            reload,
        )
    }
}

/// Returns the `sasl.jaas.config` value that lets local programs authenticate to a listener as
/// other nodes do.
///
/// # Errors
/// The mechanism is not supported, or neither the configuration nor the JAAS file has a login
/// module for it.
pub fn node_jaas_config(
    config: &ServerConfig,
    listener: &str,
    mechanism: &str,
    disk: &dyn Disk,
) -> Result<String, StartError> {
    let failed = |error: &dyn std::error::Error| {
        StartError::caused_by(
            format!("cannot authenticate to listener {listener} using {mechanism}"),
            error,
        )
    };
    let known = Mechanism::from_name(mechanism).map_err(|error| failed(&error))?;
    let file = jaas_file::read(disk)?;
    let module = own_module(listener, known, &config.listener(listener), file.as_ref());
    module.map(|module| text(&module)).map_err(|error| failed(&error))
}

/// Returns the login module with the username and password that this node presents to other nodes.
/// A JAAS file may define one module per mechanism.
fn own_module(
    listener: &str,
    mechanism: Mechanism,
    values: &ListenerValues<'_>,
    file: Option<&LoginFile>,
) -> Result<LoginModule, JaasError> {
    let mut modules = server_modules(listener, mechanism, |key| values.raw(key), file)?;
    let own = modules.iter().position(|module| module.class == mechanism.login_module());
    if modules.is_empty() {
        return Err(JaasError(format!("listener {listener} has no login module")));
    }
    Ok(modules.swap_remove(own.unwrap_or(0)))
}

/// Formats the module as a `sasl.jaas.config` value, omitting the server-side `user_*` options.
fn text(module: &LoginModule) -> String {
    let mut text = format!("{} required", module.class);
    for (name, value) in module.options.iter().filter(|(name, _)| !name.starts_with("user_")) {
        let value = value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
        // Writing to a string can't fail.
        let _ = write!(text, " {name}=\"{value}\"");
    }
    text.push(';');
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_credentials_come_from_the_listener_login_module() {
        let module = "org.apache.kafka.common.security.plain.PlainLoginModule required username=admin \
                      password=\"a\\\\b\\\"c;\" user_admin=x;";
        let module = LoginModule::parse(module).expect("valid");
        let again = LoginModule::parse(&text(&module)).expect("valid");
        assert_eq!(again.option("password"), module.option("password"));
        assert_eq!(again.option("password"), Some("a\\b\"c;"));
        assert_eq!((again.option("username"), again.option("user_admin")), (Some("admin"), None));
    }
}
