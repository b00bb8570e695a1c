//! Replica identities and listener endpoints.

use std::collections::BTreeMap;
use std::fmt;

use ottla_ids::NodeId;
use ottla_wire::Uuid;

/// Identifies a replica by node ID and metadata directory ID. A node whose disk was replaced is a
/// different replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplicaKey {
    /// Node ID.
    pub id: NodeId,
    /// Directory ID; zero if unknown, as with kraft.version 0.
    pub directory_id: Uuid,
}

impl ReplicaKey {
    /// Returns true if both keys identify the same replica. If this key has no directory ID, only
    /// the node IDs are compared.
    pub fn matches(self, other: ReplicaKey) -> bool {
        self.id == other.id
            && (self.directory_id.is_zero() || self.directory_id == other.directory_id)
    }
}

impl fmt::Display for ReplicaKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "ReplicaKey(id={}, directoryId=", self.id)?;
        if self.directory_id.is_zero() {
            formatter.write_str("<undefined>)")
        } else {
            write!(formatter, "{})", self.directory_id)
        }
    }
}

/// A listener's host and port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Address {
    pub host: String,
    pub port: u16,
}

/// A node's addresses by listener name. Names are case-insensitive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Endpoints(BTreeMap<String, Address>);

impl Endpoints {
    /// Creates endpoints with a single listener.
    pub fn one(listener: &str, address: Address) -> Self {
        Self::new([(listener.to_owned(), address.host, address.port)])
    }

    /// Creates endpoints from listener names, hosts and ports.
    pub fn new(endpoints: impl IntoIterator<Item = (String, String, u16)>) -> Self {
        let named =
            |(name, host, port): (String, _, _)| (name.to_uppercase(), Address { host, port });
        Self(endpoints.into_iter().map(named).collect())
    }

    /// Returns a listener's address.
    pub fn get(&self, listener: &str) -> Option<&Address> {
        self.0.get(listener).or_else(|| self.0.get(&listener.to_uppercase()))
    }

    /// Returns the listener names and addresses, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&String, &Address)> {
        self.0.iter()
    }

    /// Returns the number of listeners.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns true if no listener is known.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Converts a message's listeners to endpoints. This is a macro because each message has its own
/// listener type.
macro_rules! endpoints_from {
    ($listeners:expr) => {
        $crate::replica::Endpoints::new(
            $listeners
                .iter()
                .map(|listener| (listener.name.clone(), listener.host.clone(), listener.port)),
        )
    };
}

/// Converts addresses to a message's listeners.
macro_rules! endpoints_into {
    ($endpoints:expr, $listener:path) => {{
        use $listener as Listener;
        $endpoints
            .iter()
            .map(|(name, address)| Listener {
                name: name.clone(),
                host: address.host.clone(),
                port: address.port,
                ..Listener::default()
            })
            .collect()
    }};
}

pub(crate) use {endpoints_from, endpoints_into};
