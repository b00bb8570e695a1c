//! A Kafka consumer.
//!
//! All decisions are made inside the caller's `poll`. Background tasks do the slow work (fetching,
//! joining and committing) and report through one bounded queue, so canceling a `poll` loses no
//! records.
//!
//! # Layout
//! - `client`, `polling`, `stream`, `commits`: the public API, the poll loop, single-record
//!   consumption and offset commits
//! - `rebalance`: subscriptions and rebalances for both group protocols
//! - `positions`, `offsets`, `discontinuity`: each partition's position, its lookup, and reports
//!   of lost positions
//! - `fetcher`, `fetch_request`, `fetched`: fetch requests and record
//!   decoding
//! - [`group`], `assignors`: group membership and client-side assignors
//! - `share`: the share consumer
//! - `config`, `record`: configuration and record types
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]
#![warn(missing_docs)]

mod added_partitions;
mod assignors;
mod client;
mod commits;
mod config;
mod discontinuity;
mod fetch_request;
mod fetched;
mod fetcher;
pub mod group;
mod offsets;
mod polling;
mod positions;
mod rebalance;
mod record;
mod share;
mod stream;

pub use assignors::Assignor;
pub use client::Consumer;
pub use commits::Commit;
pub use config::{ConsumerConfig, GroupProtocol, OffsetReset};
pub use discontinuity::Discontinuity;
pub use group::GroupMetadata;
pub use rebalance::RebalanceListener;
pub use record::ConsumerRecord;
pub use share::{
    AcknowledgeType, AcknowledgementCommit, AcknowledgementMode, AcquireMode, ShareConsumer,
    ShareConsumerConfig, ShareRecord,
};
pub use stream::ConsumerStream;

use client::Event;
