//! State that a service keeps in a topic: the registry its schemas, Kafka Connect its configurations, SQL its statements.
//!
//! It knows no record's meaning. Its functions return boxed futures: so the client's code behind them is compiled here, and
//! not again in each service.
//!
//! A topic is known by its id. A topic that was deleted and created again under the same name lacks the records from which
//! the service has built its state, so the service neither writes to it nor reads from it.
//!
//! # Layout
//! - `topic`: creates, checks and writes the topic, and knows its end
//! - `follower`: reads it from its beginning and goes on
mod follower;
mod topic;

pub use follower::{Apply, Follower};
pub use topic::{Positions, StateTopic, configs, create, is_deleted, replicas};
