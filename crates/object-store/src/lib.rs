//! Object storage in a cloud bucket or local directory, and an in-memory implementation with seeded
//! faults.
//!
//! Keys are relative to the configured URL and use `/` as the separator. Every request has a
//! timeout and is retried only briefly, so callers must handle longer outages.
//!
//! # Layout
//! - `store`: the trait and its errors
//! - `upload`: multipart uploads of large objects
//! - `settings`: the storage location and the environment variables that supplement it
//! - `bucket`: operations on a cloud bucket
//! - `s3`, `azure`, `gcs`: the cloud providers
//! - `local_directory`: a local directory
//! - `memory`: in-memory objects for simulations
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod azure;
mod bucket;
mod gcs;
mod local_directory;
mod memory;
mod open_error;
mod s3;
mod settings;
mod store;
mod upload;

pub use memory::{Faults, MemoryStore};
pub use open_error::OpenError;
pub use ottla_aws::{Credentials, Secret};
pub use settings::{AzureCredentials, Encryption, Environment, StoreSettings, URL_FORMS};
pub use store::{Object, ObjectStore, Page, StoreError, list_all};
pub use upload::{PART_BYTES_MIN, Upload};
