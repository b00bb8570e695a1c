//! A listener's authentication: TLS, SASL, both, or neither.

use std::sync::Arc;

use ottla_http_server::StartError;
use ottla_metadata::config::broker::{SASL_KERBEROS_PRINCIPAL_TO_LOCAL_RULES, SSL_CLIENT_AUTH};
use ottla_metadata::config::{BrokerValues, ListenerValues};
use ottla_security::kerberos::LocalNameError;
use ottla_tls::{ServerTls, TlsError};

use super::counters::AuthCounters;
use super::kerberos::KerberosListener;
use super::protocol::SecurityProtocol;
use super::sasl::{SaslListener, SaslParts};
use super::store_watch::{DYNAMIC_TLS_SETTINGS, StoreWatch};
use crate::connections::Endpoint;

/// Why a dynamic update of a listener's settings is rejected.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UpdateError {
    #[error(
        "{key} cannot be updated dynamically for listener {listener}; hint: change the \
         configuration file and restart the node"
    )]
    FixedKerberosSetting { key: &'static str, listener: String },
    #[error("Invalid value for configuration {SASL_KERBEROS_PRINCIPAL_TO_LOCAL_RULES}: {0}")]
    InvalidRules(#[source] LocalNameError),
    #[error(
        "Configs cannot be updated dynamically for existing listener ListenerName({listener}), \
         restart broker or create a new listener for update"
    )]
    FixedSetting { listener: String },
    #[error(
        "Validation of dynamic config update of SSLFactory failed: \
         org.apache.kafka.common.config.ConfigException: {0}"
    )]
    Tls(#[source] TlsError),
}

/// A listener's TLS and SASL state.
pub struct ListenerAuthentication {
    /// Listener name, in uppercase.
    pub(crate) name: String,
    pub(crate) protocol: SecurityProtocol,
    pub(crate) tls: Option<ServerTls>,
    pub(crate) sasl: Option<Arc<SaslListener>>,
    pub(crate) counts: Arc<AuthCounters>,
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
        parts: &SaslParts,
    ) -> Result<Self, StartError> {
        let name = endpoint.name.clone();
        let protocol = endpoint.protocol;
        let tls = protocol
            .has_tls()
            .then(|| ServerTls::load(&|key| setting(values, protocol, key)))
            .transpose()
            .map_err(|error| {
                StartError::caused_by(format!("listener {name} can't serve TLS"), &error).hint(
                    format!(
                        "correct the ssl.… or listener.name.{}.ssl.… settings",
                        name.to_lowercase()
                    ),
                )
            })?;
        if protocol == SecurityProtocol::SaslSsl
            && values.listener_override(SSL_CLIENT_AUTH).is_none()
            && values.text(SSL_CLIENT_AUTH).is_some_and(|value| value != "none")
        {
            tracing::warn!(
                listener = name,
                "{SSL_CLIENT_AUTH} applies to SSL listeners only, and this listener is SASL_SSL: \
                 clients do not need a certificate; hint: set listener.name.{}.{SSL_CLIENT_AUTH}",
                name.to_lowercase()
            );
        }
        let sasl = protocol
            .has_sasl()
            .then(|| SaslListener::load(&name, values, parts).map(Arc::new))
            .transpose()?;
        let counts = sasl.as_ref().map(|sasl| Arc::clone(&sasl.counts)).unwrap_or_default();
        Ok(Self { name, protocol, tls, sasl, counts, stores: StoreWatch::new(values) })
    }

    /// Returns the listener's Kerberos identity, or `None` if GSSAPI is not enabled.
    pub(super) fn kerberos(&self) -> Option<&Arc<KerberosListener>> {
        self.sasl.as_ref()?.kerberos.as_ref()
    }

    /// Reloads the stores if their settings or files have changed. Open connections are not
    /// affected.
    pub(crate) fn reload_if_changed(&self, values: &ListenerValues<'_>) -> Option<String> {
        let tls = self.tls.as_ref()?;
        let reload = || tls.reload(&|key| setting(values, self.protocol, key));
        self.stores.reload_if_changed(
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
    pub(crate) fn validate(
        &self,
        current: &BrokerValues,
        proposed: &BrokerValues,
    ) -> Result<(), UpdateError> {
        let prefix = format!("listener.name.{}.", self.name.to_lowercase());
        let mut names = current.names().into_iter().chain(proposed.names());
        let is_fixed = |name: &str| {
            name.strip_prefix(&prefix).is_some_and(|key| !is_dynamic(key))
                && current.layers().first_value(name) != proposed.layers().first_value(name)
        };
        if names.any(is_fixed) {
            return Err(UpdateError::FixedSetting { listener: self.name.clone() });
        }
        let values = proposed.listener(&self.name);
        if let Some(kerberos) = self.kerberos() {
            kerberos.validate(&current.listener(&self.name), &values)?;
        }
        let Some(tls) = &self.tls else { return Ok(()) };
        if self.stores.is_unchanged(&values) && !tls.has_changed_files() {
            return Ok(());
        }
        tls.check(&|key| setting(&values, self.protocol, key)).map_err(UpdateError::Tls)
    }
}

/// Returns true for listener settings that can be updated dynamically.
fn is_dynamic(key: &str) -> bool {
    let connection_settings =
        ["max.connections", "max.connection.creation.rate", "num.network.threads"];
    DYNAMIC_TLS_SETTINGS.contains(&key) || connection_settings.contains(&key)
}

/// Looks up a TLS setting. A `SASL_SSL` listener requests client certificates only if
/// `ssl.client.auth` is set with the listener's prefix.
fn setting(values: &ListenerValues<'_>, protocol: SecurityProtocol, key: &str) -> Option<String> {
    match protocol {
        SecurityProtocol::SaslSsl if key == SSL_CLIENT_AUTH.name() => {
            values.listener_override(SSL_CLIENT_AUTH)
        }
        _ => values.text_by_name(key),
    }
}
