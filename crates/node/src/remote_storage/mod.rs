//! A node's use of object storage.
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
