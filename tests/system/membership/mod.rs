//! Nodes that form, join and leave a cluster by themselves.
//!
//! # Layout
//! - `forming`: `ottla.auto.format`, and voters that lose their disks
//! - `decommission`: `ottla cluster decommission`
//! - `growth`: a cluster that grows, heals and shrinks under load
//! - `fixture`: checks shared by these tests
mod decommission;
mod fixture;
mod forming;
mod growth;
