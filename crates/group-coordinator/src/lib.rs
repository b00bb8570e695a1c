//! Pure. The group coordinator, which manages classic, consumer, share and streams groups and their
//! committed offsets.
//!
//! There is one [`GroupCoordinator`] per `__consumer_offsets` partition. It has no access to the
//! log, the network or a clock.
//!
//! Handling a request does not modify the coordinator. It produces a decision, which consists of
//! records, touches and responses. Records change the hard state, which is rebuilt by replaying the
//! log. Touches change the soft state, such as timers, which may be lost on failover. Responses are
//! held until the records that they depend on are committed.
//!
//! # Layout
//! - [`coordinator`]: the state machine, which turns requests into decisions and applies records
//! - [`request`]: its requests and responses
//! - [`record`]: the `__consumer_offsets` records and their format
//! - [`config`]: broker settings for groups
//! - `group`: requests that apply to any group type
//! - `classic`, `consumer`: the two group protocols for consumers
//! - `share`, `streams`: share groups and Kafka Streams groups
//! - `modern`: membership, epochs and target assignment for all but classic groups
//! - `assignor`: server-side assignors
//! - `offsets`: committing, fetching, deleting and expiring offsets
//! - `mirrored`: offsets that a cluster mirror copies
mod assignor;
mod classic;
pub mod config;
mod consumer;
pub mod coordinator;
mod group;
mod mirrored;
mod modern;
mod offsets;
pub mod record;
pub mod request;
mod share;
mod streams;

pub use assignor::Assignor;
pub use config::{Config, ConsumerConfig, MigrationPolicy, ShareConfig, StreamsConfig};
pub use coordinator::{CommittedOffset, GroupCoordinator, SoftStateUpdate};
pub use group::{Disruption, GroupCounters, GroupFilter, GroupState, Metadata, TopicChanges};
pub use mirrored::{CopiedPartitions, CopyOffsets, CopyOutcome, MirroredOffset};
pub use record::{ConsumerRecord, Record, RecordError, ShareRecord, StreamsRecord};
pub use request::{Body, Caller, DeletedTopic, Request, Response, SharePartitions, VisibleTopics};
pub use share::INITIALIZATION_TIME_MIN;
pub use streams::StreamsHeartbeat;

#[cfg(test)]
mod harness;
#[cfg(test)]
mod simulation;
