//! Connection settings.

use std::time::Duration;

use crate::security::Security;

/// The identity of the node that a connection is meant for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpectedPeer {
    /// The cluster ID.
    pub cluster_id: String,
    /// The node ID.
    pub node_id: i32,
}

/// Connection settings. The defaults match Kafka's admin client.
#[derive(Clone, Debug)]
pub struct ConnectionOptions {
    /// The client ID sent in each request header, for the peer's logs, metrics and quotas.
    pub client_id: String,
    /// The TLS and SASL configuration.
    pub security: Security,
    /// The identity to send in ApiVersions, or `None` to skip the check. A different node rejects
    /// the request with `REBOOTSTRAP_REQUIRED` (KIP-1242). Peers older than Kafka 4.4 do not check
    /// it.
    pub expected_peer: Option<ExpectedPeer>,
    /// The timeout for the DNS lookup, for connecting to each address, and for the TLS handshake.
    pub connect_timeout: Duration,
    /// The timeout for version negotiation and for each authentication step. Later requests specify
    /// their own timeouts.
    pub request_timeout: Duration,
    /// How long a connection may be idle before it closes; `None` keeps it open.
    pub idle_timeout: Option<Duration>,
    /// The maximum response size in bytes. A larger response closes the connection.
    pub response_bytes_max: usize,
    /// The socket send buffer size in bytes, or `None` for the operating system's default.
    pub send_buffer_bytes: Option<u32>,
    /// The socket receive buffer size in bytes, or `None` for the operating system's default.
    pub receive_buffer_bytes: Option<u32>,
}

impl Default for ConnectionOptions {
    fn default() -> Self {
        Self {
            client_id: String::new(),
            security: Security::default(),
            expected_peer: None,
            connect_timeout: Duration::from_secs(10),
            request_timeout: Duration::from_secs(30),
            idle_timeout: Some(Duration::from_mins(5)),
            response_bytes_max: i32::MAX as usize,
            send_buffer_bytes: Some(131_072),
            receive_buffer_bytes: Some(65_536),
        }
    }
}
