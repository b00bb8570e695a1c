//! Cluster mirrors: carries out the brokers' commands, and protects the mirrored topics.

mod acls;
mod commands;
mod guards;
mod partitions;
#[cfg(test)]
mod tests;
mod topics;
