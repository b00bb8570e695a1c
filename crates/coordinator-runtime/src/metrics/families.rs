//! Writes metric families in the OpenMetrics text format.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{
    DescriptorEncoder, EncodeLabelSet, EncodeMetric, MetricEncoder, text,
};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;

use super::Histogram;

/// Renders a metrics page from the families that `write` emits.
pub fn render_page(
    write: impl Fn(&mut MetricsWriter<'_>) -> fmt::Result + Send + Sync + 'static,
) -> String {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(Page(write)));
    let mut page = String::new();
    if text::encode(&mut page, &registry).is_err() {
        tracing::error!("cannot encode the metrics");
    }
    // Write whole numbers without a decimal point, because dashboards refer to the one-second
    // bucket as `le="1"`.
    page.replace("le=\"1.0\"", "le=\"1\"").replace(".0\n", "\n")
}

struct Page<Write>(Write);

impl<Write> fmt::Debug for Page<Write> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Page")
    }
}

impl<Write> Collector for Page<Write>
where
    Write: Fn(&mut MetricsWriter<'_>) -> fmt::Result + Send + Sync + 'static,
{
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        (self.0)(&mut MetricsWriter(encoder))
    }
}

/// A gauge or counter value. Whole numbers are written without a decimal point.
#[derive(Clone, Copy, Debug)]
pub enum Number {
    Integer(i64),
    Float(f64),
}

impl From<i64> for Number {
    fn from(value: i64) -> Self {
        Self::Integer(value)
    }
}

impl From<u64> for Number {
    fn from(value: u64) -> Self {
        Self::Integer(i64::try_from(value).unwrap_or(i64::MAX))
    }
}

impl From<usize> for Number {
    fn from(value: usize) -> Self {
        Self::from(value as u64)
    }
}

impl From<f64> for Number {
    fn from(value: f64) -> Self {
        let whole = value as i64;
        if whole as f64 == value { Self::Integer(whole) } else { Self::Float(value) }
    }
}

impl Number {
    fn encode(self, kind: MetricType, encoder: MetricEncoder<'_>) -> fmt::Result {
        match (self, kind) {
            (Self::Integer(value), MetricType::Counter) => {
                ConstCounter::new(value.unsigned_abs()).encode(encoder)
            }
            (Self::Float(value), MetricType::Counter) => ConstCounter::new(value).encode(encoder),
            (Self::Integer(value), _) => ConstGauge::new(value).encode(encoder),
            (Self::Float(value), _) => ConstGauge::new(value).encode(encoder),
        }
    }
}

/// A writer for the metric families on a page.
pub struct MetricsWriter<'a>(DescriptorEncoder<'a>);

impl MetricsWriter<'_> {
    /// Writes a gauge without labels.
    pub fn gauge(&mut self, name: &str, help: &str, value: impl Into<Number>) -> fmt::Result {
        let family = self.0.encode_descriptor(name, help, None, MetricType::Gauge)?;
        value.into().encode(MetricType::Gauge, family)
    }

    /// Writes a counter without labels.
    pub fn counter(&mut self, name: &str, help: &str, value: impl Into<Number>) -> fmt::Result {
        let family = self.0.encode_descriptor(name, help, None, MetricType::Counter)?;
        value.into().encode(MetricType::Counter, family)
    }

    /// Writes a histogram without labels.
    pub fn histogram(&mut self, name: &str, help: &str, value: &Histogram) -> fmt::Result {
        value.encode(self.0.encode_descriptor(name, help, None, MetricType::Histogram)?)
    }

    /// Writes a family of labeled gauges.
    pub fn gauges<Labels: EncodeLabelSet, Value: Into<Number>>(
        &mut self,
        name: &str,
        help: &str,
        series: impl IntoIterator<Item = (Labels, Value)>,
    ) -> fmt::Result {
        let mut family = self.0.encode_descriptor(name, help, None, MetricType::Gauge)?;
        series.into_iter().try_for_each(|(labels, value)| {
            value.into().encode(MetricType::Gauge, family.encode_family(&labels)?)
        })
    }

    /// Writes a family of labeled counters.
    pub fn counters<Labels: EncodeLabelSet, Value: Into<Number>>(
        &mut self,
        name: &str,
        help: &str,
        series: impl IntoIterator<Item = (Labels, Value)>,
    ) -> fmt::Result {
        let mut family = self.0.encode_descriptor(name, help, None, MetricType::Counter)?;
        series.into_iter().try_for_each(|(labels, value)| {
            value.into().encode(MetricType::Counter, family.encode_family(&labels)?)
        })
    }

    /// Writes a family of labeled histograms.
    pub fn histograms<'h, Labels: EncodeLabelSet>(
        &mut self,
        name: &str,
        help: &str,
        series: impl IntoIterator<Item = (Labels, &'h Histogram)>,
    ) -> fmt::Result {
        let mut family = self.0.encode_descriptor(name, help, None, MetricType::Histogram)?;
        series
            .into_iter()
            .try_for_each(|(labels, value)| value.encode(family.encode_family(&labels)?))
    }
}
