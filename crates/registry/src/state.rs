//! Subjects, versions and IDs, as a state machine over the records of the `_schemas` topic.
//!
//! A [`Registry`] is an [`ottla_state_machine::Machine`]. It turns requests into records, and its state
//! changes only when records are applied. Reads query it directly.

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
