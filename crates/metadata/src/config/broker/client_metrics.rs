//! Settings for metrics pushed by clients (KIP-714).

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};
use crate::config::BrokerSetting;

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] =
    &[*OTTLA_CLIENT_METRICS_OTLP_ENDPOINT.entry(), *TELEMETRY_MAX_BYTES.entry()];

pub const OTTLA_CLIENT_METRICS_OTLP_ENDPOINT: BrokerSetting<String> = key(
    "ottla.client.metrics.otlp.endpoint",
    Kind::String,
    None,
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The URL of an OpenTelemetry collector that receives client metrics over OTLP/HTTP; \
     the path defaults to /v1/metrics.",
)
.typed();

pub const TELEMETRY_MAX_BYTES: BrokerSetting<i64> = key(
    "telemetry.max.bytes",
    Kind::Int,
    Some("1048576"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The maximum size of a client metrics push, both before and after decompression.",
)
.typed();
