//! The state machine for draining a broker, driven by polling the cluster. Performs no I/O.
//!
//! A drain runs in rounds. Each round plans reassignments for all of the broker's replicas, waits
//! for them to finish, and checks again, because topics may have been created in the meantime.
//! Brokers learn that a reassignment has finished later than the controller does, so the first
//! polls after a round are treated as inconclusive.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::TopicPartition;

use super::{Partition, Placement, Plan, Progress, ReassignmentError};

/// Number of idle polls before an empty broker is considered drained, and before another round is
/// planned for its remaining replicas.
const POLLS_UNTIL_DONE: u32 = 2;
const POLLS_UNTIL_PLANNED: u32 = 6;

/// A broker drain.
#[derive(Debug)]
pub struct Drain {
    broker: i32,
    /// Last known size in bytes of every partition seen on the broker.
    sizes: BTreeMap<TopicPartition, i64>,
    /// Partitions still on the broker whose reassignment away from it was started or observed.
    started: BTreeSet<TopicPartition>,
    /// Consecutive polls in which no replica was leaving the broker. `None` before the first poll.
    idle_polls: Option<u32>,
}

/// The action to take after a poll.
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    /// Start this plan and poll again. A resumed drain has an empty plan, because its reassignments
    /// are already in progress.
    Start(Plan),
    /// Poll again.
    Wait,
    /// The broker holds no replicas.
    Done,
}

impl Drain {
    #[must_use]
    pub fn new(broker: i32) -> Self {
        Self { broker, sizes: BTreeMap::new(), started: BTreeSet::new(), idle_polls: None }
    }

    /// Processes the result of one poll. The first call returns [`Step::Start`].
    ///
    /// # Errors
    /// Fails if no plan is possible, a reassignment was canceled, or all remaining partitions are
    /// leaderless.
    pub fn next_step(&mut self, placement: &Placement) -> Result<Step, ReassignmentError> {
        let hosted: BTreeMap<_, _> = placement.on_broker(self.broker).collect();
        self.started.retain(|key| hosted.contains_key(key));
        let mut is_leaving = false;
        for (key, partition) in &hosted {
            let size = self.sizes.entry((*key).clone()).or_default();
            *size = placement.size(key).unwrap_or(*size);
            if partition.removing.contains(&self.broker) {
                self.started.insert((*key).clone());
                is_leaving |= partition.leader.is_some();
            }
        }
        let is_first = self.idle_polls.is_none();
        let idle_polls = if is_leaving { 0 } else { self.idle_polls.unwrap_or_default() + 1 };
        self.idle_polls = Some(idle_polls);
        match idle_polls {
            0 if is_first => Ok(Step::Start(Plan::default())),
            _ if is_first => Plan::drain(placement, self.broker).map(|plan| self.start(plan)),
            POLLS_UNTIL_DONE.. if hosted.is_empty() => Ok(Step::Done),
            POLLS_UNTIL_PLANNED.. => self.next_round(placement),
            _ => Ok(Step::Wait),
        }
    }

    /// Returns every partition seen on the broker since the first poll.
    #[must_use]
    pub fn partitions(&self) -> BTreeSet<TopicPartition> {
        self.sizes.keys().cloned().collect()
    }

    /// Returns the progress across all replicas seen on the broker since the first poll.
    #[must_use]
    pub fn progress(&self, placement: &Placement) -> Progress {
        let partition_progress = |(key, size): (&TopicPartition, &i64)| {
            let holds = |partition: &&Partition| partition.replicas.contains(&self.broker);
            let copied_bytes =
                placement.partitions.get(key).filter(holds).map_or(*size, |hosted| {
                    let copies = hosted.adding.len().max(1) as i64;
                    placement.progress(key, hosted).copied_bytes / copies
                });
            Progress { copied_bytes, total_bytes: *size }
        };
        self.sizes.iter().map(partition_progress).sum()
    }

    fn next_round(&mut self, placement: &Placement) -> Result<Step, ReassignmentError> {
        let plan = Plan::drain(placement, self.broker)?;
        let again: Vec<_> = plan
            .moves
            .iter()
            .map(|item| &item.partition)
            .filter(|key| self.started.contains(key))
            .cloned()
            .collect();
        if !again.is_empty() {
            Err(ReassignmentError::Cancelled(again))
        } else if !plan.is_empty() {
            Ok(self.start(plan))
        } else if plan.awaited.is_empty() {
            Err(ReassignmentError::Leaderless(plan.leaderless))
        } else {
            self.idle_polls = Some(0);
            Ok(Step::Wait)
        }
    }

    fn start(&mut self, plan: Plan) -> Step {
        self.started.extend(plan.moves.iter().map(|item| item.partition.clone()));
        self.idle_polls = Some(0);
        Step::Start(plan)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::moves::fixture::{
        broker, cluster, key, partition, set_replicas, start_reassignment,
    };

    /// Polls until the step is not `Wait`. Returns the partitions to move, or `None` when the drain
    /// is done.
    fn next(
        drain: &mut Drain,
        placement: &Placement,
    ) -> Result<Option<Vec<i32>>, ReassignmentError> {
        for _ in 0..POLLS_UNTIL_PLANNED {
            match drain.next_step(placement)? {
                Step::Start(plan) => {
                    return Ok(Some(
                        plan.moves.iter().map(|item| item.partition.partition).collect(),
                    ));
                }
                Step::Done => return Ok(None),
                Step::Wait => {}
            }
        }
        panic!("the drain is still waiting");
    }

    #[test]
    fn partition_added_during_a_drain_moves_in_the_next_round() {
        let mut placement = cluster(&[""; 2], &[("t", &[&[2]])]);
        let mut drain = Drain::new(2);
        assert_eq!(next(&mut drain, &placement), Ok(Some(vec![0])));
        start_reassignment(&mut placement, &key(0), 2, 1);
        broker(&mut placement, 1).sizes.insert(key(0), 40);
        assert_eq!(
            (drain.next_step(&placement), drain.progress(&placement).percent()),
            (Ok(Step::Wait), 40)
        );

        set_replicas(&mut placement, &key(0), &[1]);
        set_replicas(&mut placement, &key(1), &[2]);
        assert_eq!(next(&mut drain, &placement), Ok(Some(vec![1])));
        assert_eq!(drain.progress(&placement).percent(), 50);
        set_replicas(&mut placement, &key(1), &[1]);
        assert_eq!(next(&mut drain, &placement), Ok(None));
    }

    #[test]
    fn resumed_drain_waits_for_ongoing_moves_and_fails_if_one_is_canceled() {
        let mut placement = cluster(&[""; 2], &[("t", &[&[2]])]);
        let mut drain = Drain::new(2);
        start_reassignment(&mut placement, &key(0), 2, 1);
        assert_eq!(next(&mut drain, &placement), Ok(Some(Vec::new())));
        set_replicas(&mut placement, &key(0), &[2]);
        assert_eq!(next(&mut drain, &placement), Err(ReassignmentError::Cancelled(vec![key(0)])));
    }

    #[test]
    fn partitions_without_a_leader_fail_the_drain_after_the_others_have_moved() {
        let mut placement = cluster(&[""; 2], &[("t", &[&[2], &[2]])]);
        let mut drain = Drain::new(2);
        partition(&mut placement, &key(0)).leader = None;
        assert_eq!(next(&mut drain, &placement), Ok(Some(vec![1])));
        set_replicas(&mut placement, &key(1), &[1]);
        assert_eq!(next(&mut drain, &placement), Err(ReassignmentError::Leaderless(vec![key(0)])));
    }
}
