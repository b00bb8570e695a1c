//! Subscription and assignment versions, and how a group negotiates a version during a rolling
//! upgrade.
//!
//! A member subscribes with its highest version. A leader that does not support that version
//! responds in its own version, and the member rejoins with it. This is called version probing.
//! Once all members support a newer version, they switch to it.

use super::AssignmentInfo;
use super::codec::corrupted;
use crate::error::{Error, ErrorKind, Result};

/// The version that this crate writes, the same as in Kafka Streams 4.4.
pub const LATEST_VERSION: i32 = 11;

/// Returns the version for the next subscription, given the assignment received for a subscription
/// of version `used`. If the result differs from `used`, the member must rejoin immediately. Fails
/// if the assignment's version is higher than `used`.
pub fn subscription_version(used: i32, assignment: &AssignmentInfo) -> Result<i32> {
    let AssignmentInfo { version, common_version, .. } = *assignment;
    if version > used {
        return Err(Error::new(
            ErrorKind::IllegalState,
            format!(
                "Sent a version {used} subscription but got an assignment with higher version {version}."
            ),
        ));
    }
    let is_agreed = common_version <= used && version == used;
    Ok(if is_agreed { used } else { common_version.min(LATEST_VERSION) })
}

/// Rejects older versions. Only Kafka releases before 3.3 sent them, and those never share a group
/// with this crate.
pub(super) fn check(version: i32) -> Result<()> {
    if version == LATEST_VERSION {
        return Ok(());
    }
    if version < 1 {
        return Err(corrupted());
    }
    let message = format!("version must be {LATEST_VERSION}; was: {version}");
    Err(Error::new(ErrorKind::IllegalArgument, message))
}
