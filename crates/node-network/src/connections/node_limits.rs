//! A node's connection limits. Broker and controller connections are counted separately, so
//! controllers can reach each other no matter how many clients connect.

use std::fmt;
use std::sync::Arc;

use ottla_coordinator_runtime::metrics::MetricsWriter;
use ottla_ids::NodeId;
use ottla_metadata::config::{BrokerValues, ServerConfig};
use ottla_metadata::{MetadataDelta, MetadataImage};

use super::connection_rates::ThrottleTimes;
use super::endpoint::{Endpoint, Endpoints};
use super::host::HostNetwork;
use super::limits::{Limits, ListenerNames};
use crate::Publish;

/// The limits for all of a node's listeners.
#[derive(Clone, Debug)]
pub struct NodeLimits {
    pub broker: Arc<Limits>,
    pub controller: Arc<Limits>,
}

impl NodeLimits {
    /// Creates the limits from the static configuration, which applies until metadata is loaded.
    pub fn new(
        config: &ServerConfig,
        node_id: NodeId,
        endpoints: &Endpoints,
        network: &Arc<dyn HostNetwork>,
    ) -> Self {
        let file = Arc::new(config.values().clone());
        let values = BrokerValues::new(file, node_id, &MetadataImage::empty());
        let names = |endpoints: &[Endpoint]| {
            endpoints.iter().map(|endpoint| endpoint.name.clone()).collect::<Vec<_>>()
        };
        let broker_names =
            ListenerNames::new(names(&endpoints.broker), Some(&endpoints.inter_broker));
        let controller_names = ListenerNames::new(names(&endpoints.controller), None);
        Self {
            broker: Limits::new(&values, broker_names, Arc::clone(network)),
            controller: Limits::new(&values, controller_names, Arc::clone(network)),
        }
    }

    /// Applies changes in the cluster metadata. Open connections are not affected.
    pub fn publish(&self, values: &BrokerValues, image: &MetadataImage, delta: &MetadataDelta) {
        for limits in [&self.broker, &self.controller] {
            limits.publish(values, image, delta);
        }
    }

    /// Returns a metadata subscriber that updates the limits on a controller-only node.
    pub fn publisher(&self, config: &ServerConfig, node_id: NodeId) -> Publish {
        let limits = self.clone();
        let file = Arc::new(config.values().clone());
        Box::new(move |image: &Arc<MetadataImage>, delta: &MetadataDelta| {
            let values = BrokerValues::new(Arc::clone(&file), node_id, image);
            limits.publish(&values, image, delta);
        })
    }

    /// Writes the connection count and throttle time metrics.
    pub fn write_metrics(&self, metrics: &mut MetricsWriter<'_>) -> fmt::Result {
        let count = self.broker.count() + self.controller.count();
        metrics.gauge("kafka_server_connections", "Open connections", count)?;
        let mut throttle_times = self.broker.rates().throttle_times();
        throttle_times.extend(self.controller.rates().throttle_times());
        if throttle_times.is_empty() {
            return Ok(());
        }
        let kinds: [(&str, &str, fn(&ThrottleTimes) -> i64); 2] = [
            ("connection_accept", "due to its connection rate limit", |time| time.accept_ms),
            ("ip_connection_accept", "due to per-IP connection rate limits", |time| time.per_ip_ms),
        ];
        for (kind, reason, milliseconds) in kinds {
            let name = format!("kafka_server_socket_server_metrics_{kind}_throttle_time_seconds");
            let help = format!("Time that a listener throttled new connections, {reason}.");
            let seconds = throttle_times.iter().map(|(listener, time)| {
                ([("listener", listener.as_str())], milliseconds(time) as f64 / 1000.0)
            });
            metrics.counters(&name, &help, seconds)?;
        }
        Ok(())
    }
}
