//! Share groups (KIP-932): the part of them that leads partitions.
//!
//! # Layout
//! - `groups`: the groups of this broker: sessions, and leaders of share partitions
//! - `sessions`: the partitions that each member fetches
//! - `leader`: one share partition: its records in flight; `acquire`: those of the log for a member;
//!   `keys`: their keys, for groups that are ordered by them; `keeper`: the task that keeps its state; `loading`: its
//!   beginning from the stored state; `state_store`: its requests to the share coordinator
//! - `terms`: the time since which this broker leads each partition
//! - `dead_letters`: records that are given up, for another topic
//! - `unpack`: records out of the log's batches; `retries`: pauses between attempts
//! - [`persister`]: the way to the share coordinators, which keep the state of share partitions
mod acquire;
mod dead_letters;
mod groups;
mod keeper;
mod keys;
mod leader;
mod loading;
mod persister;
mod retries;
mod sessions;
mod state_store;
mod terms;
mod unpack;

pub(crate) use dead_letters::DeadLetterWriter;
pub(crate) use groups::ShareGroups;
pub(crate) use leader::{Acknowledged, AcquiredRecords, ShareFetch, ShareLeader};
pub(crate) use persister::{Persister, PersisterParts};
pub(crate) use sessions::{FINAL_EPOCH, Member, OpenedSession, PartitionId, SessionRequest};
