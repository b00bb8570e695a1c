//! The surroundings of nodes and clients: hosts, clocks, the network and the bucket.

mod bucket;
mod clock;
mod delays;
mod host;
mod network;

pub(crate) use bucket::Bucket;
pub(crate) use clock::{HostClock, START_MS, now_ms};
pub(crate) use delays::{WorkerDelays, charge_sync};
pub(crate) use host::{Host, HostId, TICK};
pub(crate) use network::{Interface, Network};
