//! Limits on response amplification. A small request can list the same resource many times and get
//! a large result for each. The broker closes the connection when a request exceeds these limits.
//!
//! Distinct existing resources are not limited here, because their cost is bounded by the size of
//! the cluster's state.

use std::collections::HashSet;
use std::hash::Hash;

/// Maximum number of duplicate names in one request. Kafka's clients never send duplicates.
const DUPLICATES_MAX: usize = 16;

/// Maximum response bytes spent on duplicate names and nonexistent resources.
const RESPONSE_BUDGET_BYTES: usize = 64 << 20;

/// Rejects a request that has too many duplicate names.
///
/// # Errors
/// Returns the reason for closing the connection.
pub(crate) fn check_duplicates<Name: Hash + Eq>(
    names: impl IntoIterator<Item = Name>,
) -> Result<(), String> {
    let mut seen = HashSet::new();
    let duplicates =
        names.into_iter().filter_map(|name| (!seen.insert(name)).then_some(())).count();
    if duplicates > DUPLICATES_MAX {
        Err(format!("a request with {duplicates} duplicate entries"))
    } else {
        Ok(())
    }
}

/// The remaining response bytes available for duplicate names and nonexistent resources.
#[derive(Debug)]
pub(super) struct ResponseBudget {
    left: usize,
}

impl ResponseBudget {
    pub(super) fn new() -> Self {
        Self { left: RESPONSE_BUDGET_BYTES }
    }

    /// # Errors
    /// Returns the reason for closing the connection.
    pub(super) fn take(&mut self, bytes: usize) -> Result<(), String> {
        self.left = self.left.checked_sub(bytes).ok_or_else(|| {
            format!("a small request whose response would exceed {RESPONSE_BUDGET_BYTES} bytes")
        })?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_names_and_their_responses_are_bounded() {
        let different: Vec<usize> = (0..100_000).collect();
        assert_eq!(check_duplicates(&different), Ok(()));
        assert_eq!(check_duplicates(vec!["a"; DUPLICATES_MAX + 1]), Ok(()));
        assert!(check_duplicates(vec!["a"; DUPLICATES_MAX + 2]).is_err());
        let mut budget = ResponseBudget::new();
        assert_eq!(budget.take(RESPONSE_BUDGET_BYTES), Ok(()));
        assert!(budget.take(1).is_err());
    }
}
