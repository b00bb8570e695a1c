//! OpenTelemetry's `MetricsData`, the format of both a push and a collector request. Performs no
//! I/O.
//!
//! The message nests resources, scopes, metrics and data points. Gauges and sums are parsed.
//! Histograms and summaries are only forwarded.

use std::borrow::Cow;

use bytes::Bytes;

use super::protobuf::{ProtobufError, Value, fields, repeated, single, text, write};

// Protobuf field numbers, prefixed with the name of their message.
const DATA_RESOURCES: u64 = 1;
const RESOURCE_DESCRIPTION: u64 = 1;
const RESOURCE_SCOPES: u64 = 2;
const RESOURCE_SCHEMA: u64 = 3;
const DESCRIPTION_ATTRIBUTES: u64 = 1;
const SCOPE_METRICS: u64 = 2;
const METRIC_NAME: u64 = 1;
const METRIC_GAUGE: u64 = 5;
const METRIC_SUM: u64 = 7;
/// This field number is the same in `Gauge` and `Sum`.
const POINTS: u64 = 1;
const SUM_TEMPORALITY: u64 = 2;
const SUM_IS_MONOTONIC: u64 = 3;
const POINT_DOUBLE: u64 = 4;
const POINT_INTEGER: u64 = 6;
const POINT_ATTRIBUTES: u64 = 7;
const ATTRIBUTE_KEY: u64 = 1;
const ATTRIBUTE_VALUE: u64 = 2;
const VALUE_STRING: u64 = 1;
const VALUE_BOOLEAN: u64 = 2;
const VALUE_INTEGER: u64 = 3;
const VALUE_DOUBLE: u64 = 4;

/// The delta aggregation temporality.
const DELTA: u64 = 1;

/// Maximum number of attributes per point. The parser keeps one extra attribute so that callers can
/// detect the overflow.
pub(super) const ATTRIBUTES_MAX: usize = 32;

/// How to interpret a metric's values. The default is a gauge.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct MetricKind {
    /// Whether the metric is monotonic.
    pub(super) is_counter: bool,
    /// Whether each value is the change since the previous push.
    pub(super) is_delta: bool,
}

/// A single metric value.
#[derive(Debug)]
pub(super) struct Point<'a> {
    pub(super) name: &'a str,
    pub(super) kind: MetricKind,
    pub(super) attributes: Vec<(&'a str, Cow<'a, str>)>,
    /// NaN if the point has no value.
    pub(super) value: f64,
}

/// Visits the points of all gauges and sums.
pub(super) fn read_points(
    data: &[u8],
    visit: &mut dyn FnMut(&Point<'_>),
) -> Result<(), ProtobufError> {
    for resource in repeated(data, DATA_RESOURCES) {
        for scope in repeated(resource?, RESOURCE_SCOPES) {
            for metric in repeated(scope?, SCOPE_METRICS) {
                read_metric(metric?, visit)?;
            }
        }
    }
    Ok(())
}

fn read_metric(metric: &[u8], visit: &mut dyn FnMut(&Point<'_>)) -> Result<(), ProtobufError> {
    let name = text(single(metric, METRIC_NAME)?)?;
    let gauge = single(metric, METRIC_GAUGE)?;
    let sum = single(metric, METRIC_SUM)?;
    let mut sum_kind = MetricKind::default();
    for field in fields(sum) {
        match field? {
            (SUM_TEMPORALITY, Value::Varint(temporality)) => {
                sum_kind.is_delta = temporality == DELTA
            }
            (SUM_IS_MONOTONIC, Value::Varint(flag)) => sum_kind.is_counter = flag != 0,
            _ => {}
        }
    }
    for (points, kind) in [(gauge, MetricKind::default()), (sum, sum_kind)] {
        for point in repeated(points, POINTS) {
            visit(&read_point(name, kind, point?)?);
        }
    }
    Ok(())
}

fn read_point<'a>(
    name: &'a str,
    kind: MetricKind,
    bytes: &'a [u8],
) -> Result<Point<'a>, ProtobufError> {
    let mut point = Point { name, kind, attributes: Vec::new(), value: f64::NAN };
    for field in fields(bytes) {
        match field? {
            (POINT_DOUBLE, Value::Fixed64(bits)) => point.value = f64::from_le_bytes(bits),
            (POINT_INTEGER, Value::Fixed64(bits)) => point.value = i64::from_le_bytes(bits) as f64,
            (POINT_ATTRIBUTES, Value::Bytes(pair)) if point.attributes.len() <= ATTRIBUTES_MAX => {
                let value = attribute_value(single(pair, ATTRIBUTE_VALUE)?)?;
                point.attributes.push((text(single(pair, ATTRIBUTE_KEY)?)?, value));
            }
            _ => {}
        }
    }
    Ok(point)
}

