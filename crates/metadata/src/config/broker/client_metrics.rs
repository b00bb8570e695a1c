//! Metrics that clients push (KIP-714).

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, Update, key};

/// Every key of this part, by name.
pub(super) static KEYS: &[BrokerKey] = &[
    key(
        "ottla.client.metrics.otlp.endpoint",
        Kind::String,
        None,
        (Rule::Any, Update::ReadOnly),
        Effect::Full,
        "The URL of an OpenTelemetry collector that gets the metrics of clients by OTLP over HTTP; /v1/metrics unless it has a path.",
    ),
    key(
        "telemetry.max.bytes",
        Kind::Int,
        Some("1048576"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::Full,
        "The largest push of a client's metrics, both as it is sent and decompressed.",
    ),
];
