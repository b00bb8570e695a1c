//! GetTelemetrySubscriptions.
//!
//! A client without an instance id is given one. It may ask once in an interval, and at once after a change of the
//! subscriptions or a push that named an old one.

use ottla_wire::Uuid;
use ottla_wire::messages::{GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse};
use ottla_wire::records::CompressionType;
use ottla_world::Random;

use crate::broker::Broker;
use crate::metrics::clients::Client;
use crate::request::RequestContext;

/// Clients take the first codec that they know.
const CODECS: [CompressionType; 4] =
    [CompressionType::Zstd, CompressionType::Lz4, CompressionType::Gzip, CompressionType::Snappy];

pub(crate) fn get_telemetry_subscriptions(
    broker: &Broker,
    context: &RequestContext,
    request: &GetTelemetrySubscriptionsRequest,
) -> GetTelemetrySubscriptionsResponse {
    let client_instance_id = match request.client_instance_id {
        Uuid::ZERO => new_instance_id(broker.random.as_ref()),
        given => given,
    };
    let metrics = &broker.client_metrics;
    match metrics.subscribe(&Client::new(client_instance_id, context), broker.monotonic()) {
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
    // Its text then begins with a letter, never with a dash that a command line would take for an option.
    bytes[0] &= 0x7f;
    Uuid::from_random(bytes)
}
