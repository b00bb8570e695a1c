//! SRV records, and the order in which to try their targets (RFC 2782).

/// A server that offers a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SrvRecord {
    /// Servers with a lower number are tried first.
    pub priority: u16,
    /// The server's share among the servers with the same priority.
    pub weight: u16,
    /// In lowercase, without the final period. An empty name means that the service is not offered.
    pub host: String,
    /// The server's port.
    pub port: u16,
}

/// Sorts records by priority, and shuffles those of equal priority according to their weights.
/// `below` returns a random number that is less than its argument.
pub fn sort_by_preference(records: &mut [SrvRecord], below: impl Fn(u64) -> u64) {
    records.sort_by_key(|record| record.priority);
    // A server with weight zero must have a small chance too.
    let share = |record: &SrvRecord| u64::from(record.weight) + 1;
    for group in records.chunk_by_mut(|one, other| one.priority == other.priority) {
        for next in 0..group.len() {
            let remaining = &mut group[next..];
            let drawn = below(remaining.iter().map(share).sum());
            let mut sum = 0;
            let chosen = remaining.iter().position(|record| {
                sum += share(record);
                drawn < sum
            });
            remaining.swap(0, chosen.expect("the drawn number is less than the sum"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn priority_comes_first_and_weight_decides_the_chance() {
        let order = |drawn: u64| {
            let mut records = [("backup", 1, 500), ("small", 0, 0), ("large", 0, 8)].map(
                |(host, priority, weight)| SrvRecord {
                    priority,
                    weight,
                    host: host.to_owned(),
                    port: 88,
                },
            );
            sort_by_preference(&mut records, |bound| drawn % bound);
            records.map(|record| record.host).join(" ")
        };
        assert_eq!(order(0), "small large backup");
        assert!((1..10).all(|drawn| order(drawn) == "large small backup"));
    }
}
