//! Remembers the settings that a key store and trust store were loaded with, and reloads the stores
//! when the settings or the files change.

use ottla_metadata::config::{ListenerValues, broker};
use ottla_tls::TlsError;
use parking_lot::Mutex;

/// TLS settings that can be updated dynamically.
pub(super) const DYNAMIC_TLS_SETTINGS: [&str; 10] = [
    broker::SSL_KEY_PASSWORD.name(),
    broker::SSL_KEYSTORE_CERTIFICATE_CHAIN.name(),
    broker::SSL_KEYSTORE_KEY.name(),
    broker::SSL_KEYSTORE_LOCATION.name(),
    broker::SSL_KEYSTORE_PASSWORD.name(),
    broker::SSL_KEYSTORE_TYPE.name(),
    broker::SSL_TRUSTSTORE_CERTIFICATES.name(),
    broker::SSL_TRUSTSTORE_LOCATION.name(),
    broker::SSL_TRUSTSTORE_PASSWORD.name(),
    broker::SSL_TRUSTSTORE_TYPE.name(),
];

/// Tracks a listener's stores, or the stores used for connections to other nodes.
pub(super) struct StoreWatch(Mutex<LastLoad>);

struct LastLoad {
    /// The settings used for the last load attempt, whether or not it succeeded.
    values: Vec<Option<String>>,
    error: Option<String>,
}

impl StoreWatch {
    /// Tracks stores that were loaded with `values`.
    pub(super) fn new(values: &ListenerValues<'_>) -> Self {
        Self(Mutex::new(LastLoad { values: dynamic_tls_values(values), error: None }))
    }

    /// Returns true if the last load attempt used these settings.
    pub(super) fn is_unchanged(&self, values: &ListenerValues<'_>) -> bool {
        self.0.lock().values == dynamic_tls_values(values)
    }

    /// Reloads the stores if their settings or files have changed. `purpose` describes their use in
    /// log messages. Returns the last reload error for as long as the previous certificates stay in
    /// use.
    pub(super) fn reload_if_changed(
        &self,
        listener: &str,
        purpose: &str,
        values: &ListenerValues<'_>,
        has_changed_files: impl FnOnce() -> bool,
        reload: impl FnOnce() -> Result<(), TlsError>,
    ) -> Option<String> {
        let mut last_load = self.0.lock();
        let current = dynamic_tls_values(values);
        let has_new_values = current != last_load.values;
        if !has_new_values && !has_changed_files() {
            return last_load.error.clone();
        }
        match reload() {
            Ok(()) => {
                last_load.error = None;
                tracing::info!(listener, purpose, "certificates reloaded");
            }
            Err(error) => {
                // The file may be partially written, so keep retrying, but log each distinct error
                // only once.
                let message = error.to_string();
                if has_new_values || last_load.error.as_ref() != Some(&message) {
                    tracing::warn!(
                        listener,
                        purpose,
                        error = message,
                        "cannot reload certificates, the previous ones stay in use"
                    );
                }
                last_load.error = Some(message);
            }
        }
        last_load.values = current;
        last_load.error.clone()
    }
}

fn dynamic_tls_values(values: &ListenerValues<'_>) -> Vec<Option<String>> {
    DYNAMIC_TLS_SETTINGS.iter().map(|key| values.text_by_name(key)).collect()
}
