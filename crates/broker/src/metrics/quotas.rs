//! Metrics for clients that have a quota, matching Kafka's `ClientQuotaManager`.

use std::fmt;

use ottla_coordinator_runtime::metrics::MetricsWriter;
use ottla_security::quota::ClientReport;
use ottla_time::MonotonicTime;

use crate::quotas::Quotas;

/// Writes the rates and throttle times of recently active clients.
pub(crate) fn write(
    metrics: &mut MetricsWriter<'_>,
    quotas: &Quotas,
    now: MonotonicTime,
) -> fmt::Result {
    type Value = fn(&ClientReport) -> f64;
    let produced = ("Produce", quotas.produced_bytes.report(now));
    let fetched = ("Fetch", quotas.fetched_bytes.report(now));
    let requested = ("Request", quotas.request_time.report(now));
    let delay = "Throttle time after a client's last request, in ms";
    let families: [(&str, &str, &[_], Value); 3] = [
        (
            "byte_rate",
            "A client's throughput, in bytes per second",
            &[&produced, &fetched],
            |entry| entry.rate,
        ),
        (
            "request_time",
            "A client's request handling time, as a percentage of one CPU",
            &[&requested],
            |entry| entry.rate,
        ),
        ("throttle_time", delay, &[&produced, &fetched, &requested], |entry| entry.delay_ms as f64),
    ];
    for (name, help, kinds, value) in families {
        if kinds.iter().all(|(_, clients)| clients.is_empty()) {
            continue;
        }
        let series = kinds.iter().flat_map(|(resource, clients)| {
            clients.iter().map(move |client| {
                let user = client.user.as_str();
                let client_id = client.client_id.as_str();
                ([("resource", *resource), ("user", user), ("clientId", client_id)], value(client))
            })
        });
        metrics.gauges(&format!("kafka_server_quota_{name}"), help, series)?;
    }
    Ok(())
}
