//! In-memory connections between the client and the simulated brokers.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::ClientConfig;
use ottla_client::Cluster;
use ottla_client::connection::{Connecting, Network, Stream};
use ottla_clock::SeededRandom;
use ottla_clock::{Clock, Random};
use tokio::io::duplex;

use crate::broker;
use crate::cluster::{ConnectOutcome, SimulatedCluster, advance_time};

const DAY_MS: u64 = 86_400_000;

/// Pipe capacity.
const PIPE_BYTES: usize = 1 << 20;

/// Connects a client to the simulated cluster.
pub fn connect(simulated: &Arc<SimulatedCluster>, config: &ClientConfig) -> Cluster {
    connect_over(Arc::new(PipeNetwork(Arc::clone(simulated))), simulated, config)
}

/// Like [`connect`], but uses the given network.
pub fn connect_over(
    network: Arc<dyn Network>,
    simulated: &Arc<SimulatedCluster>,
    config: &ClientConfig,
) -> Cluster {
    let clock = Arc::new(SteppingClock(Arc::clone(&simulated.rng.0)));
    let random = Arc::clone(&simulated.rng.0) as Arc<dyn Random>;
    Cluster::in_world(config.clone(), clock, random, network).expect("a valid bootstrap address")
}

/// A wall clock that jumps by up to a day in either direction on every read, to show that no
/// timeout depends on it.
struct SteppingClock(Arc<SeededRandom>);

impl Clock for SteppingClock {
    fn now_ms(&self) -> i64 {
        1_700_000_000_000 + self.0.below(2 * DAY_MS) as i64 - DAY_MS as i64
    }

    fn monotonic(&self) -> Duration {
        panic!("the client uses tokio's clock for timers")
    }
}

/// The simulated cluster's network.
pub struct PipeNetwork(pub Arc<SimulatedCluster>);

impl Network for PipeNetwork {
    fn connect<'a>(&'a self, address: &'a str, _config: &'a ClientConfig) -> Connecting<'a> {
        let simulated = Arc::clone(&self.0);
        Box::pin(async move {
            let (delay, result) = simulated.connect(address);
            advance_time(delay).await;
            let node = match result {
                ConnectOutcome::Accept(node) => node,
                ConnectOutcome::Refuse => return Err(io::ErrorKind::ConnectionRefused.into()),
                ConnectOutcome::Ignore => std::future::pending().await,
            };
            let (ours, theirs) = duplex(PIPE_BYTES);
            tokio::spawn(broker::serve(simulated, node, theirs));
            let (incoming, outgoing) = tokio::io::split(ours);
            Ok(Stream { incoming: Box::new(incoming), outgoing: Box::new(outgoing) })
        })
    }
}
