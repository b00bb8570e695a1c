//! Subjects, versions and IDs, as a state machine over the records of the `_schemas` topic.
//!
//! A [`Registry`] is an [`ottla_state_machine::Machine`]. It turns requests into records, and its state
//! changes only when records are applied. Reads query it directly.
//!
//! # Layout
//! - [`request`]: write requests and their responses
//! - [`registry`]: the state and its queries
//! - `register`: registration, lookup and compatibility checks
//! - `delete`: soft and hard deletion
//! - [`settings`]: modes and compatibility levels
//! - [`record`]: subject, config and mode records, and their format
//! - [`entry`]: all record types, including contexts and associations
//! - [`written`]: record timestamps, and keys that other implementations encoded differently
//! - [`associations`]: associations between topics and subjects
//! - [`tags`]: registers new versions with modified tags
//! - [`content`]: the content of a schema, independent of any subject
//! - [`subject`]: subject names and contexts
//! - [`error`]: error codes and messages

pub mod associations;
pub mod content;
mod delete;
pub mod entry;
pub mod error;
pub mod record;
mod register;
pub mod registry;
pub mod request;
pub mod settings;
pub mod subject;
pub mod tags;
pub mod written;

pub use entry::Entry;
pub use error::{ErrorCode, RegistryError, RequestError};
pub use record::Record;
pub use registry::{Registry, Version, VersionNumber};
pub use request::{Request, Response, SchemaRequest};
pub use settings::{Config, Mode};
pub use subject::Subject;
