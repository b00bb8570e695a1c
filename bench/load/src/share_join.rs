//! Adds members to a share group that starts at the earliest offset, and waits until all partitions
//! are assigned.

use crate::leaders::POLL_INTERVAL;
use crate::membership::{CoordinatorType, call_with_retry, find_coordinator};
use crate::peer::{Peer, RESPONSE_TIMEOUT};
use anyhow::{Result, ensure};
use ottla_client::admin::{
    AlterConfigOp, ConfigAlteration, ConfigResource, ConfigResourceKind, FeatureUpdate,
    FeatureUpgrade,
};
use ottla_client::{Admin, ClientConfig, Cluster};
use ottla_wire::messages::ShareGroupHeartbeatRequest;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::thread;
use std::time::Instant;

const HEARTBEAT_VERSION: i16 = 1;
const FEATURE: &str = "share.version";

/// Options for `share-join`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// host:port
    #[arg(long)]
    bootstrap: String,
    #[arg(long)]
    topic: String,
    #[arg(long)]
    partitions: usize,
    #[arg(long)]
    group: String,
    #[arg(long, default_value_t = 1)]
    members: usize,
}

/// Returns the ID of the member with this number.
pub fn member_id(number: usize) -> String {
    format!("member-{number}")
}

/// Joins the group, and returns the topic ID and each member's partitions.
pub fn run(options: &Options) -> Result<Value> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(prepare(options))?;
    let mut peer = Peer::connect(&options.bootstrap)?;
    find_coordinator(&mut peer, CoordinatorType::Group, &options.group)?;
    let mut epochs = vec![0; options.members];
    let mut topic_id = String::new();
    let started_at = Instant::now();
    loop {
        let before = epochs.clone();
        let mut assigned = Vec::new();
        for (number, epoch) in epochs.iter_mut().enumerate() {
            // Including the subscription makes every response contain the assignment.
            let request = ShareGroupHeartbeatRequest {
                group_id: options.group.clone(),
                member_id: member_id(number),
                member_epoch: *epoch,
                subscribed_topic_names: Some(vec![options.topic.clone()]),
                ..ShareGroupHeartbeatRequest::default()
            };
            let response = call_with_retry(&mut peer, &request, HEARTBEAT_VERSION, |response| {
                response.error_code
            })?;
            *epoch = response.member_epoch;
            let topic = response.assignment.and_then(|mut own| own.topic_partitions.pop());
            if let Some(topic) = topic.filter(|topic| !topic.partitions.is_empty()) {
                topic_id = topic.topic_id.to_string();
                assigned.push(topic.partitions);
            }
        }
        let covered: BTreeSet<&i32> = assigned.iter().flatten().collect();
        let is_shared = assigned.len() == options.members && covered.len() == options.partitions;
        if is_shared && before == epochs {
            return Ok(json!({ "topic_id": topic_id, "members": assigned }));
        }
        ensure!(
            started_at.elapsed() < RESPONSE_TIMEOUT,
            "the assignment is incomplete: {assigned:?}"
        );
        thread::sleep(10 * POLL_INTERVAL);
    }
}

/// Enables share groups if necessary, and configures the group to start at the earliest offset.
async fn prepare(options: &Options) -> Result<()> {
    let admin = Admin::new(Cluster::new(ClientConfig::new(&options.bootstrap))?);
    let finalized = admin.describe_features(None).await?.finalized;
    if !finalized.iter().any(|(name, levels)| name == FEATURE && levels.max > 0) {
        let feature = FEATURE.to_owned();
        let upgrade = FeatureUpgrade::Upgrade;
        let update = FeatureUpdate { feature, level: 1, upgrade };
        for (_, outcome) in admin.update_features(&[update], false).await? {
            outcome?;
        }
    }
    let resource = ConfigResource { kind: ConfigResourceKind::Group, name: options.group.clone() };
    let earliest = AlterConfigOp::Set("earliest".to_owned());
    let changes = vec![("share.auto.offset.reset".to_owned(), earliest)];
    for (_, outcome) in
        admin.alter_configs(&[ConfigAlteration { resource, changes }], false).await?
    {
        outcome?;
    }
    Ok(())
}
