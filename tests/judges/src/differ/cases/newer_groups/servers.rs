//! Server settings and execution order for these cases.

use super::{share_members, share_offsets, streams_members, streams_topologies, types};
use crate::differ::case::{Case, unknown_id};
use crate::differ::cases::share_fetch;
use crate::differ::cases::terms::{CoordinatorType, wait_for_coordinator};
use ottla_wire::messages::FindCoordinatorRequest;

/// One offsets partition for all groups, small groups, and no delays or timeouts while other cases
/// run.
const SETTINGS: &str = "offsets.topic.num.partitions=1\nshare.coordinator.state.topic.num.partitions=1\n\
    group.share.assignment.interval.ms=0\ngroup.share.max.size=3\n\
    group.share.max.session.timeout.ms=600000\ngroup.share.session.timeout.ms=600000\n\
    group.streams.assignment.interval.ms=0\ngroup.streams.max.size=3\ngroup.streams.num.standby.replicas=1\n\
    group.streams.initial.rebalance.delay.ms=0\n\
    group.streams.max.session.timeout.ms=600000\ngroup.streams.session.timeout.ms=600000\n";

/// Returns all cases, in execution order.
pub fn cases() -> Vec<Case> {
    let subjects = [
        vec![prepared()],
        share_members::cases(),
        share_offsets::cases(),
        share_fetch::cases(),
        streams_topologies::cases(),
        streams_members::cases(),
        types::cases(),
    ];
    subjects.into_iter().flatten().map(|case| Case { settings: SETTINGS, ..case }).collect()
}

/// Waits for the group coordinator and the share coordinator.
fn prepared() -> Case {
    let mut case = Case::new("servers with share groups and streams groups");
    wait_for_coordinator(&mut case, CoordinatorType::Group, "any");
    case.request(6, "share partitions have a coordinator", |_| FindCoordinatorRequest {
        key_type: 2,
        coordinator_keys: vec![format!("any:{}:0", unknown_id())],
        ..Default::default()
    })
    .retry_while_busy();
    for step in &mut case.steps {
        step.is_setup = true;
    }
    case
}
