//! The random workload for a running node.
mod maintenance;
mod produce;
mod step;
mod wal;
