//! Tools that manage brokers and controllers, one file per subcommand.

pub mod broker_api_versions;
pub mod cluster;
pub mod features;
pub mod metadata_quorum;
