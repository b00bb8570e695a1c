//! Finds the connectors and queries that are stored in the cluster, but that nothing runs.
//!
//! A service that is down cannot report itself, and its empty group is soon deleted. Its state topic
//! says what should run, and the groups with members say what does.

use futures_util::future::join_all;
use ottla_client::admin::{AclOperation, TopicRef};
use ottla_client::cluster::TopicMetadata;
use ottla_client::{Admin, ConsumerRecord, Error, ErrorCode};
use ottla_mirror::protocol::{PartitionStatus, State};
use ottla_mirror_client::is_rejected;
use serde_json::Value;

use super::facts::{Facts, Gap, IdleWork, WorkKind};
use crate::Properties;
use crate::authorized_operations::AuthorizedOperations;
use crate::groups::Group;
use crate::services::connect::CONNECT_PROTOCOL;
use crate::services::connect::config_topic::{self, MIRROR_MAKER_PREFIX, StoredConnectors};
use crate::services::sql::command_topic::{self, StoredCommands};
use crate::services::state_topic;
use crate::timeouts::with_timeout;

/// Adds the stored work that nothing runs. The other facts must be complete.
pub(super) async fn add(admin: &Admin, client: &Properties, facts: &mut Facts) {
    // Any group that is missing from the list could be running the work. The cause has its own
    // finding or gap.
    if !lists_all_groups(facts) {
        return;
    }
    let mut checks = Vec::new();
    for topic in facts.image.topics.values() {
        if let Some(kind) = unverified_work(facts, topic) {
            let idle =
                with_timeout("reading the topic", find_idle(admin, client, facts, topic, kind));
            checks.push(async move { (topic.name.to_string(), kind, idle.await) });
        }
    }
    for (topic, kind, idle) in join_all(checks).await {
        match idle {
            Ok(names) if names.is_empty() => {}
            Ok(names) => facts.idle_work.push(IdleWork { kind, topic, names }),
            // A server is evidently running.
            Err(_) if has_active_query(facts, &topic) => {}
            Err(error) => {
                let work = if kind == WorkKind::Queries { "queries" } else { "connectors" };
                let gap = Gap::from_error(format_args!("{work} stored in {topic}"), &error);
                facts.gaps.push(Gap { is_fault: false, ..gap });
            }
        }
    }
}

fn lists_all_groups(facts: &Facts) -> bool {
    let offsets = facts.image.topic("__consumer_offsets");
    let mut coordinators = offsets.into_iter().flat_map(|topic| &topic.partitions);
    // Both the quorum and the full list of groups need Describe on the cluster.
    facts.has_all_coordinators_answered
        && matches!(facts.quorum, Some(Ok(_)))
        && coordinators.all(|partition| partition.leader.is_some())
}

/// Returns the kind of work in a service's state topic, unless the service is known to be running.
fn unverified_work(facts: &Facts, topic: &TopicMetadata) -> Option<WorkKind> {
    let name = &*topic.name;
    let kind = if let Some(prefix) = command_topic::group_prefix(name) {
        let has_answered = facts.queries.iter().any(|query| query.group.starts_with(&prefix));
        (!has_answered).then_some(WorkKind::Queries)?
    } else if !config_topic::is_config_topic(&facts.image, topic)
        || facts.groups.iter().any(|group| may_use(group, name))
    {
        return None;
    } else if name.starts_with(MIRROR_MAKER_PREFIX) {
        WorkKind::MirrorMaker
    } else {
        WorkKind::Connectors
    };
    // The work in a mirrored topic runs on the source.
    let is_mirrored = |row: &PartitionStatus| {
        row.topic == name && row.state != State::Stopped && !is_rejected(row)
    };
    (!facts.mirrors.iter().any(is_mirrored)).then_some(kind)
}

