//! Cases for cluster administration and ACLs.

pub mod acls;
mod changes;
mod timeouts;

use crate::differ::case::Case;

/// Returns all cluster cases, in execution order.
pub fn cases() -> Vec<Case> {
    [changes::cases(), timeouts::cases(), acls::cases("")].into_iter().flatten().collect()
}