/// Converts an attribute value to a string. Lists, maps and bytes become the empty string.
fn attribute_value(value: &[u8]) -> Result<Cow<'_, str>, ProtobufError> {
    Ok(match fields(value).last().transpose()? {
        Some((VALUE_STRING, Value::Bytes(bytes))) => text(bytes)?.into(),
        Some((VALUE_BOOLEAN, Value::Varint(flag))) => (flag != 0).to_string().into(),
        Some((VALUE_INTEGER, Value::Varint(number))) => number.cast_signed().to_string().into(),
        Some((VALUE_DOUBLE, Value::Fixed64(bits))) => f64::from_le_bytes(bits).to_string().into(),
        _ => "".into(),
    })
}

/// Adds the attributes in `added` to each resource, replacing any with the same key. Returns `None`
/// if the result exceeds `bytes_max`.
///
/// The Java clients repeat their resource for every metric, so adjacent identical resources are
/// merged.
pub(super) fn with_attributes(
    data: &[u8],
    added: &[(&str, String)],
    bytes_max: usize,
) -> Result<Option<Bytes>, ProtobufError> {
    let mut encoded = Vec::new();
    for (key, value) in added {
        write(&mut encoded, DESCRIPTION_ATTRIBUTES, &attribute(key, value));
    }
    let mut out = Vec::new();
    let mut open = Resource::default();
    for resource in repeated(data, DATA_RESOURCES) {
        let mut next = Resource::read(resource?, added)?;
        if (&next.attributes, next.schema) == (&open.attributes, open.schema) {
            open.scopes.append(&mut next.scopes);
            continue;
        }
        std::mem::replace(&mut open, next).write(&mut out, &encoded);
        if out.len() > bytes_max {
            return Ok(None);
        }
    }
    open.write(&mut out, &encoded);
    Ok((out.len() <= bytes_max).then(|| Bytes::from(out.into_boxed_slice())))
}

/// Encodes a string attribute.
pub(super) fn attribute(key: &str, value: &str) -> Vec<u8> {
    let mut pair = Vec::new();
    let mut any = Vec::new();
    write(&mut any, VALUE_STRING, value.as_bytes());
    write(&mut pair, ATTRIBUTE_KEY, key.as_bytes());
    write(&mut pair, ATTRIBUTE_VALUE, &any);
    pair
}

/// A resource's metrics, with the repeated fields still encoded.
#[derive(Default)]
struct Resource<'a> {
    attributes: Vec<u8>,
    schema: &'a [u8],
    scopes: Vec<u8>,
}

impl<'a> Resource<'a> {
    /// Parses a resource, dropping attributes whose key is in `replaced`.
    fn read(bytes: &'a [u8], replaced: &[(&str, String)]) -> Result<Self, ProtobufError> {
        let mut resource = Self { schema: single(bytes, RESOURCE_SCHEMA)?, ..Self::default() };
        for pair in repeated(single(bytes, RESOURCE_DESCRIPTION)?, DESCRIPTION_ATTRIBUTES) {
            let pair = pair?;
            let key = text(single(pair, ATTRIBUTE_KEY)?)?;
            if replaced.iter().all(|(name, _)| *name != key) {
                write(&mut resource.attributes, DESCRIPTION_ATTRIBUTES, pair);
            }
        }
        for scope in repeated(bytes, RESOURCE_SCOPES) {
            write(&mut resource.scopes, RESOURCE_SCOPES, scope?);
        }
        Ok(resource)
    }

    /// Appends the resource with the added attributes, unless it has no metrics.
    fn write(self, data: &mut Vec<u8>, added: &[u8]) {
        if self.scopes.is_empty() {
            return;
        }
        let mut resource = Vec::new();
        write(&mut resource, RESOURCE_DESCRIPTION, &[&self.attributes[..], added].concat());
        resource.extend_from_slice(&self.scopes);
        if !self.schema.is_empty() {
            write(&mut resource, RESOURCE_SCHEMA, self.schema);
        }
        write(data, DATA_RESOURCES, &resource);
    }
}
