//! A node's use of object storage.
//!
//! # Layout
//! - `store`: the bucket location, from Ottla's settings or the settings of Aiven's plugin
//! - `plugin`: the settings of Kafka's tiered storage plugins
//! - `bucket`: a running node's access to the bucket
//! - `identity`: verifies that the bucket belongs to this cluster
//! - `requests`: shared timeouts and intervals
//! - `images`: the cluster metadata in the bucket
//! - `restore`: rebuilds a node's directories from the bucket
//! - `controller_tasks`: the active controller's diskless failover and sweep tasks
//! - `prefixed`: an object store with a key prefix
//! - `tiering`: startup checks and lifecycle of a broker's tiered storage
mod bucket;
mod controller_tasks;
mod identity;
mod images;
mod plugin;
mod prefixed;
mod requests;
mod restore;
mod settings_error;
mod store;
mod tiering;

pub use restore::{Restore, RestoreReport};
pub use store::store_settings;

pub(crate) use bucket::Bucket;
pub(crate) use controller_tasks::ControllerTasks;
pub(crate) use restore::reject_unfinished;
pub(crate) use store::store_url;
pub(crate) use tiering::{RunningTiering, Tiering, reject_tiered_topics};
