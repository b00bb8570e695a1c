//! Enforces one type of quota, tracking usage per client.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_metadata::image::QuotaEntity;
use ottla_security::quota::{ClientQuotas, ClientReport, QuotaKey};
use ottla_time::MonotonicTime;
use parking_lot::Mutex;

use super::DelayMs;
use crate::request::RequestContext;

/// The limits and usage for one quota type.
#[derive(Debug)]
pub(crate) struct ClientQuota {
    key: QuotaKey,
    /// Whether any client has a quota of this type.
    is_set: AtomicBool,
    clients: Mutex<ClientQuotas>,
}

impl ClientQuota {
    pub(super) fn new(key: QuotaKey, clients: ClientQuotas) -> Self {
        Self { key, is_set: AtomicBool::new(false), clients: Mutex::new(clients) }
    }

    /// Applies an entity's current quotas.
    pub(super) fn update(&self, entity: &QuotaEntity, values: &BTreeMap<String, f64>) {
        let mut clients = self.clients.lock();
        let limits = clients.limits_mut();
        limits.update(self.key, entity, values);
        self.is_set.store(!limits.is_empty(), Ordering::Relaxed);
    }

    /// Returns true if any client has a quota of this type. Check this before recording usage.
    pub fn is_set(&self) -> bool {
        self.is_set.load(Ordering::Relaxed)
    }

    /// Records usage for a request's client and returns the throttle time.
    pub fn record(&self, context: &RequestContext, value: f64, now: MonotonicTime) -> DelayMs {
        let (user, client_id) = names(context);
        self.clients.lock().record(user, client_id, value, millis(now))
    }

    /// Reverses a previous `record`.
    pub fn unrecord(&self, context: &RequestContext, value: f64, now: MonotonicTime) {
        let (user, client_id) = names(context);
        self.clients.lock().unrecord(user, client_id, value, millis(now));
    }

    /// Returns the largest response that fits the client's quota, or `None` if it has no quota.
    pub fn burst(&self, context: &RequestContext) -> Option<f64> {
        let (user, client_id) = names(context);
        self.clients.lock().burst(user, client_id)
    }

    /// Returns the usage of recently active clients.
    pub fn report(&self, now: MonotonicTime) -> Vec<ClientReport> {
        if self.is_set() { self.clients.lock().report(millis(now)) } else { Vec::new() }
    }
}

fn names(context: &RequestContext) -> (&str, &str) {
    (context.connection.principal.name(), context.client_id())
}

fn millis(now: MonotonicTime) -> i64 {
    i64::try_from(now.0.as_millis()).unwrap_or(i64::MAX)
}
