//! Configuration APIs. Settings are described from the metadata image and altered by the
//! controller. Log levels are altered by this broker.
//!
//! Each API has a file named after it.
//! - `controller_only`: these APIs on a node that has no broker
//! - `log_levels`: alters log levels
//! - `local_validation`: rejects changes that this process cannot apply
#[cfg(test)]
mod config_tests;
mod controller_only;
mod describe_configs;
mod list_config_resources;
pub(super) mod local_validation;
pub(super) mod log_levels;

pub use controller_only::ControllerConfigs;
pub(crate) use describe_configs::describe_configs;
pub(crate) use list_config_resources::list_config_resources;
pub use local_validation::ConfigValidator;
