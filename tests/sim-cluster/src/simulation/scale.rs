//! The phases in which a healthy cluster has quiet partitions, restarts, removes many segments at
//! once, and is turned off for a week.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_replicas::{ReplicaRole, ReplicaStatus};
use ottla_wire::TopicIdPartition;

use super::Simulation;
use crate::cluster::{Crash, Machine};
use crate::invariants::require;
use crate::scenario::{
    AdminOperation, CrashPoint, LongOutage, QUIET_TOPIC, SEGMENTED_TOPIC, ScalePlan, SegmentRemoval,
};
use crate::workloads::{Attempt, LedPartitions};
use crate::{Violation, coverage, trace};

const WEEK: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// How long the other nodes run without an absent broker, before and after the outage.
const ABSENCE: Duration = Duration::from_secs(4);

const RESTART_DOWNTIME: Duration = Duration::from_secs(1);

/// Twice `log.retention.check.interval.ms`.
const RETENTION_CHECKS: Duration = Duration::from_secs(2);

/// The branches that a healthy cluster never reaches.
const DISTURBANCES: [&str; 2] = ["lagging follower", "broker fenced"];

impl Simulation {
    /// Requires that writes to quiet partitions wake followers and consumers, and that neither they
    /// nor the removal of many segments disturb the cluster. A restart must not forget producers.
    pub(super) fn exercise_scale(&mut self, plan: ScalePlan) -> Result<(), Violation> {
        self.set_calm(true);
        self.settle_leaders()?;
        self.retry_after_restart(plan.outage)?;
        self.without_disturbance(Self::wake_quiet_partitions)?;
        self.add_segments(plan.segments)?;
        self.set_calm(false);
        self.without_disturbance(|simulation| simulation.remove_segments(plan.removal))
    }

    /// Turns all nodes off for a week. The usual checks then require that nothing is lost.
    pub(super) fn take_long_outage(&mut self, outage: LongOutage) -> Result<(), Violation> {
        trace::event(format_args!("the cluster is turned off for a week: {outage:?}"));
        if let LongOutage::AbsentBroker(node) = outage {
            self.cluster.machine(node).stop(WEEK);
            self.run_until(trace::now() + ABSENCE)?;
        }
        self.turn_off(outage)?;
        trace::advance(WEEK);
        if let LongOutage::AbsentBroker(node) = outage {
            self.cluster.machine(node).delay_start(ABSENCE);
            self.clients
                .run(|workloads| async move { workloads.write_to_first_partitions().await });
        }
        coverage::hit("week-long outage");
        self.wait_until_settled("cluster recovers after a week")
    }

    /// Stops or kills all nodes. They return after a week, unless their start is scheduled again.
    fn turn_off(&mut self, outage: LongOutage) -> Result<(), Violation> {
        for machine in &mut self.cluster.machines {
            match outage {
                LongOutage::Kill => machine.crash(Crash::Kill, CrashPoint::Now, WEEK),
                LongOutage::Stop | LongOutage::AbsentBroker(_) => machine.stop(WEEK),
            }
        }
        self.wait_for("nodes stop", |simulation| {
            let are_down = simulation.cluster.machines.iter().all(Machine::is_down);
            if are_down { Ok(()) } else { Err("a node is still stopping".to_owned()) }
        })
    }

    /// Requires that a leader recognizes every batch that a producer had in flight before all nodes
    /// restarted.
    fn retry_after_restart(&mut self, outage: LongOutage) -> Result<(), Violation> {
        self.send_in_flight_batches(Attempt::First)?;
        trace::event("all nodes restart");
        self.turn_off(outage)?;
        for machine in &mut self.cluster.machines {
            machine.delay_start(RESTART_DOWNTIME);
        }
        self.wait_until_settled("cluster recovers after a restart")?;
        self.settle_leaders()?;
        self.send_in_flight_batches(Attempt::Retry)?;
        coverage::hit("batches retried after a restart");
        Ok(())
    }

    fn send_in_flight_batches(&mut self, attempt: Attempt) -> Result<(), Violation> {
        for led in self.leaders_of(QUIET_TOPIC) {
            self.clients.check(|workloads| async move {
                workloads.send_in_flight_batches(led, attempt).await
            });
        }
        self.wait_until_settled("quiet partitions accept writes")
    }

    /// Limits all delays, so that a slow response can only mean a missed wake-up.
    fn set_calm(&self, is_calm: bool) {
        self.cluster.network.set_calm(is_calm);
        self.cluster.delays.set_calm(is_calm);
    }

