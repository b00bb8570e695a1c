//! Cluster mirrors from one Ottla cluster to another.

mod command;
pub mod fixture;
mod generated;
mod groups;
mod losses;
mod producers;
mod schemas;
mod verification;
mod views;
