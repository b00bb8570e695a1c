//! GetTelemetrySubscriptions.
//!
//! A client without an instance ID is assigned one. A client may send this request once per push
//! interval, or immediately after the subscriptions change or after a push with a stale
//! subscription ID.

use ottla_wire::Uuid;
use ottla_wire::messages::{GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse};
use ottla_wire::records::CompressionType;
use ottla_world::Random;

use crate::broker::Broker;
use crate::metrics::clients::Client;
use crate::request::RequestContext;

/// In order of preference. Clients use the first codec that they support.
const CODECS: [CompressionType; 4] =
    [CompressionType::Zstd, CompressionType::Lz4, CompressionType::Gzip, CompressionType::Snappy];

pub(crate) fn get_telemetry_subscriptions(
    broker: &Broker,
    context: &RequestContext,
    request: &GetTelemetrySubscriptionsRequest,
) -> GetTelemetrySubscriptionsResponse {
    let client_instance_id = match request.client_instance_id {
        Uuid::ZERO => new_instance_id(broker.random.as_ref()),
        id => id,
    };
    let metrics = &broker.client_metrics;
    match metrics.subscribe(&Client::new(client_instance_id, context), broker.monotonic_time()) {
        Ok(requested) => GetTelemetrySubscriptionsResponse {
            client_instance_id,
            subscription_id: requested.subscription_id(client_instance_id),
            accepted_compression_types: CODECS.map(|codec| codec.id().cast_signed()).to_vec(),
            push_interval_ms: requested.interval_ms,
            telemetry_max_bytes: i32::try_from(metrics.push_bytes_max).unwrap_or(i32::MAX),
            delta_temporality: true,
            requested_metrics: requested.prefixes.clone(),
            ..GetTelemetrySubscriptionsResponse::default()
        },
        Err(code) => GetTelemetrySubscriptionsResponse {
            error_code: code.code(),
            ..GetTelemetrySubscriptionsResponse::default()
        },
    }
}

fn new_instance_id(random: &dyn Random) -> Uuid {
    let mut bytes = [0; 16];
    random.fill(&mut bytes);
    // This makes the ID's string form start with a letter, never with a dash that would be parsed
    // as a command-line option.
    bytes[0] &= 0x7f;
    Uuid::from_random(bytes)
}
