//! Quotas on the rate at which clients create and delete partitions. The active controller enforces
//! them for the whole cluster.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use ottla_broker::Requester;
use ottla_controller::MutationQuota;
use ottla_coordinator_runtime::metrics::MetricsWriter;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::broker::{
    CONTROLLER_QUOTA_WINDOW_NUM, CONTROLLER_QUOTA_WINDOW_SIZE_SECONDS,
};
use ottla_metadata::image::QuotaTracker;
use ottla_security::Principal;
use ottla_security::quota::{MutationQuotas, QuotaKey, Windows};
use ottla_wire::ApiKey;
use ottla_world::SteadyClock;

/// The quotas for all clients.
pub(crate) struct ControllerMutationQuotas {
    clients: Arc<Mutex<MutationQuotas>>,
    loaded: Mutex<QuotaTracker>,
    /// The clock that the controller uses.
    clock: SteadyClock,
}

impl ControllerMutationQuotas {
    /// Creates quotas with the configured sample windows.
    pub fn new(config: &ServerConfig, clock: SteadyClock) -> Self {
        let windows = Windows {
            count: config.long(CONTROLLER_QUOTA_WINDOW_NUM).try_into().unwrap_or(u32::MAX),
            size_ms: 1000 * config.long(CONTROLLER_QUOTA_WINDOW_SIZE_SECONDS),
        };
        Self {
            clients: Arc::new(Mutex::new(MutationQuotas::new(windows))),
            loaded: Mutex::default(),
            clock,
        }
    }

    /// Writes each client's remaining tokens under Kafka's metric names.
    pub fn write_metrics(&self, metrics: &mut MetricsWriter<'_>) -> fmt::Result {
        let clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
        let report = clients.report(self.clock.now().0);
        drop(clients);
        if report.is_empty() {
            return Ok(());
        }
        let help = "Partitions that a client may create or delete at once";
        let left = report.iter().map(|(user, client_id, tokens)| {
            let resource = ("resource", "ControllerMutation");
            ([resource, ("user", user), ("clientId", client_id)], *tokens)
        });
        metrics.gauges("kafka_server_quota_tokens", help, left)
    }

    /// Returns the quota that applies to a request.
    pub fn quota_for(
        &self,
        api: ApiKey,
        principal: &Principal,
        requester: Requester<'_>,
        image: &MetadataImage,
    ) -> MutationQuota {
        let is_counted =
            matches!(api, ApiKey::CreateTopics | ApiKey::DeleteTopics | ApiKey::CreatePartitions);
        // Internal topics are not charged to any client.
        if !is_counted || requester.is_node || !self.is_set(image) {
            return MutationQuota::default();
        }
        MutationQuota::new(Arc::clone(&self.clients), principal.name(), requester.client_id)
    }

    /// Loads the quotas that have changed in the image, and returns true if any quota is set.
    fn is_set(&self, image: &MetadataImage) -> bool {
        let mut loaded = self.loaded.lock().unwrap_or_else(PoisonError::into_inner);
        let changes = loaded.advance(&image.security);
        let mut clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
        let limits = clients.limits_mut();
        for (entity, values) in &changes {
            limits.update(QuotaKey::ControllerMutationRate, entity, values);
        }
        !limits.is_empty()
    }
}
