//! Remembers the settings that a key store and trust store were loaded with, and reloads the stores
//! when the settings or the files change.

use ottla_metadata::config::ListenerValues;
use ottla_tls::TlsError;
use parking_lot::Mutex;

/// TLS settings that can be updated dynamically.
pub(super) const DYNAMIC_TLS_SETTINGS: [&str; 10] = [
    "ssl.key.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.keystore.type",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.type",
];

/// Tracks the stores of a listener, or the stores used for connections to other nodes.
pub(super) struct StoreWatch(Mutex<Seen>);

struct Seen {
    /// The settings of the last load attempt, whether or not it succeeded.
    values: Vec<Option<String>>,
    refusal: Option<String>,
}

impl StoreWatch {
    /// Tracks stores that were loaded with `values`.
    pub(super) fn new(values: &ListenerValues<'_>) -> Self {
        Self(Mutex::new(Seen { values: dynamic_tls_values(values), refusal: None }))
    }

    /// Returns true if the last load attempt used these settings.
    pub(super) fn has_seen(&self, values: &ListenerValues<'_>) -> bool {
        self.0.lock().values == dynamic_tls_values(values)
    }

    /// Reloads the stores if their settings or files have changed. `purpose` describes their use in
    /// log messages. Returns the error of the last reload for as long as the previous certificates
    /// stay in use.
    pub(super) fn follow(
        &self,
        listener: &str,
        purpose: &str,
        values: &ListenerValues<'_>,
        has_changed_files: impl FnOnce() -> bool,
        reload: impl FnOnce() -> Result<(), TlsError>,
    ) -> Option<String> {
        let mut seen = self.0.lock();
        let wanted = dynamic_tls_values(values);
        let has_new_values = wanted != seen.values;
        if !has_new_values && !has_changed_files() {
            return seen.refusal.clone();
        }
        match reload() {
            Ok(()) => {
                seen.refusal = None;
                tracing::info!(listener, purpose, "certificates reloaded");
            }
            Err(error) => {
                // The file may be partially written, so keep retrying, but log each distinct error
                // only once.
                let refusal = error.to_string();
                if has_new_values || seen.refusal.as_ref() != Some(&refusal) {
                    tracing::warn!(
                        listener,
                        purpose,
                        error = refusal,
                        "cannot reload certificates, the previous ones stay in use"
                    );
                }
                seen.refusal = Some(refusal);
            }
        }
        seen.values = wanted;
        seen.refusal.clone()
    }
}

fn dynamic_tls_values(values: &ListenerValues<'_>) -> Vec<Option<String>> {
    DYNAMIC_TLS_SETTINGS.iter().map(|key| values.text(key)).collect()
}
