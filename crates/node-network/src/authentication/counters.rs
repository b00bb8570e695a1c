//! Per-listener metrics that count authentication attempts by outcome. A TLS handshake counts as an
//! attempt.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ottla_coordinator_runtime::metrics::MetricsWriter;

use super::listener::ListenerAuthentication;

/// The outcome of an authentication attempt.
#[derive(Clone, Copy, Debug)]
pub(crate) enum AuthOutcome {
    Successful,
    Failed,
    Reauthenticated,
    ReauthenticationFailed,
    /// The client kept using an expired session without reauthenticating.
    Expired,
}

/// Kafka's metric names, without their common prefix.
const ALL: [(AuthOutcome, &str, &str); 5] = [
    (
        AuthOutcome::Successful,
        "successful_authentication",
        "Connections that authenticated successfully",
    ),
    (AuthOutcome::Failed, "failed_authentication", "Connections that failed to authenticate"),
    (
        AuthOutcome::Reauthenticated,
        "successful_reauthentication",
        "Successful reauthentications on open connections",
    ),
    (AuthOutcome::ReauthenticationFailed, "failed_reauthentication", "Failed reauthentications"),
    (
        AuthOutcome::Expired,
        "expired_connections_killed",
        "Connections closed because their session expired without reauthentication",
    ),
];

/// Per-listener authentication counters.
#[derive(Debug, Default)]
pub struct AuthCounters([AtomicU64; ALL.len()]);

impl AuthCounters {
    /// Counts an authentication attempt.
    pub(crate) fn add(&self, outcome: AuthOutcome) {
        self.0[outcome as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// Writes the counters for listeners that use TLS or SASL.
    pub fn write(
        metrics: &mut MetricsWriter<'_>,
        listeners: &[Arc<ListenerAuthentication>],
    ) -> fmt::Result {
        let secured = || {
            listeners.iter().filter(|listener| listener.tls.is_some() || listener.sasl.is_some())
        };
        if secured().next().is_none() {
            return Ok(());
        }
        for (outcome, name, help) in ALL {
            let name = format!("kafka_server_socket_server_metrics_{name}");
            let counts = secured().map(|listener| {
                let count = listener.counts.0[outcome as usize].load(Ordering::Relaxed);
                ([("listener", listener.name.to_string())], count)
            });
            metrics.counters(&name, &format!("{help}."), counts)?;
        }
        Ok(())
    }
}
