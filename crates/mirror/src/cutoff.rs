//! Describes the records that a stopped copy lacks. **These names are a stored format.**
//!
//! Each partition is copied on its own, so a failover cuts the partitions at different moments. Several
//! partitions nevertheless show one moment of the source if each of them was seen to be complete after
//! all of them had last changed.

use serde::{Deserialize, Serialize};

/// Allows for the brokers' clocks to differ, and for a response to be older than its arrival.
const TIME_MARGIN_MS: i64 = 1000;

/// The leader's last knowledge of a stopped partition's source. Times are on the leader's wall clock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Cutoff {
    /// False for a promotion, which has checked the copy.
    pub is_failover: bool,
    /// The source's last known high watermark.
    pub source_end: Option<i64>,
    /// Why the partition had failed before the stop.
    pub failure: Option<String>,
    /// When the last records were copied, or a later time.
    pub changed_ms: Option<i64>,
    /// When the source last confirmed that the copy had all its records. `None` if that is not known,
    /// or if the stop has aborted a transaction.
    pub complete_ms: Option<i64>,
}

impl Cutoff {
    /// Describes what a failover is known to have lost of a log whose copy ends at `mirrored_end`.
    #[must_use]
    pub fn loss(&self, mirrored_end: i64) -> Option<String> {
        if !self.is_failover {
            return None;
        }
        let missing = match self.source_end {
            Some(end) if end > mirrored_end => Some(format!(
                "The failover lost at least {} offsets ({mirrored_end} to {}) that the source had.",
                end - mirrored_end,
                end - 1
            )),
            Some(_) => None,
            None => Some(format!(
                "The leader had not reached the source before the failover, so it is not known how \
                 many records follow offset {mirrored_end} there."
            )),
        };
        let failure = self.failure.as_ref().map(|reason| format!("The copy had failed: {reason}"));
        let sentences: Vec<_> = missing.into_iter().chain(failure).collect();
        (!sentences.is_empty()).then(|| sentences.join(" "))
    }

    /// Returns true if the partitions are known to show the source as it was at one moment.
    pub fn are_consistent<'a>(cutoffs: impl IntoIterator<Item = &'a Self>) -> bool {
        let mut last_change_ms = i64::MIN;
        let mut all_complete_ms = i64::MAX;
        for cutoff in cutoffs {
            let Some((changed_ms, complete_ms)) = cutoff.changed_ms.zip(cutoff.complete_ms) else {
                return false;
            };
            last_change_ms = last_change_ms.max(changed_ms);
            all_complete_ms = all_complete_ms.min(complete_ms);
        }
        last_change_ms.saturating_add(TIME_MARGIN_MS) <= all_complete_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_are_consistent_only_if_all_were_complete_after_the_last_change() {
        let cutoff = |changed_ms, complete_ms| Cutoff {
            changed_ms: Some(changed_ms),
            complete_ms,
            ..Cutoff::default()
        };
        let quiet = cutoff(0, Some(5000));
        assert!(Cutoff::are_consistent([&quiet, &cutoff(4000, Some(9000))]));
        assert!(!Cutoff::are_consistent([&quiet, &cutoff(6000, Some(9000))]));
        assert!(!Cutoff::are_consistent([&quiet, &cutoff(4500, Some(5000))]));
        assert!(!Cutoff::are_consistent([&quiet, &cutoff(0, None)]));
    }
}
