//! Chooses the nodes, their roles and their settings.

use ottla_sim_support::SimRng;

use super::{Choices, choose_settings};
use crate::scenario::{ClusterSpec, NodeSpec};

const SETTINGS: Choices = &[
    ("leader.imbalance.check.interval.seconds", &["2", "300"]),
    ("log.flush.offset.checkpoint.interval.ms", &["1500", "60000"]),
    ("log.flush.start.offset.checkpoint.interval.ms", &["1500", "60000"]),
    ("log.roll.ms", &["3000", "3600000"]),
    ("log.segment.delete.delay.ms", &["0", "1000", "60000"]),
    ("metadata.log.max.record.bytes.between.snapshots", &["2000", "1000000"]),
    ("num.replica.fetchers", &["1", "1", "1", "2"]),
    ("offsets.topic.num.partitions", &["1", "1", "2"]),
    ("ottla.log.open.files.max", &["16", "1000", "1000"]),
    ("replica.fetch.max.bytes", &["1000", "1000000"]),
    ("replica.high.watermark.checkpoint.interval.ms", &["1000", "5000"]),
    ("share.coordinator.snapshot.update.records.per.snapshot", &["5", "500"]),
    ("transaction.state.log.num.partitions", &["1", "1", "2"]),
];

const BUCKET_SETTINGS: Choices = &[
    ("follower.fetch.last.tiered.offset.enable", &["false", "true"]),
    ("ottla.diskless.upload.interval.ms", &["10", "100"]),
    ("ottla.remote.snapshot.interval.ms", &["1000", "3000", "10000"]),
];

pub(super) fn generate(rng: &SimRng) -> ClusterSpec {
    let has_dynamic_quorum = !rng.one_in(3);
    with_nodes(rng, nodes(rng, has_dynamic_quorum), has_dynamic_quorum)
}

pub(super) fn with_nodes(
    rng: &SimRng,
    nodes: Vec<NodeSpec>,
    has_dynamic_quorum: bool,
) -> ClusterSpec {
    let brokers = nodes.iter().filter(|node| node.is_broker).count() as i16;
    let internal_replication_factor = rng.pick(&[2, 3, 3]).min(brokers);
    let has_bucket = rng.one_in(2);
    let mut settings = choose_settings(rng, SETTINGS);
    if has_bucket {
        settings.extend(choose_settings(rng, BUCKET_SETTINGS));
    }
    // Without an explicit timeout, the controller probes silent brokers instead.
    if rng.one_in(2) {
        settings.push(("broker.session.timeout.ms", "2000".to_owned()));
    }
    ClusterSpec {
        nodes,
        has_dynamic_quorum,
        durability: rng.pick(&[None, None, Some("os"), Some("fsync")]),
        machines: rng.pick(&[1, 2, 3, 3, 16]),
        has_bucket,
        internal_replication_factor,
        internal_min_insync_replicas: rng.pick(&[1, 2, 2]).min(internal_replication_factor),
        settings,
    }
}

fn nodes(rng: &SimRng, has_dynamic_quorum: bool) -> Vec<NodeSpec> {
    let count = rng.pick(&[1, 1, 2, 2, 3, 3, 3, 3, 3, 3, 4, 4, 4, 5, 5, 6, 7]);
    let controllers = rng.pick(&[1, 1, 1, 2, 3, 3, 3, 3, 4, 5]).min(count);
    let dedicated_controllers = rng.pick(&[0, 0, 1, controllers]).min(count - 1);
    let has_observer = has_dynamic_quorum && controllers > 1 && rng.one_in(4);
    let directories_max = rng.pick(&[1, 2, 3]);
    let has_racks = rng.one_in(3);
    let node = |id| NodeSpec {
        id,
        is_broker: id > dedicated_controllers,
        is_controller: id <= controllers,
        is_initial_voter: id <= controllers - i32::from(has_observer),
        directories: rng.pick(&[1, 2, 2, 3]).min(directories_max),
        has_metadata_directory: rng.one_in(2),
        rack: has_racks.then(|| rng.pick(&["a", "b", "c"])),
    };
    (1..=count).map(node).collect()
}
