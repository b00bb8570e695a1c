//! Objects in a bucket or a folder, and a store in memory that fails from a seed.
//!
//! Keys are relative to the place of a store, and their parts are joined by `/`. No request waits for ever, and none is
//! repeated for long: callers try again.
//!
//! # Layout
//! - `store`: the trait and its errors; `upload`: large objects in parts
//! - `settings`: the place of a store, and the environment that completes it
//! - `bucket`: the operations on a bucket; `s3`, `azure`, `gcs`: the three clouds
//! - `folder`: a directory of this machine
//! - `memory`: objects in memory, for simulations

mod azure;
mod bucket;
mod folder;
mod gcs;
mod memory;
mod s3;
mod settings;
mod store;
mod upload;

pub use memory::{Faults, MemoryStore};
pub use settings::{
    AzureLogin, Credentials, Encryption, Environment, Secret, StoreSettings, URL_FORMS,
};
pub use store::{Object, ObjectStore, Page, StoreError, list_all};
pub use upload::{PART_BYTES_MIN, Upload};
