//! Cluster mirrors from one Ottla cluster to another.

mod command;
pub mod fixture;
mod groups;
mod losses;
mod schemas;
mod verification;
