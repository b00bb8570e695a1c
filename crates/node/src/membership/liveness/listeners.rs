//! Checks whether a broker process is alive by connecting to its listeners.

use std::io::{self, ErrorKind};
use std::time::Duration;

use ottla_connection::{ConnectionOptions, Network, Stream};
use ottla_metadata::BrokerImage;
use ottla_raft::Address;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use crate::quorum::host_and_port;

/// Timeout for connecting to a listener.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// An ApiVersions v0 request. Every listener reacts to it, if only by closing the connection.
const API_VERSIONS_REQUEST: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 0, 255, 255];

/// The reaction that proves a listener's process alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Probe {
    /// An accepted connection.
    Connection,
    /// A response within this timeout.
    Response(Duration),
}

/// Returns true unless all of the broker's listeners refuse connections.
pub(in crate::membership) async fn may_be_running(
    network: &dyn Network,
    broker: &BrokerImage,
) -> bool {
    passes_probe(network, broker, Probe::Connection).await
}

/// Returns true if any of the broker's listeners passes the probe, or if the broker has no
/// listeners.
pub(super) async fn passes_probe(
    network: &dyn Network,
    broker: &BrokerImage,
    probe: Probe,
) -> bool {
    for endpoint in &broker.endpoints {
        let connecting = connect(network, &endpoint.host, endpoint.port);
        let is_alive = match (timeout(CONNECT_TIMEOUT, connecting).await, probe) {
            (Ok(Err(error)), _) if error.kind() == ErrorKind::ConnectionRefused => false,
            (Ok(Ok(stream)), Probe::Response(wait_max)) => responds(stream, wait_max).await,
            (Ok(_), _) => true,
            // The host is unreachable or powered off.
            (Err(_), probe) => probe == Probe::Connection,
        };
        if is_alive {
            return true;
        }
    }
    broker.endpoints.is_empty()
}

async fn connect(network: &dyn Network, host: &str, port: u16) -> io::Result<Stream> {
    // An IPv6 address with a named zone goes to the resolver, which does not accept brackets.
    let address = if host.contains('%') {
        format!("{host}:{port}")
    } else {
        host_and_port(&Address { host: host.to_owned(), port })
    };
    network.connect(&address, &ConnectionOptions::default()).await
}

/// Returns true if the peer reacts in any way.
async fn responds(mut stream: Stream, wait_max: Duration) -> bool {
    let exchange = async {
        stream.outgoing.write_all(&API_VERSIONS_REQUEST).await?;
        stream.incoming.read(&mut [0]).await
    };
    timeout(wait_max, exchange).await.is_ok()
}

/// Connects to the first of the broker's listeners that accepts a connection.
pub(super) async fn connection_to(network: &dyn Network, broker: &BrokerImage) -> Option<Stream> {
    for endpoint in &broker.endpoints {
        let connecting = connect(network, &endpoint.host, endpoint.port);
        if let Ok(Ok(stream)) = timeout(CONNECT_TIMEOUT, connecting).await {
            return Some(stream);
        }
    }
    None
}

/// Waits until the connection is closed.
pub(super) async fn wait_for_close(mut stream: Stream) {
    // A listener sends nothing unsolicited.
    while matches!(stream.incoming.read(&mut [0; 64]).await, Ok(count) if count > 0) {}
}

#[cfg(test)]
mod tests {
    use ottla_connection::Tcp;
    use ottla_wire::messages::RegisterBrokerRecord;
    use ottla_wire::messages::register_broker_record::BrokerEndpoint;
    use tokio::net::TcpListener;

    use super::*;

    fn broker(ports: &[u16]) -> BrokerImage {
        let endpoint = |port: &u16| BrokerEndpoint {
            host: "127.0.0.1".to_owned(),
            port: *port,
            ..BrokerEndpoint::default()
        };
        BrokerImage::from_record(&RegisterBrokerRecord {
            end_points: ports.iter().map(endpoint).collect(),
            ..RegisterBrokerRecord::default()
        })
    }

    #[tokio::test]
    async fn processes_are_known_by_their_listeners() {
        let silent = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let port = silent.local_addr().expect("bound").port();
        let closed = {
            let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
            listener.local_addr().expect("bound").port()
        };
        assert!(passes_probe(&Tcp, &broker(&[closed, port]), Probe::Connection).await);
        assert!(!passes_probe(&Tcp, &broker(&[closed]), Probe::Connection).await);
        let probe = Probe::Response(CONNECT_TIMEOUT);
        assert!(
            passes_probe(&Tcp, &broker(&[]), probe).await,
            "a broker with no listeners is assumed alive"
        );
        // The operating system accepts connections for a suspended process, which never responds.
        assert!(!passes_probe(&Tcp, &broker(&[port]), probe).await);
        let closing = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let port = closing.local_addr().expect("bound").port();
        tokio::spawn(async move { drop(closing.accept().await) });
        assert!(
            passes_probe(&Tcp, &broker(&[port]), probe).await,
            "closing the connection counts as a response"
        );
    }
}
