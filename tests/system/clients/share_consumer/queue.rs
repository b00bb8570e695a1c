//! A node with share groups enabled, a single-partition topic, and a group that starts at the
//! earliest offset.

use ottla_client::admin::{
    AlterConfigOp, ConfigAlteration, ConfigResource, ConfigResourceKind, FeatureUpdate,
    FeatureUpgrade,
};

use crate::clients::node::Node;
use crate::harness::wait::{WAIT_TIMEOUT, retry_async};

pub const TOPIC: &str = "jobs";
pub const GROUP: &str = "workers";

/// Starts a node that serves share groups, and assigns their partitions without delay.
pub async fn start_node() -> Node {
    let node = Node::start_with(&[
        "group.share.assignment.interval.ms=0",
        "group.share.min.record.lock.duration.ms=1000",
        // The records have timestamps from 1970.
        "log.retention.ms=-1",
        "share.coordinator.state.topic.num.partitions=1",
    ]);
    let admin = node.admin();
    let feature = "share.version".to_owned();
    let finalized = admin.describe_features(None).await.expect("the server responds").finalized;
    if !finalized.iter().any(|(name, levels)| *name == feature && levels.max > 0) {
        let update = FeatureUpdate { feature, level: 1, upgrade: FeatureUpgrade::Upgrade };
        let updated = admin.update_features(&[update], false).await.expect("the server responds");
        updated[0].1.clone().expect("a level that the node supports");
    }
    node
}

/// Starts a node whose topic holds the numbers up to `count`, each at the offset equal to its
/// value.
pub async fn start_with_records(count: u32) -> Node {
    let node = start_node().await;
    node.create(TOPIC, 1).await;
    configure(&node, "share.auto.offset.reset", "earliest").await;
    node.write(TOPIC, 0, 0..count).await;
    node
}

/// Changes a group setting.
pub async fn configure(node: &Node, key: &str, value: &str) {
    let resource = ConfigResource { kind: ConfigResourceKind::Group, name: GROUP.to_owned() };
    let changes = vec![(key.to_owned(), AlterConfigOp::Set(value.to_owned()))];
    let admin = node.admin();
    let altered = admin.alter_configs(&[ConfigAlteration { resource, changes }], false).await;
    altered.expect("the server responds")[0].1.clone().expect("a valid setting");
}

/// Waits until the group's persisted lag equals `lag`.
pub async fn await_lag(node: &Node, lag: i64) {
    let admin = node.admin();
    retry_async(WAIT_TIMEOUT, async || {
        let listed =
            admin.list_share_group_offsets(GROUP, None).await.expect("the server responds");
        let own = listed.into_iter().find(|(key, _)| &*key.topic == TOPIC);
        let found = own.and_then(|(_, found)| found.ok()??.lag);
        if found == Some(lag) { Ok(()) } else { Err(format!("the lag is {found:?}, not {lag}")) }
    })
    .await;
}
