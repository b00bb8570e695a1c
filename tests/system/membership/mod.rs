//! Nodes that form, join and leave a cluster by themselves.
//!
//! # Layout
//! - `forming`: `ottla.auto.format`, and voters that lose their disks
//! - `decommission`: `ottla cluster decommission`
//! - `duplicates`: nodes that start with the ID of another node
//! - `growth`: a cluster that grows, heals and shrinks under load
//! - `fixture`: checks shared by these tests
mod decommission;
mod duplicates;
mod fixture;
mod forming;
mod growth;
