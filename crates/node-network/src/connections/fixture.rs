//! Test fixtures for the network layer.

use std::sync::mpsc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};

/// Returns both ends of a loopback connection.
pub(super) async fn pair() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let peer = TcpStream::connect(listener.local_addr().expect("bound")).await;
    (listener.accept().await.expect("a connection").0, peer.expect("a connection"))
}

/// Blocks like a read from the disk, until the runtime has run another task.
pub(super) fn block_until_another_task_runs() {
    let (done, is_done) = mpsc::channel();
    tokio::spawn(async move { done.send(()) });
    is_done.recv_timeout(Duration::from_secs(30)).expect("the reader blocks no other task");
}
