//! Connections between the nodes of a cluster.
//!
//! An address does not identify a node: pods reuse IP addresses, and name services cache old
//! records. A node therefore names the cluster and the node that it expects in ApiVersions, and any
//! other node rejects the connection (KIP-1242).
//!
//! Not every peer checks. Apache Kafka's controllers ignore both IDs, as do its brokers before 4.4,
//! and the controllers of earlier Ottla releases ignore the node ID. The ID of a bootstrap server is
//! not known at all. Such a connection is *unconfirmed*, and expires after
//! [`UNCONFIRMED_LIFETIME`], so that its address is resolved again.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_wire::additions::Addition;
use ottla_wire::codec::{DecodeError, EncodeError, Reader, Writer};
use ottla_wire::messages::ApiVersionsResponse;
use ottla_wire::{ApiKey, ErrorCode, Uuid};
use tokio::time::Instant;

use crate::connection::Connection;
use crate::dial::{Dialer, Network};
use crate::error::Error;
use crate::options::{ConnectionOptions, ExpectedPeer};

/// How long a connection is used if the peer has not confirmed its identity.
pub const UNCONFIRMED_LIFETIME: Duration = Duration::from_secs(20);

/// The first ApiVersions version with the cluster ID and the node ID.
const FIRST_VERSION_WITH_IDS: i16 = 5;

/// A connection to another node of the cluster; clones share it.
#[derive(Clone, Debug)]
pub struct PeerConnection {
    connection: Connection,
    opened_at: Instant,
    is_confirmed: Arc<AtomicBool>,
}

/// The node at an address is not the node that was expected.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{address} is not node {} of cluster {}", expected.node_id, expected.cluster_id)]
pub(crate) struct WrongPeer {
    address: String,
    expected: ExpectedPeer,
}

/// A controller's confirmation that it has checked both IDs, in its ApiVersions response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ControllerIdentity {
    /// Distinguishes two processes with one node ID, even if one has a copy of the other's disk.
    pub incarnation_id: Uuid,
}

impl PeerConnection {
    /// Connects to the node `expected` at `address`, trying every address that the host name
    /// resolves to. `expected` is `None` for a bootstrap server.
    ///
    /// # Errors
    /// Fails like [`Connection::open`], or with an error for which [`Error::is_wrong_peer`] is true.
    pub async fn open(
        network: &dyn Network,
        address: &str,
        expected: Option<ExpectedPeer>,
        options: &ConnectionOptions,
    ) -> Result<Self, Error> {
        let options = ConnectionOptions { expected_peer: expected, ..options.clone() };
        let mut dialer = Dialer::new(address);
        let opened = loop {
            match dialer.open(network, &options).await {
                Err(Error::ConnectTimeout { .. } | Error::Refused { .. })
                    if dialer.has_untried() => {}
                opened => break opened,
            }
        };
        match (opened, options.expected_peer) {
            (Ok(connection), expected) => {
                let is_confirmed = expected.is_some() && checks_ids(connection.api_versions());
                let is_confirmed = Arc::new(AtomicBool::new(is_confirmed));
                Ok(Self { connection, opened_at: Instant::now(), is_confirmed })
            }
            (Err(Error::Refused { code: ErrorCode::RebootstrapRequired }), Some(expected)) => {
                let reason = Arc::new(WrongPeer { address: address.to_owned(), expected });
                Err(Error::Closed { reason })
            }
            (Err(error), _) => Err(error),
        }
    }

    /// Returns true if the peer is known to be the expected node.
    pub fn is_confirmed(&self) -> bool {
        self.is_confirmed.load(Ordering::Relaxed)
    }

    /// Records that the peer has sent a response that only the expected node can send.
    pub fn confirm(&self) {
        self.is_confirmed.store(true, Ordering::Relaxed);
    }

    /// Returns true if the next request needs a new connection. Requests in flight can complete.
    pub fn is_expired(&self) -> bool {
        !self.is_confirmed() && self.opened_at.elapsed() >= UNCONFIRMED_LIFETIME
    }

    /// Returns true if the connection can carry another request for its node, which is now at
    /// `address`.
    pub fn is_reusable_for(&self, address: &str) -> bool {
        self.address() == address && !self.is_closed() && !self.is_expired()
    }
}

impl Deref for PeerConnection {
    type Target = Connection;

    fn deref(&self) -> &Connection {
        &self.connection
    }
}

impl Addition for ControllerIdentity {
    const TAG: u32 = 0x4f81;

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        writer.uuid(self.incarnation_id);
        Ok(())
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { incarnation_id: reader.uuid()? })
    }
}

/// Returns true if the peer would have rejected the wrong IDs. Only brokers serve Metadata.
fn checks_ids(response: &ApiVersionsResponse) -> bool {
    let max_version = |api: ApiKey| {
        let found = response.api_keys.iter().find(|known| known.api_key == api.number());
        found.map(|known| known.max_version)
    };
    if max_version(ApiKey::Metadata).is_some() {
        max_version(ApiKey::ApiVersions) >= Some(FIRST_VERSION_WITH_IDS)
    } else {
        matches!(ControllerIdentity::find(&response.unknown_tagged_fields), Ok(Some(_)))
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::messages::api_versions_response::ApiVersion;

    use super::*;

    #[test]
    fn only_recent_brokers_and_controllers_that_say_so_check_the_ids() {
        let identity =
            ControllerIdentity { incarnation_id: Uuid::ZERO }.field().expect("encodable");
        for (is_broker, max_version, fields, expected) in [
            (true, 5, Vec::new(), true),
            (true, 4, Vec::new(), false),
            (false, 5, Vec::new(), false),
            (false, 5, vec![identity], true),
        ] {
            let apis =
                [ApiKey::ApiVersions, if is_broker { ApiKey::Metadata } else { ApiKey::Vote }];
            let range = |api: ApiKey| ApiVersion {
                api_key: api.number(),
                max_version,
                ..ApiVersion::default()
            };
            let response = ApiVersionsResponse {
                api_keys: apis.map(range).into(),
                unknown_tagged_fields: fields,
                ..ApiVersionsResponse::default()
            };
            assert_eq!(checks_ids(&response), expected, "{response:?}");
        }
    }
}
