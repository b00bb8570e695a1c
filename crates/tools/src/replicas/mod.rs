//! Tools that locate, reassign and verify replicas and elect leaders, one file or directory per
//! subcommand.

pub mod leader_election;
pub mod log_dirs;
pub mod reassign_partitions;
pub mod replica_verification;
