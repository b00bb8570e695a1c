//! Log offsets, write rates and time lag for the partitions that groups consume.
//!
//! Each leader is queried separately, so an unresponsive leader affects only its own partitions.

use std::collections::{BTreeSet, HashMap};

use futures_util::future::join;
use ottla_client::admin::{IsolationLevel, OffsetSpec, ResolvedOffset};
use ottla_client::cluster::Topics;
use ottla_client::{Admin, TopicPartition};

use super::group::{Group, GroupKind, Position};
use crate::timeouts::{list_offsets, with_timeout};
use crate::{topics, traffic};

/// Bounds of the search for a record's age: one second to thirty years.
const AGE_MS_MIN: f64 = 1e3;
const AGE_MS_MAX: f64 = 1e12;
/// Number of bisection steps, which gives an error of 2%.
const SEARCH_STEPS: usize = 10;

/// Adds the partitions without a committed offset to the groups' positions, and fills in the log
/// offsets and write rates.
pub(super) async fn add_log_offsets(admin: &Admin, groups: &mut [Group]) {
    let positions = groups.iter().flat_map(|group| &group.positions);
    let names: BTreeSet<&str> = positions.map(|position| &*position.partition.topic).collect();
    let names: Vec<&str> = names.into_iter().collect();
    if names.is_empty() {
        return;
    }
    let named = Topics::Named { names: &names, create: false };
    let Ok(image) = with_timeout("Metadata", admin.cluster().refresh(named)).await else { return };
    for group in groups.iter_mut().filter(|group| group.kind != GroupKind::Share) {
        let mut names: Vec<&str> =
            group.positions.iter().map(|position| &*position.partition.topic).collect();
        names.dedup();
        let partitions = names.into_iter().flat_map(|name| image.partitions_of(name)).collect();
        group.add_partitions(partitions);
        // The rate of a group that never commits is unknown, because it may be reading anyway.
        if group.read_rate().is_some() {
            for position in &mut group.positions {
                position.read_rate.get_or_insert(0.0);
            }
        }
    }
    let positions = groups.iter().flat_map(|group| &group.positions);
    let partitions: BTreeSet<_> = positions.map(|position| position.partition.clone()).collect();
    let partitions: Vec<_> = partitions.into_iter().collect();
    let (logs, rates) =
        join(topics::offsets_with_timeout(admin, &partitions), traffic::rates(admin, &partitions))
            .await;
    for position in groups.iter_mut().flat_map(|group| &mut group.positions) {
        position.log = logs.get(&position.partition).cloned();
        position.write_rate = rates.get(&position.partition).map(|rates| rates.records_in);
    }
}

/// Returns the first record at or after the given timestamp in each partition. The offset is -1 if
/// there is no such record.
pub(crate) async fn offsets_at(
    admin: &Admin,
    times_ms: Vec<(TopicPartition, i64)>,
) -> HashMap<TopicPartition, ResolvedOffset> {
    // Negative timestamps have special meanings in ListOffsets.
    let query = |(partition, time_ms): (TopicPartition, i64)| {
        (partition, OffsetSpec::Timestamp(time_ms.max(0)))
    };
    list_offsets(admin, times_ms.into_iter().map(query).collect(), IsolationLevel::ReadUncommitted)
        .await
}

/// Returns the time lag of each of a group's positions: the age in milliseconds of the first unread
/// record. It is a lower bound if [`Position::first_unread`] is uncertain.
///
/// The age is found by a binary search over timestamps, for all partitions at once. This transfers
/// no records, needs no Read permission, and works with any broker.
pub async fn time_lags(admin: &Admin, positions: &[Position]) -> HashMap<TopicPartition, i64> {
    let now_ms = admin.cluster().now_ms();
    let mut searches: HashMap<_, _> =
        positions.iter().filter_map(AgeSearch::for_position).collect();
    let mut ages = HashMap::new();
    for _ in 0..SEARCH_STEPS {
        let times = searches
            .iter()
            .map(|(key, search)| (key.clone(), now_ms - search.guess_ms() as i64))
            .collect();
        let found = offsets_at(admin, times).await;
        searches.retain(|partition, search| {
            let Some(found) = found.get(partition) else { return false };
            if found.offset == search.offset {
                ages.insert(partition.clone(), now_ms.saturating_sub(found.timestamp).max(0));
                return false;
            }
            search.narrow(found.offset);
            true
        });
    }
    ages.extend(
        searches.into_iter().map(|(partition, search)| (partition, search.guess_ms() as i64)),
    );
    ages
}

/// Lower and upper bounds on the age of the record at an offset.
struct AgeSearch {
    offset: i64,
    min_ms: f64,
    max_ms: f64,
}

impl AgeSearch {
    fn for_position(position: &Position) -> Option<(TopicPartition, Self)> {
        let offset = *position.first_unread()?.end();
        let search = Self { offset, min_ms: AGE_MS_MIN, max_ms: AGE_MS_MAX };
        (position.lag()? > 0).then(|| (position.partition.clone(), search))
    }

    fn guess_ms(&self) -> f64 {
        (self.min_ms * self.max_ms).sqrt()
    }

    /// Narrows the bounds, given the offset of the first record that is no older than the guess.
    fn narrow(&mut self, found: i64) {
        if (0..self.offset).contains(&found) {
            self.max_ms = self.guess_ms();
        } else {
            self.min_ms = self.guess_ms();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_comes_close_to_the_age_of_a_record() {
        // A record every millisecond, the last one just now.
        const END: i64 = 1_000_000_000_000;
        for age_ms in [5_000, 400_000, 90_000_000] {
            let mut search =
                AgeSearch { offset: END - age_ms, min_ms: AGE_MS_MIN, max_ms: AGE_MS_MAX };
            for _ in 0..SEARCH_STEPS {
                search.narrow(END - search.guess_ms() as i64);
            }
            assert!(
                (search.guess_ms() / age_ms as f64 - 1.0).abs() < 0.02,
                "{}",
                search.guess_ms()
            );
        }
    }
}
