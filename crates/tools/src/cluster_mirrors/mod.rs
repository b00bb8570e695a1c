//! `ottla cluster-mirrors`: copies another cluster to this one and keeps every offset, like the
//! `kafka-cluster-mirrors.sh` of KIP-1279.

mod cli;
mod command;
mod display;
mod preview;

pub use command::run;
