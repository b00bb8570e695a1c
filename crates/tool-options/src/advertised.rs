//! Warns when a bootstrap server accepts connections, but the addresses that the brokers advertise
//! do not. A client retries those addresses for minutes without a message.

use std::time::Duration;

use ottla_client::Cluster;
use ottla_client::cluster::Node;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::mode::Mode;
use crate::output;

/// Time between looks at the client's metadata. Most commands have ended before the first look.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Checks the addresses in the background, once the client has metadata. Does nothing in Apache
/// mode. Must be called inside [`block_on`](crate::connect::block_on).
pub fn warn_if_unreachable(cluster: &Cluster) {
    if Mode::current() == Mode::Ottla {
        tokio::spawn(check(cluster.clone()));
    }
}

async fn check(cluster: Cluster) {
    let mut advertised = Vec::new();
    while advertised.is_empty() {
        sleep(CHECK_INTERVAL).await;
        advertised.extend(cluster.metadata().nodes.values().map(Node::address));
    }
    let bootstrap = cluster.config().bootstrap();
    if advertised.iter().any(|address| bootstrap.contains(address))
        || first_listening(&advertised).await.is_some()
    {
        return;
    }
    if let Some(server) = first_listening(bootstrap).await {
        output::warn(format_args!(
            "{server} answers, but tells clients to connect to {}, where nothing answers. Check \
             advertised.listeners on the brokers. Retrying",
            advertised.join(", ").escape_debug()
        ));
    }
}

async fn first_listening(addresses: &[String]) -> Option<&String> {
    for address in addresses {
        if let Ok(Ok(_)) = timeout(CONNECT_TIMEOUT, TcpStream::connect(address.as_str())).await {
            return Some(address);
        }
    }
    None
}
