//! Formats rows as Markdown tables.

use super::headlines::Headline;
use super::rows::{Row, rounded};

const FOOTNOTES: [(char, &str); 2] = [
    ('†', "Fewer than three pairs: a rough estimate."),
    (
        '‡',
        "One side did not keep up with the load in at least one run, so its latency is queueing time.",
    ),
];

/// Formats the headlines.
pub fn headlines(headlines: &[Headline<'_>]) -> String {
    let mut table = String::from(
        "| | Ottla | Kafka, or as named | Ratio (range) | Pairs |\n|---|--:|--:|--:|--:|\n",
    );
    for Headline { label, row } in headlines {
        table += &format!("| {label} ({}) | {} |\n", row.workload, figures(row));
    }
    with_footnotes(table)
}

/// Formats rows with their workload, case and metric.
pub fn cases<'a>(rows: impl IntoIterator<Item = &'a Row>) -> String {
    let mut table = String::from(
        "| Workload | Case | Metric | Compared with | Ottla | Other | Ratio (range) | Pairs |\n\
         |---|---|---|---|--:|--:|--:|--:|\n",
    );
    for row in rows {
        let Row { workload, case, metric, .. } = row;
        let reference = reference_name(row);
        table +=
            &format!("| {workload} | {case} | `{metric}` | {reference} | {} |\n", figures(row));
    }
    with_footnotes(table)
}

/// Returns the marks that refer to a row's footnotes.
pub fn marks(row: &Row) -> String {
    let few_pairs = if row.has_few_pairs() { " †" } else { "" };
    let overloaded = if row.is_overloaded { " ‡" } else { "" };
    format!("{few_pairs}{overloaded}")
}

fn figures(row: &Row) -> String {
    let subject = rounded(row.subject.value);
    let reference = rounded(row.reference.value);
    let ratio = row.format(row.ratio());
    format!("{subject} | {reference} | {ratio} | {}{}", row.pairs(), marks(row))
}

fn reference_name(row: &Row) -> &str {
    match (row.workload.as_str(), row.reference.side.as_str()) {
        ("K1", _) => "Kafka Connect",
        ("K2", _) => "Debezium",
        ("M4", _) => "a fifth of the partitions",
        ("O1", _) => "local log",
        ("X1", _) => "Kafka Streams",
        ("X2", _) => "handwritten topology",
        (_, "duckdb") => "DuckDB",
        (_, "flink") => "Flink",
        (_, "java") => "Java client",
        (_, "kafka") => "Kafka",
        (_, side) => side,
    }
}

fn with_footnotes(mut table: String) -> String {
    for (mark, text) in FOOTNOTES {
        if table.contains(mark) {
            table += &format!("\n{mark} {text}\n");
        }
    }
    table
}

#[cfg(test)]
mod tests {
    use super::super::rows::tests::row;
    use super::*;

    #[test]
    fn doubtful_rows_are_marked() {
        assert!(!cases([&row("p50_us", &[(1.0, 2.0); 3])]).contains(['†', '‡']));
        assert!(cases([&row("p50_us", &[(1.0, 2.0); 2])]).contains("| 2 † |\n\n† Fewer"));
        assert!(cases([&row("p50_us", &[(1.0, 2e6); 3])]).contains("| 3 ‡ |\n\n‡ One"));
    }
}
