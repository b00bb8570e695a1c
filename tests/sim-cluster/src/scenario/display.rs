//! Formats a scenario for failure reports.

use std::fmt::{self, Display, Formatter};

use super::{Action, ClusterSpec, NodeSpec, Scenario, Step};

/// Shows everything except the steps.
impl Display for Scenario {
    fn fmt(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
        let Self { cluster, duration, restores, permits_loss, throttle_rate, .. } = self;
        writeln!(
            formatter,
            "duration={duration:?} restores={restores} permits_loss={permits_loss} \
             throttle_rate={throttle_rate:?}"
        )?;
        let Self { write_pause_max_ms, volume_free_bytes, damages_files, .. } = self;
        writeln!(
            formatter,
            "write_pause_max_ms={write_pause_max_ms} volume_free_bytes={volume_free_bytes:?} \
             damages_files={damages_files} delivery_timeout_max_ms={}",
            self.delivery_timeout_max_ms
        )?;
        writeln!(formatter, "{cluster}")?;
        for node in &cluster.nodes {
            writeln!(formatter, "{node}")?;
        }
        for topic in &self.topics {
            writeln!(
                formatter,
                "{}: partitions={} replicas={} {}",
                topic.name,
                topic.partitions,
                topic.replication_factor,
                join(&topic.configs)
            )?;
        }
        if let Some(plan) = &self.scale {
            writeln!(formatter, "{plan:?}")?;
        }
        if let Some(plan) = &self.self_management {
            writeln!(formatter, "reuses_node_id={} growth={:?}", plan.reuses_node_id, plan.growth)?;
            plan.formation.iter().try_for_each(|step| writeln!(formatter, "formation {step}"))?;
        }
        self.workloads.iter().try_for_each(|workload| writeln!(formatter, "{workload:?}"))
    }
}

impl Display for ClusterSpec {
    fn fmt(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
        writeln!(
            formatter,
            "dynamic_quorum={} durability={} machines={} bucket={} internal_replicas={} \
             internal_min_isr={}",
            self.has_dynamic_quorum,
            self.durability.unwrap_or("default"),
            self.machines,
            self.has_bucket,
            self.internal_replication_factor,
            self.internal_min_insync_replicas
        )?;
        formatter.write_str(&join(&self.settings))
    }
}

impl Display for NodeSpec {
    fn fmt(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "node{}: broker={} controller={} voter={} rack={} directories={}",
            self.id,
            self.is_broker,
            self.is_controller,
            self.is_initial_voter,
            self.rack.unwrap_or("none"),
            self.all_directories().join(",")
        )
    }
}

impl Display for Step {
    fn fmt(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
        write!(formatter, "after {:?}: ", self.at)?;
        match &self.action {
            Action::Admin(operation) => write!(formatter, "{operation:?}"),
            Action::Membership(change) => write!(formatter, "{change:?}"),
            Action::PauseWrites { duration } => write!(formatter, "no writes for {duration:?}"),
            Action::Node { target, fault, duration } => {
                write!(formatter, "{fault:?} on {target:?} for {duration:?}")
            }
            Action::Machine { node, fault, duration } => {
                write!(formatter, "machine of node {node}: {fault:?} for {duration:?}")
            }
            Action::Bucket { fault, duration } => {
                write!(formatter, "{fault:?} on the bucket for {duration:?}")
            }
        }
    }
}

fn join(settings: &[(&str, String)]) -> String {
    settings.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(" ")
}
