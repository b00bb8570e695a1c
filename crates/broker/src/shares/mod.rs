//! The partition leader's side of share groups (KIP-932).
//!
//! # Layout
//! - `groups`: the registry of sessions and share partitions
//! - `sessions`: the partitions that each member fetches
//! - `leader`: one share partition and its in-flight records
//! - `acquire`: reads and acquires records for a member
//! - `keys`: reads record keys for groups with key ordering
//! - `task`: a share partition's background task
//! - `loading`: loads a share partition from its persisted state
//! - `state_store`: a share partition's requests to its share coordinator
//! - `terms`: when this broker became the leader of each partition
//! - `dead_letters`: dead-letter queues
//! - `unpack`: decodes records from log batches
//! - `retries`: backoff between attempts
//! - [`persister`]: the client for the share coordinators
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
