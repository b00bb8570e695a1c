//! Incremental cooperative rebalancing (KIP-415), which assigns connectors and tasks to workers.
//! This module performs no I/O and takes the time as an input.
//!
//! Each member reports the units (connectors and tasks) that it is running, and keeps them where
//! possible. New units go to the least loaded member. When a worker leaves, its units stay
//! unassigned in case the worker is only restarting. They are reassigned when the group has its
//! former size again, or else after the rebalance delay.
//!
//! Moving a unit, for example to a new worker, takes two rounds. The first round revokes the unit,
//! and its owner stops it and rejoins. Only the second round assigns it, so a move never leaves two
//! members running the same unit.

use std::collections::{BTreeMap, BTreeSet};

use crate::store::{Assignment, Unit};

/// The assignment changes for one member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AssignmentDelta {
    pub assigned: Assignment,
    pub revoked: Assignment,
}

/// The state that the leader keeps between rebalances.
#[derive(Clone, Debug, Default)]
pub struct Assignor {
    /// All units that were assigned as of the last round.
    previously_assigned: Assignment,
    /// When departed workers' units are reassigned.
    lost_until_ms: Option<u64>,
    /// The number of members in the last round that awaited no worker.
    full_size: usize,
}

/// Outcome of a round.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Round {
    pub deltas: BTreeMap<String, AssignmentDelta>,
    /// The delay after which all members must rejoin; 0 if no rebalance is scheduled.
    pub delay_ms: u64,
}

impl Assignor {
    /// Distributes the units in `desired` among the members, given the units that they currently
    /// own.
    pub fn assign(
        &mut self,
        desired: &Assignment,
        owned: &BTreeMap<String, Assignment>,
        now_ms: u64,
        delay_ms: u64,
    ) -> Round {
        let mut deltas: BTreeMap<String, AssignmentDelta> =
            owned.keys().map(|member| (member.clone(), AssignmentDelta::default())).collect();
        let mut kept: BTreeMap<String, Assignment> = BTreeMap::new();
        let mut taken = Assignment::new();
        for (member, units) in owned {
            for unit in units {
                // Two members can claim a unit if it was reassigned while one of them was
                // unreachable.
                if desired.contains(unit) && taken.insert(unit.clone()) {
                    kept.entry(member.clone()).or_default().insert(unit.clone());
                } else if let Some(delta) = deltas.get_mut(member) {
                    delta.revoked.insert(unit.clone());
                }
            }
            kept.entry(member.clone()).or_default();
        }
        let revoked: Assignment =
            deltas.values().flat_map(|delta| delta.revoked.iter().cloned()).collect();
        // A revoked unit cannot be assigned until the next round.
        let free = desired.iter().filter(|unit| !taken.contains(*unit) && !revoked.contains(*unit));
        let (lost, new): (Vec<&Unit>, Vec<&Unit>) =
            free.partition(|unit| self.previously_assigned.contains(*unit));
        let awaits_worker = !lost.is_empty() && owned.len() < self.full_size;
        let remaining_ms = self.remaining_delay_ms(awaits_worker, now_ms, delay_ms);
        let due = if remaining_ms == 0 { lost } else { Vec::new() };
        for unit in new.into_iter().chain(due) {
            let Some(member) = least_loaded(&kept, unit) else { break };
            kept.entry(member.clone()).or_default().insert(unit.clone());
            deltas.entry(member).or_default().assigned.insert(unit.clone());
        }
        if remaining_ms == 0 {
            self.full_size = owned.len();
            for (member, unit) in surplus(&kept, &deltas) {
                if let Some(units) = kept.get_mut(&member) {
                    units.remove(&unit);
                }
                deltas.entry(member).or_default().revoked.insert(unit);
            }
        }
        // Work awaiting its worker's return counts as assigned. Revoked work does not, so that it
        // is assigned in the next round.
        let delayed: Assignment = self
            .previously_assigned
            .iter()
            .filter(|unit| remaining_ms > 0 && desired.contains(*unit))
            .cloned()
            .collect();
        self.previously_assigned = kept.into_values().flatten().chain(delayed).collect();
        Round { deltas, delay_ms: remaining_ms }
    }

    /// Returns the time remaining until departed workers' units are reassigned.
    fn remaining_delay_ms(&mut self, awaits_worker: bool, now_ms: u64, delay_ms: u64) -> u64 {
        if !awaits_worker {
            self.lost_until_ms = None;
            return 0;
        }
        let until = *self.lost_until_ms.get_or_insert(now_ms + delay_ms);
        let rest = until.saturating_sub(now_ms);
        if rest == 0 {
            self.lost_until_ms = None;
        }
        rest
    }
}

/// Counts the units of the same kind as `like`. Connectors are cheap, so they are balanced
/// separately from tasks.
fn load(units: &Assignment, like: &Unit) -> usize {
    units.iter().filter(|unit| unit.task.is_some() == like.task.is_some()).count()
}

fn least_loaded(kept: &BTreeMap<String, Assignment>, unit: &Unit) -> Option<String> {
    let min = kept.iter().min_by_key(|(_, units)| load(units, unit));
    min.map(|(member, _)| member.clone())
}

