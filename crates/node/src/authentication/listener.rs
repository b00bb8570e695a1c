//! Authentication at one listener: TLS, a login, both, or neither.

use std::sync::Arc;

use ottla_metadata::config::{BrokerValues, ListenerValues};
use ottla_tls::ServerTls;

use super::login_counts::LoginCounts;
use super::logins::{LoginParts, Logins};
use super::protocol::SecurityProtocol;
use super::store_watch::{AT_RUN_TIME, StoreWatch};
use crate::error::StartError;
use crate::network::Endpoint;

const CLIENT_AUTH: &str = "ssl.client.auth";

/// The protection of one listener.
pub(crate) struct ListenerAuthentication {
    /// In upper case.
    pub(crate) name: String,
    pub(crate) protocol: SecurityProtocol,
    pub(crate) tls: Option<ServerTls>,
    pub(crate) logins: Option<Arc<Logins>>,
    pub(crate) counts: Arc<LoginCounts>,
    stores: StoreWatch,
}

impl ListenerAuthentication {
    /// Reads the settings of a listener, and its stores.
    ///
    /// # Errors
    /// A setting or a store can't be used.
    pub(crate) fn load(
        endpoint: &Endpoint,
        values: &ListenerValues<'_>,
        parts: &LoginParts,
    ) -> Result<Self, StartError> {
        let (name, protocol) = (endpoint.name.clone(), endpoint.protocol);
        let tls =
            protocol.has_tls().then(|| ServerTls::load(&|key| setting(values, protocol, key)));
        let tls = tls.transpose().map_err(|error| {
            StartError::caused(format!("listener {name} can't serve TLS"), &error).hint(format!(
                "correct the keys ssl.…, or listener.name.{}.ssl.…",
                name.to_lowercase()
            ))
        })?;
        if protocol == SecurityProtocol::SaslSsl
            && values.own(CLIENT_AUTH).is_none()
            && values.text(CLIENT_AUTH).is_some_and(|value| value != "none")
        {
            tracing::warn!(
                listener = name,
                "{CLIENT_AUTH} counts for SSL listeners only, and this one is SASL_SSL: clients need no certificate; \
                 hint: set listener.name.{}.{CLIENT_AUTH}",
                name.to_lowercase()
            );
        }
        let logins = protocol.has_login().then(|| Logins::load(&name, values, parts).map(Arc::new));
        let logins = logins.transpose()?;
        let counts = logins.as_ref().map(|logins| Arc::clone(&logins.counts)).unwrap_or_default();
        Ok(Self { name, protocol, tls, logins, counts, stores: StoreWatch::new(values) })
    }

    /// Reads the stores again if their settings or files have changed. Connections that are open go on.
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

    /// Checks the values that this node would have, and changes nothing.
    ///
    /// # Errors
    /// Why a running node can't follow them, in Kafka's words.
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
        let (Some(tls), values) = (&self.tls, then.listener(&self.name)) else { return Ok(()) };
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

/// True for keys of a listener that may change while the node runs.
fn may_change(key: &str) -> bool {
    let of_connections = ["max.connections", "max.connection.creation.rate", "num.network.threads"];
    AT_RUN_TIME.contains(&key) || of_connections.contains(&key)
}

/// A setting of TLS. Certificates of clients are asked for beside a login only where the listener itself says so.
fn setting(values: &ListenerValues<'_>, protocol: SecurityProtocol, key: &str) -> Option<String> {
    match protocol {
        SecurityProtocol::SaslSsl if key == CLIENT_AUTH => values.own(key),
        _ => values.text(key),
    }
}
