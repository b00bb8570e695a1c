//! Authentication on one listener: TLS, SASL, both, or neither.

use std::sync::Arc;

use ottla_metadata::config::{BrokerValues, ListenerValues};
use ottla_tls::ServerTls;

use super::login_counts::LoginCounts;
use super::logins::{LoginParts, Logins};
use super::protocol::SecurityProtocol;
use super::store_watch::{DYNAMIC_TLS_SETTINGS, StoreWatch};
use crate::error::StartError;
use crate::network::Endpoint;

const CLIENT_AUTH: &str = "ssl.client.auth";

/// The TLS and SASL state of one listener.
pub(crate) struct ListenerAuthentication {
    /// Listener name, in uppercase.
    pub(crate) name: String,
    pub(crate) protocol: SecurityProtocol,
    pub(crate) tls: Option<ServerTls>,
    pub(crate) logins: Option<Arc<Logins>>,
    pub(crate) counts: Arc<LoginCounts>,
    stores: StoreWatch,
}

impl ListenerAuthentication {
    /// Loads a listener's settings, key store and trust store.
    ///
    /// # Errors
    /// A setting or a store is invalid.
    pub(crate) fn load(
        endpoint: &Endpoint,
        values: &ListenerValues<'_>,
        parts: &LoginParts,
    ) -> Result<Self, StartError> {
        let name = endpoint.name.clone();
        let protocol = endpoint.protocol;
        let tls = protocol
            .has_tls()
            .then(|| ServerTls::load(&|key| setting(values, protocol, key)))
            .transpose()
            .map_err(|error| {
                StartError::caused(format!("listener {name} can't serve TLS"), &error).hint(
                    format!(
                        "correct the ssl.… or listener.name.{}.ssl.… settings",
                        name.to_lowercase()
                    ),
                )
            })?;
        if protocol == SecurityProtocol::SaslSsl
            && values.own(CLIENT_AUTH).is_none()
            && values.text(CLIENT_AUTH).is_some_and(|value| value != "none")
        {
            tracing::warn!(
                listener = name,
                "{CLIENT_AUTH} applies to SSL listeners only, and this listener is SASL_SSL: \
                 clients do not need a certificate; hint: set listener.name.{}.{CLIENT_AUTH}",
                name.to_lowercase()
            );
        }
        let logins = protocol
            .has_login()
            .then(|| Logins::load(&name, values, parts).map(Arc::new))
            .transpose()?;
        let counts = logins.as_ref().map(|logins| Arc::clone(&logins.counts)).unwrap_or_default();
        Ok(Self { name, protocol, tls, logins, counts, stores: StoreWatch::new(values) })
    }

    /// Reloads the stores if their settings or files have changed. Open connections are not
    /// affected.
    pub(crate) fn follow(&self, values: &ListenerValues<'_>) -> Option<String> {
        let tls = self.tls.as_ref()?;
        let reload = || tls.reload(&|key| setting(values, self.protocol, key));
        self.stores.follow(
            &self.name,
            "new connections",
            values,
            || tls.has_changed_files(),
            reload,
        )
    }

    /// Validates a proposed configuration without applying it.
    ///
    /// # Errors
    /// Returns Kafka's error message if a running node cannot apply the change.
    pub(crate) fn check(&self, now: &BrokerValues, then: &BrokerValues) -> Result<(), String> {
        let prefix = format!("listener.name.{}.", self.name.to_lowercase());
        let mut names = now.names().into_iter().chain(then.names());
        let is_fixed = |name: &str| {
            name.strip_prefix(&prefix).is_some_and(|key| !may_change(key))
                && now.layers().nearest(name) != then.layers().nearest(name)
        };
        if names.any(is_fixed) {
            return Err(format!(
                "Configs cannot be updated dynamically for existing listener ListenerName({}), restart broker or create \
                 a new listener for update",
                self.name
            ));
        }
        let Some(tls) = &self.tls else { return Ok(()) };
        let values = then.listener(&self.name);
        if self.stores.has_seen(&values) && !tls.has_changed_files() {
            return Ok(());
        }
        tls.check(&|key| setting(&values, self.protocol, key)).map_err(|error| {
            format!(
                "Validation of dynamic config update of SSLFactory failed: \
                 org.apache.kafka.common.config.ConfigException: {error}"
            )
        })
    }
}

/// Returns true for listener settings that can be updated dynamically.
fn may_change(key: &str) -> bool {
    let of_connections = ["max.connections", "max.connection.creation.rate", "num.network.threads"];
    DYNAMIC_TLS_SETTINGS.contains(&key) || of_connections.contains(&key)
}

/// Looks up a TLS setting. A `SASL_SSL` listener requests client certificates only if
/// `ssl.client.auth` is set with the listener's prefix.
fn setting(values: &ListenerValues<'_>, protocol: SecurityProtocol, key: &str) -> Option<String> {
    match protocol {
        SecurityProtocol::SaslSsl if key == CLIENT_AUTH => values.own(key),
        _ => values.text(key),
    }
}
