//! Encodes values as an OpenTelemetry `MetricsData` Protobuf message with one resource, one scope
//! and one metric per value. Performs no I/O.

use bytes::Bytes;
use ottla_wire::Writer;

use super::meters::DataPoint;

// Protobuf field numbers, prefixed with the name of their message.
const DATA_RESOURCES: u32 = 1;
const RESOURCE_DESCRIPTION: u32 = 1;
const RESOURCE_SCOPES: u32 = 2;
const DESCRIPTION_ATTRIBUTES: u32 = 1;
const SCOPE_METRICS: u32 = 2;
const METRIC_NAME: u32 = 1;
const METRIC_GAUGE: u32 = 5;
const METRIC_SUM: u32 = 7;
/// The data points field of both gauges and sums.
const POINTS: u32 = 1;
const SUM_TEMPORALITY: u32 = 2;
const SUM_IS_MONOTONIC: u32 = 3;
const POINT_START: u32 = 2;
const POINT_TIME: u32 = 3;
const POINT_DOUBLE: u32 = 4;
const POINT_ATTRIBUTES: u32 = 7;
const ATTRIBUTE_KEY: u32 = 1;
const ATTRIBUTE_VALUE: u32 = 2;
const VALUE_TEXT: u32 = 1;

// Aggregation temporalities for sums.
const DELTA: u32 = 1;
const CUMULATIVE: u32 = 2;

/// The period that sums cover, in wall-clock milliseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Period {
    pub(crate) start_ms: i64,
    pub(crate) end_ms: i64,
    /// Whether the period starts at the previous push rather than at client startup.
    pub(crate) is_delta: bool,
}

/// Encodes the points for a client with these attributes.
pub(crate) fn metrics_data(
    attributes: &[(&str, String)],
    points: &[DataPoint],
    period: Period,
) -> Bytes {
    let description = attributes.iter().fold(Fields::new(), |fields, (key, value)| {
        fields.message(DESCRIPTION_ATTRIBUTES, attribute(key, value))
    });
    let scope = points
        .iter()
        .fold(Fields::new(), |fields, point| fields.message(SCOPE_METRICS, metric(point, period)));
    let resource =
        Fields::new().message(RESOURCE_DESCRIPTION, description).message(RESOURCE_SCOPES, scope);
    Fields::new().message(DATA_RESOURCES, resource).0.into_bytes()
}

fn metric(point: &DataPoint, period: Period) -> Fields {
    let nanoseconds = |ms: i64| ms.max(0).unsigned_abs().saturating_mul(1_000_000);
    let mut value = Fields::new()
        .fixed(POINT_TIME, nanoseconds(period.end_ms))
        .fixed(POINT_DOUBLE, point.value.to_bits());
    if let Some(id) = point.node_id {
        value = value.message(POINT_ATTRIBUTES, attribute("node_id", &format!("node-{id}")));
    }
    let metric = Fields::new().bytes(METRIC_NAME, point.name.as_bytes());
    if !point.is_sum {
        return metric.message(METRIC_GAUGE, Fields::new().message(POINTS, value));
    }
    let sum = Fields::new()
        .message(POINTS, value.fixed(POINT_START, nanoseconds(period.start_ms)))
        .varint(SUM_TEMPORALITY, if period.is_delta { DELTA } else { CUMULATIVE })
        .varint(SUM_IS_MONOTONIC, 1);
    metric.message(METRIC_SUM, sum)
}

fn attribute(key: &str, value: &str) -> Fields {
    let value = Fields::new().bytes(VALUE_TEXT, value.as_bytes());
    Fields::new().bytes(ATTRIBUTE_KEY, key.as_bytes()).message(ATTRIBUTE_VALUE, value)
}

/// A Protobuf message builder. Each field starts with its field number and a three-bit wire type.
struct Fields(Writer);

impl Fields {
    fn new() -> Self {
        Self(Writer::contiguous(64))
    }

    fn varint(mut self, number: u32, value: u32) -> Self {
        self.0.unsigned_varint(number << 3);
        self.0.unsigned_varint(value);
        self
    }

    fn fixed(mut self, number: u32, value: u64) -> Self {
        self.0.unsigned_varint((number << 3) | 1);
        self.0.raw(&value.to_le_bytes());
        self
    }

    fn bytes(mut self, number: u32, bytes: &[u8]) -> Self {
        self.0.unsigned_varint((number << 3) | 2);
        self.0.unsigned_varint(u32::try_from(bytes.len()).unwrap_or(u32::MAX));
        self.0.raw(bytes);
        self
    }

    fn message(self, number: u32, message: Self) -> Self {
        self.bytes(number, &message.0.into_bytes())
    }
}
