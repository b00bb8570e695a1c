//! The results that open `docs/benchmarks.md`.

use super::rows::Row;

/// Workload, case, metric and label. A comma in the label introduces the unit.
const HEADLINES: [(&str, &str, &str, &str); 15] = [
    ("S1", "empty", "ms", "Startup to first acknowledged record, ms"),
    ("S2", "idle, then after P1", "idle_mb", "Idle memory, MB"),
    ("S3", "1000 partitions, 4 MB each", "restart_s", "Restart after a crash with 4 GB, s"),
    ("P1", "acks=all", "cpu_s_per_gb", "CPU time per GB produced, s"),
    ("P2", "64 producers", "requests_per_s", "Single-record requests per second"),
    ("P5", "64 producers", "requests_per_s", "Single-record requests per second with fsync"),
    (
        "P5",
        "defaults, 16 KB batches",
        "records_per_s",
        "Records per second by default (only Ottla syncs)",
    ),
    ("F1", "cached, Kafka's consumer", "cpu_s_per_gb", "CPU time per GB fetched, s"),
    ("M1", "9999 partitions", "kb_per_partition", "Memory per partition, KB"),
    (
        "M5",
        "skewed load on 3000 partitions",
        "cpu_us_per_record",
        "CPU time per record on 3000 partitions, µs",
    ),
    ("H1", "classic", "cpu_us_per_heartbeat", "CPU time per heartbeat, µs"),
    (
        "L1",
        "100 B produced, beside librdkafka",
        "records_per_s",
        "Records produced per second vs. librdkafka",
    ),
    (
        "L1",
        "100 B consumed, beside librdkafka",
        "records_per_s",
        "Records consumed per second vs. librdkafka",
    ),
    ("X3", "q05", "records_per_cpu_s", "SQL view records per CPU second vs. Flink"),
    ("X3", "one-time GROUP BY", "records_per_cpu_s", "SQL query records per CPU second vs. DuckDB"),
];

/// A row with a label for readers. The label contains no markup characters.
pub struct Headline<'a> {
    pub label: &'static str,
    pub row: &'a Row,
}

impl Headline<'_> {
    pub fn label_without_unit(&self) -> &str {
        self.label.split_once(',').map_or(self.label, |(name, _)| name)
    }
}

/// Returns whether one of the workload's cases has a headline.
pub fn has_headline(workload: &str) -> bool {
    HEADLINES.iter().any(|headline| headline.0 == workload)
}

/// Returns whether one of the case's metrics is a headline.
pub fn is_headline(workload: &str, case: &str) -> bool {
    HEADLINES.iter().any(|headline| (headline.0, headline.1) == (workload, case))
}

/// Returns the headlines that have been measured.
pub fn select(rows: &[Row]) -> Vec<Headline<'_>> {
    let find = |(workload, case, metric, label): (&str, &str, &str, &'static str)| {
        let row = rows
            .iter()
            .find(|row| row.workload == workload && row.case == case && row.metric == metric)?;
        Some(Headline { label, row })
    };
    HEADLINES.into_iter().filter_map(find).collect()
}
