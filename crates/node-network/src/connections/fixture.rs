//! Test fixtures for the network layer.

use tokio::net::{TcpListener, TcpStream};

/// Returns both ends of a loopback connection.
pub(super) async fn pair() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let peer = TcpStream::connect(listener.local_addr().expect("bound")).await;
    (listener.accept().await.expect("a connection").0, peer.expect("a connection"))
}
