//! Object storage of a node.
//!
//! # Layout
//! - `store`: the place of the store, by Ottla's keys or those of Aiven's plug-in; `plug_in`: the keys of Kafka's plug-ins
//! - `bucket`: the bucket of a running node; `identity`: the check that it is this cluster's; `requests`: shared timing
//! - `images`: the cluster's metadata in the store; `restore`: a node's directories from the store
//! - `duties`: the active controller's work on the store: take-over of diskless partitions, and sweeps
//! - `prefixed`: a store whose keys begin with a text
//! - `tiering`: tiered storage of a broker: the checks before its start, its start and its stop
mod bucket;
mod duties;
mod identity;
mod images;
mod plug_in;
mod prefixed;
mod requests;
mod restore;
mod store;
mod tiering;

pub use restore::{Restore, RestoreReport};
pub use store::store_settings;

pub(crate) use bucket::Bucket;
pub(crate) use duties::ControllerDuties;
pub(crate) use restore::refuse_unfinished;
pub(crate) use store::store_url;
pub(crate) use tiering::{RunningTiering, Tiering, refuse_tiered_topics};
