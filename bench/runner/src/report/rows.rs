//! Pairs up measurements and computes their ratios.

use crate::results::Measurement;
use std::collections::BTreeMap;

/// Results with fewer pairs are marked as rough estimates.
pub const PAIRS_MIN: usize = 3;
/// A higher median latency means that requests queued up faster than they were served.
const OVERLOAD_LATENCY_US: f64 = 100_000.0;

/// One metric of one case.
pub struct Row {
    pub workload: String,
    pub case: String,
    pub metric: String,
    /// The side under test, which is normally Ottla.
    pub subject: SideMedian,
    /// The side that the subject is compared with.
    pub reference: SideMedian,
    /// Whether a side failed to keep up with the load in any of the case's measurements.
    pub is_overloaded: bool,
    /// The subject's value divided by the reference's for each pair. Ascending and never empty.
    ratios: Vec<f64>,
}

/// The median of one side's values.
pub struct SideMedian {
    pub side: String,
    pub value: f64,
}

/// A median and the range around it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Spread {
    pub min: f64,
    pub median: f64,
    pub max: f64,
}

/// Computes a row for each metric that has a complete pair. A case's first measurement must be of
/// its subject.
pub fn rows(measurements: &[Measurement]) -> Vec<Row> {
    let mut cases: BTreeMap<(&str, &str), Vec<&Measurement>> = BTreeMap::new();
    for measurement in measurements {
        cases.entry((&measurement.workload, &measurement.case)).or_default().push(measurement);
    }
    cases
        .values()
        .flat_map(|case| case[0].figures.keys().filter_map(|metric| Row::new(case, metric)))
        .collect()
}

impl Row {
    fn new(case: &[&Measurement], metric: &str) -> Option<Row> {
        let first = case.first()?;
        let (subjects, references): (Vec<&Measurement>, Vec<&Measurement>) =
            case.iter().partition(|measurement| measurement.side == first.side);
        let pairs: Vec<(f64, f64)> = subjects
            .iter()
            .filter_map(|subject| {
                let reference = references.iter().find(|other| other.pair == subject.pair)?;
                Some((*subject.figures.get(metric)?, *reference.figures.get(metric)?))
            })
            .collect();
        if pairs.is_empty() {
            return None;
        }
        Some(Row {
            workload: first.workload.clone(),
            case: first.case.clone(),
            metric: metric.to_owned(),
            subject: SideMedian::new(&first.side, pairs.iter().map(|pair| pair.0)),
            reference: SideMedian::new(&references[0].side, pairs.iter().map(|pair| pair.1)),
            is_overloaded: case.iter().copied().any(is_overloaded),
            ratios: sorted(pairs.iter().map(|(subject, reference)| subject / reference)),
        })
    }

    pub fn pairs(&self) -> usize {
        self.ratios.len()
    }

    pub fn has_few_pairs(&self) -> bool {
        self.pairs() < PAIRS_MIN
    }

    /// Returns the subject's value as a multiple of the reference's.
    pub fn ratio(&self) -> Spread {
        Spread {
            min: self.ratios[0],
            median: median(&self.ratios),
            max: self.ratios[self.ratios.len() - 1],
        }
    }

    /// Returns the ratio, oriented so that the subject is better above 1.
    pub fn advantage(&self) -> Spread {
        let ratio = self.ratio();
        if is_higher_better(&self.metric) {
            ratio
        } else {
            Spread { min: ratio.max.recip(), median: ratio.median.recip(), max: ratio.min.recip() }
        }
    }

    /// Formats a median, followed by its range if there are several pairs.
    pub fn format(&self, spread: Spread) -> String {
        let median = rounded(spread.median);
        if self.pairs() == 1 {
            return median;
        }
        format!("{median} ({} to {})", rounded(spread.min), rounded(spread.max))
    }
}

impl SideMedian {
    fn new(side: &str, values: impl Iterator<Item = f64>) -> SideMedian {
        SideMedian { side: side.to_owned(), value: median(&sorted(values)) }
    }
}

/// Rates and shares of a rate are better when higher. All other metrics are costs.
fn is_higher_better(metric: &str) -> bool {
    let is_rate = metric.contains("_per_") && metric.ends_with("_s");
    is_rate || metric.starts_with("share_of_")
}

fn is_overloaded(measurement: &Measurement) -> bool {
    let mut figures = measurement.figures.iter();
    figures.any(|(metric, value)| metric.ends_with("p50_us") && *value > OVERLOAD_LATENCY_US)
}

fn sorted(values: impl Iterator<Item = f64>) -> Vec<f64> {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values
}

fn median(sorted: &[f64]) -> f64 {
    match sorted.len() {
        0 => f64::NAN,
        count if count % 2 == 1 => sorted[count / 2],
        count => (sorted[count / 2 - 1] + sorted[count / 2]) / 2.0,
    }
}

/// Formats a value with about three significant digits.
pub fn rounded(value: f64) -> String {
    let digits = match value.abs() {
        large if large >= 100.0 => 0,
        large if large >= 10.0 => 1,
        middle if middle >= 1.0 => 2,
        small if small >= 0.1 => 3,
        _ => 4,
    };
    format!("{value:.digits$}")
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// Builds a row from Ottla's and Kafka's value in each pair.
    pub fn row(metric: &'static str, pairs: &[(f64, f64)]) -> Row {
        let mut measurements = Vec::new();
        for (pair, (ottla, kafka)) in pairs.iter().enumerate() {
            measurements.push(measured("ottla", pair, metric, *ottla));
            measurements.push(measured("kafka", pair, metric, *kafka));
        }
        rows(&measurements).remove(0)
    }

    fn measured(side: &str, pair: usize, metric: &'static str, value: f64) -> Measurement {
        let metrics = vec![(metric, value)];
        Measurement::new("S1".to_owned(), "empty".to_owned(), side.to_owned(), pair, metrics)
    }

    #[test]
    fn ratios_are_taken_within_a_pair() {
        let rows = rows(&[
            measured("ottla", 0, "ms", 10.0),
            measured("kafka", 0, "ms", 100.0),
            measured("kafka", 1, "ms", 400.0),
            measured("ottla", 1, "ms", 80.0),
            measured("ottla", 2, "ms", 30.0),
            measured("kafka", 2, "ms", 100.0),
            measured("ottla", 3, "ms", 1.0),
        ]);
        assert_eq!(rows.len(), 1);
        assert_eq!(rows[0].ratios, [0.1, 0.2, 0.3]);
        assert_eq!((rows[0].subject.value, rows[0].reference.value), (30.0, 100.0));
        assert_eq!(rows[0].format(rows[0].ratio()), "0.200 (0.100 to 0.300)");
    }

    #[test]
    fn advantage_inverts_costs_but_not_rates() {
        let pairs = [(1.0, 1.0), (2.0, 1.0), (4.0, 1.0)];
        for rate in ["mb_per_s", "records_per_cpu_s", "share_of_plain"] {
            assert_eq!(row(rate, &pairs).advantage(), Spread { min: 1.0, median: 2.0, max: 4.0 });
        }
        for cost in ["restart_s", "cpu_s_per_gb", "cpu_share", "p99_us"] {
            assert_eq!(row(cost, &pairs).advantage(), Spread { min: 0.25, median: 0.5, max: 1.0 });
        }
    }
}
