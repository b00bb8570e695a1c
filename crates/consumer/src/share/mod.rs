//! The consumer of a share group (KIP-932): brokers lend it records, and it acknowledges each.
//!
//! Only a poll starts a fetch, because fetched records are locked against the other members. Acknowledgements and
//! heartbeats go on between polls. Responses wait in `sessions`, so a dropped `poll` loses nothing.
//!
//! # Layout
//! - `consumer`: public methods
//! - `config`, `record`: configuration; records and decisions on them
//! - `held`: records that the application has and must decide on (pure)
//! - `acknowledgements`: decisions on their way to a broker (pure)
//! - `acquired`: batches and acquired offsets into records, gaps and corrupt offsets (pure)
//! - `sessions`: the session with each broker, and the request that is due (pure)
//! - `waiting`: fetched records that no poll has returned yet, and the age of their locks (pure)
//! - `messages`: ShareFetch and ShareAcknowledge (pure)
//! - `shared`: state that the consumer and its tasks share; sending requests
//! - `heartbeats`, `leaders`: the assigned partitions, and the brokers that lead them

mod acknowledgements;
mod acquired;
mod config;
mod consumer;
mod heartbeats;
mod held;
mod leaders;
mod messages;
mod record;
mod sessions;
mod shared;
mod waiting;

pub use config::{AcknowledgementMode, AcquireMode, ShareConsumerConfig};
pub use consumer::ShareConsumer;
pub use record::{AcknowledgeType, AcknowledgementCommit, ShareRecord};
