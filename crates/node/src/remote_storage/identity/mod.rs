//! The identity of the bucket, which a node checks before it uses the bucket (ADR 10).
//!
//! A wrong prefix, a directory that is not mounted and an emptied bucket all look like a new bucket. So the bucket holds a
//! random id in `identity.json`, and the metadata log holds the same id as a cluster-wide setting. The active controller
//! creates both in three steps, each of which can be repeated after a crash:
//!
//! 1. It records `creating:ID`. Only in this state is a bucket without an identity expected.
//! 2. It writes the object, unless one exists. Of two clusters that start on one bucket, only one succeeds.
//! 3. It records `ID`. From then on, every node rejects a bucket that does not have this id.
//!
//! A cluster may have used its bucket before it had an identity, and its active controller may be one that creates none.
//! Without a recorded id, the contents of the bucket show whose it is.
//!
//! # Layout
//! - `object`: the identity in the bucket; `recorded`: the identity in the metadata log
//! - `ownership`: one check of both; `contents`: the owner of a bucket by its other objects; `history`: by an image
//! - `running`: the task that repeats the check, and creates the identity
//! - `guarded`: a store that serves requests only while the check passes
mod contents;
mod guarded;
mod history;
mod object;
mod ownership;
mod recorded;
mod running;

pub(super) use guarded::{Guard, Guarded};
pub(super) use object::{IDENTITY, Identity};
pub(super) use recorded::Recorded;
pub(super) use running::IdentityCheck;
