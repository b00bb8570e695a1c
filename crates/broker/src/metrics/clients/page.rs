//! Renders all clients' series as metric families on the metrics page.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use ottla_coordinator_runtime::metrics::MetricsWriter;

use super::series::{CLIENT_LABELS, ClientSeries, SeriesKey, printable};

/// Prefix for every name, so that a client cannot spoof the broker's metrics.
const PREFIX: &str = "kafka_client_";

const HELP: &str = "Pushed by clients";

type Labels = Vec<(&'static str, String)>;

/// Series by family name, each with its client's attributes.
type ByName<'a> = BTreeMap<&'a str, Vec<(&'a Labels, &'a SeriesKey, f64)>>;

/// Writes an info series that identifies each client, followed by the pushed series.
pub(super) fn write(metrics: &mut MetricsWriter<'_>, clients: &[Arc<ClientSeries>]) -> fmt::Result {
    if clients.is_empty() {
        return Ok(());
    }
    let attributes = |series: &Arc<ClientSeries>| {
        let attributes = series.client.attributes().into_iter();
        attributes.map(|(name, value)| (name, printable(&value))).collect()
    };
    let attributes: Vec<Labels> = clients.iter().map(attributes).collect();
    let described = attributes.iter().map(|labels| (labels.as_slice(), 1_i64));
    metrics.gauges("ottla_client_info", "Clients that push their metrics", described)?;

    let mut counters = ByName::new();
    let mut gauges = ByName::new();
    for (series, labels) in clients.iter().zip(&attributes) {
        for (key, sample) in &series.samples {
            let families = if sample.kind.is_counter { &mut counters } else { &mut gauges };
            families.entry(key.name()).or_default().push((labels, key, sample.value));
        }
    }
    // If two families used the same name, a scraper would reject the whole page.
    gauges.retain(|name, _| {
        let mut stems = ["", "_total", "_created"].iter().filter_map(|end| name.strip_suffix(end));
        !stems.any(|stem| counters.contains_key(stem))
    });
    for (name, series) in counters {
        metrics.counters(&format!("{PREFIX}{name}"), HELP, series.into_iter().map(labelled))?;
    }
    for (name, series) in gauges {
        metrics.gauges(&format!("{PREFIX}{name}"), HELP, series.into_iter().map(labelled))?;
    }
    Ok(())
}

fn labelled<'a>(
    (client, key, value): (&'a Labels, &'a SeriesKey, f64),
) -> (Vec<(&'a str, &'a str)>, f64) {
    let own = client.iter().filter(|(name, _)| CLIENT_LABELS.contains(name));
    let mut labels: Vec<(&str, &str)> = own.map(|(name, value)| (*name, value.as_str())).collect();
    labels.extend(key.labels());
    (labels, value)
}
