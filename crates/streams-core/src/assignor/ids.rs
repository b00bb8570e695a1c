//! Process IDs and host addresses.

use std::cmp::Ordering;
use std::fmt;

use uuid::Uuid;

/// The random ID of an application instance, shared by all its threads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct ProcessId(pub [u8; 16]);

impl ProcessId {
    /// Returns both halves as signed integers, which is how Java compares UUIDs.
    fn halves(self) -> (i64, i64) {
        let bits = u128::from_be_bytes(self.0);
        ((bits >> 64) as i64, bits as i64)
    }
}

/// Matches the order in which Kafka Streams iterates over processes.
impl Ord for ProcessId {
    fn cmp(&self, other: &Self) -> Ordering {
        self.halves().cmp(&other.halves())
    }
}

impl PartialOrd for ProcessId {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for ProcessId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        Uuid::from_bytes(self.0).fmt(formatter)
    }
}

/// The address that an instance advertises for interactive queries in `application.server`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HostInfo {
    /// Host name or IP address.
    pub host: String,
    /// Port number.
    pub port: i32,
}

impl HostInfo {
    /// Parses `host:port` with an optional scheme prefix. Returns `None` if it is malformed.
    pub fn parse(endpoint: &str) -> Option<Self> {
        let address = endpoint.split_once("://").map_or(endpoint, |(_, address)| address);
        let (host, port) = address.rsplit_once(':')?;
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let port = port.parse().ok().filter(|_| !host.is_empty())?;
        Some(Self { host: host.to_owned(), port })
    }
}

impl fmt::Display for HostInfo {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:{}", self.host, self.port)
    }
}
