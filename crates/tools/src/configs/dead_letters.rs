//! Warns when a share group's dead-letter topic is unusable. As in Kafka, the brokers accept any
//! name.

use std::time::Duration;

use ottla_client::admin::{Admin, ConfigEntry};
use ottla_metadata::version::SHARE_VERSION;
use ottla_tool_options::output;
use ottla_wire::ErrorCode;

use super::describe::entries;
use super::entity::EntityType;
use super::error::ConfigCommandError;

/// The group setting that names the dead-letter topic.
pub(super) const TOPIC_NAME: &str = "errors.deadletterqueue.topic.name";
const PREFIX: &str = "errors.deadletterqueue.topic.name.prefix";
const AUTO_CREATE: &str = "errors.deadletterqueue.auto.create.topics.enable";
const ENABLE: &str = "errors.deadletterqueue.group.enable";

/// The `share.version` level that introduced dead-letter topics.
const LEVEL: i16 = 2;

/// How long to wait for a broker to learn about a newly created topic.
const CREATION_TIMEOUT: Duration = Duration::from_secs(1);

/// Prints a warning if the topic cannot receive dead-letter records.
pub(super) async fn warn_if_unusable(admin: &Admin, group: &str, topic: &str) {
    // The setting is already stored, so the command succeeds even if the user is not authorized to
    // run these checks. The brokers log the same warning.
    if let Ok(Some(problem)) = problem(admin, topic).await {
        output::warn(format_args!(
            "share group {group} cannot use {topic} as its dead-letter topic and will drop \
             undeliverable records: {problem}"
        ));
    }
}

async fn problem(admin: &Admin, topic: &str) -> Result<Option<String>, ConfigCommandError> {
    let features = admin.describe_features(None).await?.finalized;
    if !features.iter().any(|(name, levels)| name == SHARE_VERSION && levels.max >= LEVEL) {
        return Ok(Some(format!(
            "dead-letter topics need {SHARE_VERSION}={LEVEL}\nhint: ottla features upgrade --feature {SHARE_VERSION}={LEVEL}"
        )));
    }
    // A new topic does not reach all brokers at the same time.
    let image = admin.cluster().metadata_once_known(&[topic], CREATION_TIMEOUT).await?;
    let Some(broker_id) = image.nodes.keys().next() else { return Ok(None) };
    let broker = entries(admin, EntityType::Brokers, &broker_id.to_string(), true).await?;
    if let Some(prefix) = value(&broker, PREFIX).filter(|prefix| !topic.starts_with(prefix)) {
        return Ok(Some(format!("its name does not begin with \"{prefix}\" ({PREFIX})")));
    }
    if topic.starts_with("__") {
        return Ok(Some("its name begins with __".to_owned()));
    }
    if image.refused.get(topic) == Some(&ErrorCode::UnknownTopicOrPartition) {
        return Ok((!is_true(&broker, AUTO_CREATE)).then(|| {
            format!("it does not exist\nhint: ottla topics --create --topic {topic} --config {ENABLE}=true")
        }));
    }
    let configs = entries(admin, EntityType::Topics, topic, true).await?;
    Ok((!is_true(&configs, ENABLE)).then(|| {
        format!(
            "it does not have {ENABLE}=true\nhint: ottla configs --alter --topic {topic} --add-config {ENABLE}=true"
        )
    }))
}

fn value<'a>(entries: &'a [ConfigEntry], name: &str) -> Option<&'a str> {
    entries.iter().find(|entry| entry.name == name)?.value.as_deref()
}

fn is_true(entries: &[ConfigEntry], name: &str) -> bool {
    value(entries, name).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}
