//! `ottla storage restore`: restoring lost clusters from object storage.

mod cluster;
mod consistency;
mod errors;
pub mod fixture;
pub mod identity;
mod shop;
mod single;
