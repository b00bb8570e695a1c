//! The bucket's identity, which a node verifies before using the bucket (ADR 10).
//!
//! A wrong prefix, an unmounted directory and an emptied bucket all look like a new bucket. To tell
//! them apart, the bucket holds a random ID in `identity.json`, and the metadata log holds the same
//! ID as a cluster-wide setting. The active controller creates both in three steps, each of which
//! is safe to repeat after a crash:
//!
//! 1. It records `creating:ID`. Only in this state is a bucket without an identity expected.
//! 2. It writes the object if it is absent. If two clusters start on the same bucket, only one
//!    write succeeds.
//! 3. It records `ID`. From then on, every node rejects a bucket that does not have this ID.
//!
//! A cluster may have used its bucket before the bucket had an identity, and some controllers never
//! create an identity. Without a recorded ID, ownership is inferred from the bucket's contents.
mod contents;
mod guarded;
mod history;
mod object;
mod ownership;
mod recorded;
mod running;

pub(super) use guarded::{GuardedStore, IdentityGuard};
pub(super) use object::{IDENTITY, Identity};
pub(super) use recorded::RecordedIdentity;
pub(super) use running::IdentityCheck;
