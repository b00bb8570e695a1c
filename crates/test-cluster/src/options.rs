//! The shape of a test cluster.

use std::str::FromStr;

use ottla_metadata::topic_name;

use crate::error::Error;

/// The maximum number of nodes.
pub const NODES_MAX: u16 = 15;

/// The nodes, topics and settings of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// The number of brokers. Their IDs start at 1.
    pub nodes: u16,
    /// The client ports of the first nodes. Port 0, and every other node, gets a free port.
    pub ports: Vec<u16>,
    /// Topics to create at startup.
    pub topics: Vec<Topic>,
    /// Broker settings for all nodes. The last value of a setting wins.
    pub overrides: Vec<(String, String)>,
}

impl Options {
    pub(crate) fn validate(&self) -> Result<(), Error> {
        if !(1..=NODES_MAX).contains(&self.nodes) {
            let message = format!("--nodes is {}\n  hint: run 1 to {NODES_MAX} nodes", self.nodes);
            return Err(Error::Invalid(message));
        }
        if self.ports.len() > usize::from(self.nodes) {
            return Err(Error::Invalid(format!(
                "--port is specified {} times, but --nodes is {}\n  hint: specify at most one port \
                 for each node",
                self.ports.len(),
                self.nodes
            )));
        }
        let ports = self.ports.iter().filter(|port| **port != 0);
        if let Some(port) = first_duplicate(ports) {
            return Err(Error::Invalid(format!("--port {port} is specified twice")));
        }
        if let Some(name) = first_duplicate(self.topics.iter().map(|topic| &topic.name)) {
            return Err(Error::Invalid(format!("--topic {name} is specified twice")));
        }
        Ok(())
    }
}

fn first_duplicate<T: Copy + Ord>(mut values: impl Iterator<Item = T>) -> Option<T> {
    let mut seen = std::collections::BTreeSet::new();
    values.find(|value| !seen.insert(*value))
}

/// A topic to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    pub name: String,
    pub partitions: i32,
}

impl FromStr for Topic {
    type Err = Error;

    /// Parses `NAME` or `NAME:PARTITIONS`.
    fn from_str(text: &str) -> Result<Self, Error> {
        let invalid = |detail: &str| {
            Error::Invalid(format!(
                "invalid --topic {text}: {detail}\n  hint: specify NAME or NAME:PARTITIONS"
            ))
        };
        let (name, partitions) = text.split_once(':').unwrap_or((text, "1"));
        topic_name::check(name).map_err(|detail| invalid(&detail))?;
        let partitions = partitions.parse().ok().filter(|count| *count > 0);
        let partitions =
            partitions.ok_or_else(|| invalid("the partition count must be a positive integer"))?;
        Ok(Self { name: name.to_owned(), partitions })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_has_one_partition_by_default() {
        let partitions = |text: &str| text.parse::<Topic>().map(|topic| topic.partitions);
        assert_eq!(partitions("orders"), Ok(1));
        assert_eq!(partitions("orders:12"), Ok(12));
        for invalid in ["", ":2", "orders:", "orders:0", "orders:-1", "orders:1:1", "a b"] {
            assert!(partitions(invalid).is_err(), "{invalid}");
        }
    }
}
