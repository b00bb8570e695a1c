//! Topics whose old segments are in object storage.

mod bucket;
mod cluster;
pub mod fixture;
mod outage;
mod reading;
mod single;
