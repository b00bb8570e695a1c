//! The settings that stores were last read with, and reading them again once those or the files have changed.

use ottla_metadata::config::ListenerValues;
use ottla_tls::TlsError;
use parking_lot::Mutex;

/// Keys of TLS that may change while the node runs.
pub(super) const AT_RUN_TIME: [&str; 10] = [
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

/// The state of a listener's stores, or of those by which this node connects to others.
pub(super) struct StoreWatch(Mutex<Seen>);

struct Seen {
    /// The values that the stores were last read with, or that were refused.
    values: Vec<Option<String>>,
    refusal: Option<String>,
}

impl StoreWatch {
    /// Stores that were read with these values.
    pub(super) fn new(values: &ListenerValues<'_>) -> Self {
        Self(Mutex::new(Seen { values: at_run_time(values), refusal: None }))
    }

    /// True if these are the values that the stores were last read with.
    pub(super) fn has_seen(&self, values: &ListenerValues<'_>) -> bool {
        self.0.lock().values == at_run_time(values)
    }

    /// Reads the stores again if their settings or files have changed. `purpose` is their use, for the log.
    /// Returns the error of the last reload, for as long as the previous certificates stay in use.
    pub(super) fn follow(
        &self,
        listener: &str,
        purpose: &str,
        values: &ListenerValues<'_>,
        has_changed_files: impl FnOnce() -> bool,
        reload: impl FnOnce() -> Result<(), TlsError>,
    ) -> Option<String> {
        let mut seen = self.0.lock();
        let wanted = at_run_time(values);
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
                // A file may be half written: it is read again, and each error is logged once.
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

fn at_run_time(values: &ListenerValues<'_>) -> Vec<Option<String>> {
    AT_RUN_TIME.iter().map(|key| values.text(key)).collect()
}
