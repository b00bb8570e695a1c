//! Dynamic configuration: incremental updates, full replacement and validation.
mod alter;
mod brokers;
mod client_metrics;
mod decommission;
mod diskless;
mod groups;
mod java_pattern;
mod legacy;
pub(crate) mod rules;
mod tiering;
mod write;

pub(crate) use write::{VALUE_LENGTH_MAX, config_record};

#[cfg(test)]
mod tests;
