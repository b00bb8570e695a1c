//! Starts a real Kafka-compatible cluster for a test, and makes it fail on request.
//!
//! [`Cluster`] runs `ottla test-cluster` as a child process. The binary is the file named by the
//! `OTTLA_BINARY` environment variable, or `ottla` on the `PATH`. This crate contains no server
//! code and no Kafka client, and it needs a Tokio runtime.
//!
//! ```no_run
//! use ottla_test::{Cluster, Fault};
//!
//! # async fn example() -> Result<(), ottla_test::Error> {
//! let cluster = Cluster::builder().nodes(3).topic("orders", 6).start().await?;
//! let fault = cluster.add_fault(Fault::error("NOT_ENOUGH_REPLICAS").api("Produce")).await?;
//!
//! // Run the code under test against `cluster.bootstrap_servers()`.
//!
//! assert_eq!(fault.hits().await?, 1);
//! # Ok(())
//! # }
//! ```

#![warn(missing_docs)]

mod builder;
mod cluster;
mod control;
mod error;
mod fault;
mod process;
mod timeout;

pub use builder::{ClusterBuilder, Service};
pub use cluster::{Cluster, Node};
pub use error::Error;
pub use fault::{Fault, FaultHandle};
