//! Runs real Ottla nodes and the real client in one thread, on simulated time, network, disks and
//! object storage. A seed determines the whole run. See `docs/simulation.md`.
//!
//! # Layout
//! - [`scenario`]: what a seed decides: the cluster, the workloads and the steps
//! - `world`: hosts, clocks, the network and the bucket
//! - `cluster`: the machines, and the node processes that run on them
//! - `faults`: applies faults and membership changes, within the limits of the durability guarantees
//! - [`workloads`], [`history`]: the clients, and checks of what they observe
//! - `clients`: the host on which the workloads run
//! - [`invariants`]: checks of the nodes' internal state
//! - `exemptions`: the behaviors that the checks excuse, and why
//! - `simulation`: the phases of a run
//! - `mirrors`: a run with two clusters and mirrors between them
//! - [`trace`], [`coverage`], `logging`: the hash, events, counters and logs of a run
//! - [`runner`]: runs each seed in a child process, and shrinks and reports failures

mod clients;
mod cluster;
pub mod coverage;
mod exemptions;
mod faults;
pub mod history;
pub mod invariants;
mod logging;
mod mirrors;
pub mod runner;
pub mod scenario;
mod simulation;
pub mod trace;
pub mod workloads;
mod world;

pub use ::history::Violation;
