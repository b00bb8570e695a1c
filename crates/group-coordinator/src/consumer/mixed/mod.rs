//! Support for classic members in consumer groups.
mod embedded;
mod members;
mod migration;

pub(crate) use members::JoinOutcome;
