//! The consumer client.
//!
//! All decisions are made inside the caller's `poll`. Background tasks do what takes time (fetching, joining,
//! committing) and report through one bounded queue, so a dropped `poll` loses no records.
//!
//! # Layout
//! - `client`, `polling`, `stream`, `commits`: public methods, the steps of a poll, one record at a time, offset
//!   commits
//! - `rebalance`: subscriptions and rebalances, with both group protocols
//! - `positions`, `offsets`: position of each partition, and the lookup of a first one
//! - `fetcher`, `session`, `fetch_request`, `fetched`: fetch requests, fetch sessions, decoding of records
//! - [`group`], `assignors`: group membership, client-side assignors
//! - `share`: the consumer of a share group
//! - `config`, `record`: configuration and record types

#![warn(missing_docs)]

mod assignors;
mod client;
mod commits;
mod config;
mod fetch_request;
mod fetched;
mod fetcher;
pub mod group;
mod offsets;
mod polling;
mod positions;
mod rebalance;
mod record;
mod session;
mod share;
mod stream;

pub use assignors::Assignor;
pub use client::Consumer;
pub use commits::Commit;
pub use config::{ConsumerConfig, GroupProtocol, OffsetReset};
pub use group::GroupMetadata;
pub use rebalance::RebalanceListener;
pub use record::ConsumerRecord;
pub use share::{
    AcknowledgeType, AcknowledgementCommit, AcknowledgementMode, AcquireMode, ShareConsumer,
    ShareConsumerConfig, ShareRecord,
};
pub use stream::ConsumerStream;

use client::Event;
