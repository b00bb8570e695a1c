//! Per-listener metrics that count authentication attempts by outcome. A TLS handshake counts as an
//! attempt.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ottla_coordinator_runtime::metrics::Families;

use super::listener::ListenerAuthentication;

/// The outcome of an authentication attempt.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LoginOutcome {
    Successful,
    Failed,
    Renewed,
    RenewalFailed,
    /// The client kept using an expired session without reauthenticating.
    Expired,
}

/// Kafka's metric names, without their common prefix.
const ALL: [(LoginOutcome, &str, &str); 5] = [
    (
        LoginOutcome::Successful,
        "successful_authentication",
        "Connections that authenticated successfully",
    ),
    (LoginOutcome::Failed, "failed_authentication", "Connections that failed to authenticate"),
    (
        LoginOutcome::Renewed,
        "successful_reauthentication",
        "Successful reauthentications on open connections",
    ),
    (LoginOutcome::RenewalFailed, "failed_reauthentication", "Failed reauthentications"),
    (
        LoginOutcome::Expired,
        "expired_connections_killed",
        "Connections closed because their session expired without reauthentication",
    ),
];

/// Authentication counters for one listener.
#[derive(Debug, Default)]
pub(crate) struct LoginCounts([AtomicU64; ALL.len()]);

impl LoginCounts {
    /// Counts an authentication attempt.
    pub(crate) fn add(&self, outcome: LoginOutcome) {
        self.0[outcome as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// Writes the counters of the listeners that use TLS or SASL.
    pub(crate) fn write(
        metrics: &mut Families<'_>,
        listeners: &[Arc<ListenerAuthentication>],
    ) -> fmt::Result {
        let secured =
            || listeners.iter().filter(|each| each.tls.is_some() || each.logins.is_some());
        if secured().next().is_none() {
            return Ok(());
        }
        for (outcome, name, help) in ALL {
            let name = format!("kafka_server_socket_server_metrics_{name}");
            let counts = secured().map(|each| {
                let count = each.counts.0[outcome as usize].load(Ordering::Relaxed);
                ([("listener", each.name.to_string())], count)
            });
            metrics.counters(&name, &format!("{help}."), counts)?;
        }
        Ok(())
    }
}