/// Returns true if a group has workers that use this config topic, or whose topic is unknown.
fn may_use(group: &Group, topic: &str) -> bool {
    if group.protocol != CONNECT_PROTOCOL || !group.is_active() {
        return false;
    }
    if !group.config_topics.is_empty() {
        return group.config_topics.iter().any(|used| used == topic);
    }
    match group.id.strip_suffix("-mm2") {
        Some(source) => topic == config_topic::mirror_maker_topic(source),
        None => !topic.starts_with(MIRROR_MAKER_PREFIX),
    }
}

fn has_active_query(facts: &Facts, topic: &str) -> bool {
    command_topic::group_prefix(topic).is_some_and(|prefix| {
        facts.groups.iter().any(|group| group.id.starts_with(&prefix) && group.is_active())
    })
}

/// Returns the names of a topic's connectors, or of what its queries without members write.
async fn find_idle(
    admin: &Admin,
    client: &Properties,
    facts: &Facts,
    topic: &TopicMetadata,
    kind: WorkKind,
) -> Result<Vec<String>, Error> {
    check_readable(admin, topic).await?;
    if kind != WorkKind::Queries {
        let mut stored = StoredConnectors::default();
        state_topic::read(admin, client, topic, &mut |record| {
            stored.apply(record.key_str().unwrap_or_default(), &json_value(record));
        })
        .await?;
        return Ok(stored.started());
    }
    let mut stored = StoredCommands::default();
    state_topic::read(admin, client, topic, &mut |record| {
        let key = record.key_str().unwrap_or_default();
        stored.apply(record.offset, record.timestamp, key, &json_value(record));
    })
    .await?;
    let prefix = command_topic::group_prefix(&topic.name).expect("the topic is a command topic");
    let mut queries = stored.running();
    queries.retain(|query| {
        let id = query.group(&prefix);
        !query.is_starting(facts.now_ms)
            && !facts.groups.iter().any(|group| group.id == id && group.is_active())
    });
    Ok(queries.into_iter().map(|query| query.writes).collect())
}

/// Asks for the permission first, because a denied fetch would itself be reported as a finding.
async fn check_readable(admin: &Admin, topic: &TopicMetadata) -> Result<(), Error> {
    for (_, described) in
        admin.describe_topics(&[TopicRef::Name(topic.name.to_string())], 1).await?
    {
        if !AuthorizedOperations(described?.authorized_operations).may_allow(AclOperation::Read) {
            return Err(ErrorCode::TopicAuthorizationFailed.into());
        }
    }
    Ok(())
}

fn json_value(record: &ConsumerRecord) -> Value {
    record.value.as_deref().and_then(|value| serde_json::from_slice(value).ok()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::groups::GroupKind;
    use crate::health::facts::examples::{cluster, topic};

    /// Returns the topics to read while a group of workers that name `config_topics` is active.
    fn unverified(group: &str, config_topics: &[&str]) -> Vec<String> {
        let mut facts = cluster(1);
        for name in [
            "app-config",
            "connect-configs",
            "connect-status",
            "east.connect-configs",
            "east.connect-status",
            "mm2-configs.east.internal",
            "mm2-status.east.internal",
            "my_connect_configs",
            "my_connect_statuses",
        ] {
            topic(&mut facts, name, &[1], &[1]);
        }
        facts.groups.push(Group {
            protocol: CONNECT_PROTOCOL.to_owned(),
            state: "Stable".to_owned(),
            config_topics: config_topics.iter().map(ToString::to_string).collect(),
            ..Group::new(group.to_owned(), GroupKind::Classic)
        });
        let topics = facts.image.topics.values();
        let topics = topics.filter(|topic| unverified_work(&facts, topic).is_some());
        let mut names: Vec<_> = topics.map(|topic| topic.name.to_string()).collect();
        names.sort();
        names
    }

    #[test]
    fn config_topic_is_read_only_if_no_running_worker_can_be_using_it() {
        let mirror_maker = "mm2-configs.east.internal";
        assert_eq!(unverified("a", &["connect-configs"]), [mirror_maker, "my_connect_configs"]);
        assert_eq!(unverified("apache", &[]), [mirror_maker]);
        assert_eq!(unverified("east-mm2", &[]), ["connect-configs", "my_connect_configs"]);
    }
}