    /// Ends the aftereffects of the faults: an idle follower may not have noticed that its
    /// connection is dead, and the controller may still move leaders back.
    fn settle_leaders(&mut self) -> Result<(), Violation> {
        self.clients.run(|workloads| async move { workloads.write_to_all().await });
        self.wait_until_settled("cluster recovers")?;
        self.clients.run(|workloads| async move { workloads.elect_preferred_leaders().await });
        self.set_retention_ms("-1")
    }

    fn without_disturbance(
        &mut self,
        phase: impl FnOnce(&mut Self) -> Result<(), Violation>,
    ) -> Result<(), Violation> {
        let counts = DISTURBANCES.map(coverage::count);
        phase(self)?;
        for (branch, count) in DISTURBANCES.into_iter().zip(counts) {
            require!(
                coverage::count(branch) == count,
                "healthy cluster keeps its ISRs",
                "{branch}"
            );
        }
        Ok(())
    }

    fn wake_quiet_partitions(&mut self) -> Result<(), Violation> {
        trace::event("writing to quiet partitions");
        for led in self.leaders_of(QUIET_TOPIC) {
            self.clients
                .check(|workloads| async move { workloads.wake_quiet_partitions(led).await });
        }
        self.wait_until_settled("quiet partitions accept writes")
    }

    fn add_segments(&mut self, count: usize) -> Result<(), Violation> {
        for led in self.leaders_of(SEGMENTED_TOPIC) {
            self.clients.check(|workloads| async move { workloads.add_segments(led, count).await });
        }
        self.wait_until_settled("segments roll")
    }

    fn remove_segments(&mut self, removal: SegmentRemoval) -> Result<(), Violation> {
        trace::event(format_args!("removing many segments: {removal:?}"));
        let topic = self.segmented_topic();
        self.clients.execute(match removal {
            SegmentRemoval::LowerRetention => return self.expire_segments(),
            SegmentRemoval::DeleteRecords => {
                AdminOperation::DeleteRecords { topic, partition: 0, percent: 99 }
            }
            SegmentRemoval::RecreateTopic => AdminOperation::RecreateTopic { topic },
        });
        self.wait_until_settled("cluster recovers")?;
        // The files are deleted in the background.
        self.run_until(trace::now() + RETENTION_CHECKS)?;
        self.wait_until_settled("cluster recovers")
    }

    /// Requires that every replica keeps exactly the last record, which has not expired.
    fn expire_segments(&mut self) -> Result<(), Violation> {
        self.set_retention_ms("1")?;
        self.run_until(trace::now() + RETENTION_CHECKS)?;
        self.wait_for("retention deletes exactly the expired segments", |simulation| {
            for (node, _, ReplicaStatus { offsets, .. }) in simulation.replicas_of(SEGMENTED_TOPIC)
            {
                if offsets.log_start + 1 != offsets.log_end {
                    return Err(format!("node {node} has {offsets:?}"));
                }
            }
            Ok(())
        })?;
        coverage::hit("many segments expired");
        self.set_retention_ms("-1")
    }

    fn set_retention_ms(&mut self, value: &'static str) -> Result<(), Violation> {
        let topic = self.segmented_topic();
        self.clients.execute(AdminOperation::SetRetentionMs { topic, value });
        self.wait_until_settled("operations complete")
    }

    fn segmented_topic(&self) -> usize {
        let index = self.scenario.topics.iter().position(|topic| topic.name == SEGMENTED_TOPIC);
        index.expect("a scenario with a scale plan has the topic")
    }

    /// Groups a topic's partitions by leader.
    fn leaders_of(&self, topic: &'static str) -> Vec<LedPartitions> {
        let mut leaders = BTreeMap::new();
        for (broker, key, status) in self.replicas_of(topic) {
            if status.role == ReplicaRole::Leader {
                let empty =
                    LedPartitions { broker, topic, topic_id: key.topic_id, ends: Vec::new() };
                let led = leaders.entry(broker).or_insert(empty);
                led.ends.push((key.partition, status.offsets.log_end));
            }
        }
        leaders.into_values().collect()
    }

    fn replicas_of(&self, topic: &str) -> Vec<(i32, TopicIdPartition, ReplicaStatus)> {
        let mut replicas = Vec::new();
        for node in self.cluster.running() {
            let hosted =
                node.online_replicas().filter(|(_, replica, _)| **replica.topic() == *topic);
            replicas.extend(hosted.map(|(key, _, status)| (node.id, key, status)));
        }
        replicas
    }

    fn wait_until_settled(&mut self, property: &'static str) -> Result<(), Violation> {
        self.wait_for(property, Self::clients_idle)?;
        self.wait_for(property, Self::recovered)
    }
}