/// Returns the units that members hold in excess of their fair share.
fn surplus(
    kept: &BTreeMap<String, Assignment>,
    deltas: &BTreeMap<String, AssignmentDelta>,
) -> Vec<(String, Unit)> {
    let mut moved = Vec::new();
    for is_task in [false, true] {
        let filter_kind = |units: &Assignment| -> BTreeSet<Unit> {
            units.iter().filter(|unit| unit.task.is_some() == is_task).cloned().collect()
        };
        let loads: BTreeMap<&String, BTreeSet<Unit>> =
            kept.iter().map(|(member, units)| (member, filter_kind(units))).collect();
        let total: usize = loads.values().map(BTreeSet::len).sum();
        let floor = total / loads.len().max(1);
        let mut above = total % loads.len().max(1);
        for (member, units) in loads {
            // Up to `above` members may keep one extra unit.
            let allowed = if units.len() > floor && above > 0 { floor + 1 } else { floor };
            above -= usize::from(allowed > floor);
            let fresh = deltas.get(member).map(|delta| &delta.assigned);
            let old =
                units.iter().rev().filter(|unit| !fresh.is_some_and(|fresh| fresh.contains(*unit)));
            let count = units.len().saturating_sub(allowed);
            moved.extend(old.take(count).map(|unit| (member.clone(), unit.clone())));
        }
    }
    moved
}

#[cfg(test)]
mod tests {
    use super::*;

    const DELAY: u64 = 300_000;

    fn unit(connector: usize, task: Option<usize>) -> Unit {
        Unit { connector: format!("c{connector}"), task }
    }

    /// A group whose members follow their assignments.
    #[derive(Default)]
    struct Group {
        leader: Assignor,
        owned: BTreeMap<String, Assignment>,
        desired: Assignment,
        now_ms: u64,
    }

    impl Group {
        /// Runs rounds until no member must rejoin immediately. Returns the remaining delay.
        fn settle(&mut self) -> u64 {
            for _ in 0..10 {
                let round = self.leader.assign(&self.desired, &self.owned, self.now_ms, DELAY);
                let mut joins_again = false;
                for (member, delta) in round.deltas {
                    let owned = self.owned.get_mut(&member).expect("a member");
                    joins_again |= !delta.revoked.is_empty();
                    owned.retain(|unit| !delta.revoked.contains(unit));
                    owned.extend(delta.assigned);
                }
                self.check_owners();
                if !joins_again {
                    return round.delay_ms;
                }
            }
            panic!("the group never settles: {:?}", self.owned);
        }

        fn check_owners(&self) {
            let all: Vec<&Unit> = self.owned.values().flatten().collect();
            let different: BTreeSet<&&Unit> = all.iter().collect();
            assert_eq!(all.len(), different.len(), "a unit has two owners: {:?}", self.owned);
        }

        fn check_complete(&self) {
            let all: Assignment = self.owned.values().flatten().cloned().collect();
            assert_eq!(all, self.desired);
            for is_task in [false, true] {
                let loads: Vec<usize> = self
                    .owned
                    .values()
                    .map(|units| load(units, &unit(0, is_task.then_some(0))))
                    .collect();
                let min = loads.iter().min();
                let max = loads.iter().max();
                assert!(max.zip(min).is_none_or(|(max, min)| max - min <= 1), "{loads:?}");
            }
        }
    }

    #[test]
    fn work_of_a_lost_worker_is_reassigned_after_a_delay() {
        let mut group = Group {
            desired: (0..4).map(|task| unit(0, Some(task))).collect(),
            owned: ["a", "b"].map(|member| (member.to_owned(), Assignment::new())).into(),
            ..Group::default()
        };
        assert_eq!(group.settle(), 0);
        group.check_complete();
        let before = group.owned["a"].clone();
        group.owned.remove("b");
        assert_eq!(group.settle(), DELAY);
        assert_eq!(group.owned["a"], before);
        group.now_ms += DELAY - 1;
        assert_eq!(group.settle(), 1);
        group.now_ms += 1;
        assert_eq!(group.settle(), 0);
        group.check_complete();
    }

    #[test]
    fn a_restarted_worker_gets_its_work_back_without_the_delay() {
        let mut group = Group {
            desired: (0..4).map(|task| unit(0, Some(task))).collect(),
            owned: ["a", "b"].map(|member| (member.to_owned(), Assignment::new())).into(),
            ..Group::default()
        };
        group.settle();
        let before = group.owned.remove("b").expect("a member");
        assert_eq!(group.settle(), DELAY);
        group.owned.insert("c".to_owned(), Assignment::new());
        assert_eq!(group.settle(), 0);
        assert_eq!(group.owned["c"], before);
    }

    #[test]
    fn any_sequence_of_changes_ends_complete_and_balanced() {
        for seed in 0..200u64 {
            let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
            let mut draw = |below: u64| {
                state ^= state << 13;
                state ^= state >> 7;
                state ^= state << 17;
                (state % below) as usize
            };
            let mut group = Group::default();
            group.owned.insert("m0".to_owned(), Assignment::new());
            for step in 0..30 {
                match draw(5) {
                    0 => {
                        group.owned.insert(format!("m{}", step + 1), Assignment::new());
                    }
                    1 if group.owned.len() > 1 => {
                        let member =
                            group.owned.keys().nth(draw(group.owned.len() as u64)).cloned();
                        group.owned.remove(&member.expect("a member"));
                    }
                    2 => {
                        let connector = draw(5);
                        group.desired.retain(|unit| unit.connector != format!("c{connector}"));
                    }
                    // The leader leaves, and its successor starts with no state.
                    3 if draw(4) == 0 => group.leader = Assignor::default(),
                    _ => {
                        let connector = draw(5);
                        group.desired.insert(unit(connector, None));
                        group.desired.extend((0..draw(6)).map(|task| unit(connector, Some(task))));
                    }
                }
                group.now_ms += draw(DELAY) as u64;
                group.settle();
            }
            group.now_ms += DELAY;
            group.settle();
            group.settle();
            group.check_complete();
        }
    }
}
