//! This node's credentials at other nodes. It is a client of the listener that they all have, and uses the login module
//! of its own listener.

use std::fmt::Write as _;

use ottla_connection::Security;
use ottla_metadata::config::{ListenerValues, ServerConfig, list_items};
use ottla_security::jaas::{JaasError, LoginFile, LoginModule, server_modules};
use ottla_security::sasl::Mechanism;
use ottla_tls::{ClientTls, ServerTls};
use ottla_world::Disk;

use super::login_file;
use super::protocol::SecurityProtocol;
use super::store_watch::StoreWatch;
use crate::error::StartError;

/// The mechanisms by which nodes log in at brokers, and at controllers.
pub(crate) const BROKERS: &str = "sasl.mechanism.inter.broker.protocol";
pub(crate) const CONTROLLERS: &str = "sasl.mechanism.controller.protocol";

/// A listener of other nodes.
pub(crate) struct PeerListener<'a> {
    /// In upper case.
    pub name: &'a str,
    pub protocol: SecurityProtocol,
    /// The key that names the mechanism: [`BROKERS`] or [`CONTROLLERS`].
    pub mechanism_key: &'static str,
}

impl PeerListener<'_> {
    /// TLS and login for the listener. `own` is this node's own listener of that name, which has the same settings.
    ///
    /// # Errors
    /// A setting, a store or the login module can't be used, or nodes would refuse each other's certificates.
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
            let primary = format!("cannot connect to listener {name} of other nodes by {protocol}");
            StartError::caused(primary, error)
        };
        let mechanism = values.text(mechanism_key).unwrap_or_default();
        let mut module = None;
        if protocol.has_login() {
            let known = Mechanism::from_name(&mechanism)
                .map_err(|error| StartError::config(mechanism_key, error))?;
            let enabled = values.text("sasl.enabled.mechanisms").unwrap_or_default();
            let is_enabled = list_items(&enabled).any(|enabled| enabled == mechanism);
            if *mechanism_key == BROKERS && !is_enabled {
                let detail = format!("{mechanism} is not among sasl.enabled.mechanisms of {name}");
                return Err(StartError::config(mechanism_key, detail)
                    .hint("nodes have one configuration: enable it, or name one that is"));
            }
            let found = own_module(name, known, values, file).map_err(|error| failed(&error))?;
            module = Some(text(&found));
        }
        let setting = |key: &str| match key {
            "security.protocol" => Some(protocol.name().to_owned()),
            "sasl.mechanism" => Some(mechanism.clone()),
            "sasl.jaas.config" => module.clone(),
            key => values.of_mechanism(&mechanism, key),
        };
        let security = Security::from_settings(&setting).map_err(|error| failed(&error))?;
        if let Some(own) = own {
            let without_names = |key: &str| match key {
                "ssl.endpoint.identification.algorithm" => Some(String::new()),
                key => values.text(key),
            };
            let client = ClientTls::load(&without_names).map_err(|error| failed(&error))?;
            own.try_with(&client).map_err(|failure| {
                let detail = "A client SSLEngine created with the provided settings can't connect to a server SSLEngine \
                              created with those settings.";
                StartError::new(
                    format!("nodes would refuse each other at listener {name}"),
                    format!("{detail} {failure}"),
                )
            })?;
        }
        Ok(security)
    }
}

/// The stores of this node's connections to others.
pub(crate) struct PeerStores {
    /// The listener of the others, in upper case.
    pub listener: String,
    tls: ClientTls,
    stores: StoreWatch,
}

impl PeerStores {
    /// Stores that were read with these values, if the connections use TLS.
    pub(crate) fn new(
        listener: &str,
        security: &Security,
        values: &ListenerValues<'_>,
    ) -> Option<Self> {
        let tls = security.tls.clone()?;
        Some(Self { listener: listener.to_owned(), tls, stores: StoreWatch::new(values) })
    }

    /// Reads the stores again if their settings or files have changed. Connections that are open go on.
    pub(crate) fn follow(&self, values: &ListenerValues<'_>) -> Option<String> {
        let reload = || self.tls.reload(&|key| values.text(key));
        let purpose = "connections to other nodes";
        self.stores.follow(&self.listener, purpose, values, || self.tls.has_changed_files(), reload)
    }
}

/// The value of `sasl.jaas.config` with which programs of this machine log in at a listener, as other nodes do.
///
/// # Errors
/// The mechanism is not supported, or neither the configuration nor the JAAS file has a login module for it.
pub fn node_login(
    config: &ServerConfig,
    listener: &str,
    mechanism: &str,
    disk: &dyn Disk,
) -> Result<String, StartError> {
    let failed = |error: &dyn std::error::Error| {
        StartError::caused(format!("cannot log in at listener {listener} by {mechanism}"), error)
    };
    let known = Mechanism::from_name(mechanism).map_err(|error| failed(&error))?;
    let file = login_file::read(disk)?;
    let module = own_module(listener, known, &config.listener(listener), file.as_ref());
    module.map(|module| text(&module)).map_err(|error| failed(&error))
}

/// The login module whose name and password this node has for others. A JAAS file may have one for each mechanism.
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

/// The module as `sasl.jaas.config` has it, without the users that a server knows.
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
    fn own_login_comes_from_the_module_of_the_listener() {
        let module = "org.apache.kafka.common.security.plain.PlainLoginModule required username=admin \
                      password=\"a\\\\b\\\"c;\" user_admin=x;";
        let module = LoginModule::parse(module).expect("valid");
        let again = LoginModule::parse(&text(&module)).expect("valid");
        assert_eq!(again.option("password"), module.option("password"));
        assert_eq!(again.option("password"), Some("a\\b\"c;"));
        assert_eq!((again.option("username"), again.option("user_admin")), (Some("admin"), None));
    }
}
