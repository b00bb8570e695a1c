//! The partition leader's side of share groups (KIP-932).
//!
//! Keys and backoff delays are not part of a share partition's persistent state, so an Apache Kafka
//! broker can take over at any time.
mod acquire;
mod dead_letters;
mod groups;
mod keys;
mod leader;
mod loading;
mod persister;
mod retries;
mod sessions;
mod state_store;
mod task;
mod terms;
mod unpack;

pub(crate) use dead_letters::DeadLetterWriter;
pub(crate) use groups::ShareGroups;
pub(crate) use leader::{AcknowledgeOutcome, AcquiredRecords, ShareFetch, ShareLeader};
pub(crate) use persister::{Persister, PersisterParts};
pub(crate) use sessions::{FINAL_EPOCH, Member, OpenedSession, SessionRequest};
