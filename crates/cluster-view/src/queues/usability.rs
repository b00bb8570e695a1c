//! Checks whether a topic can receive dead-letter records. As in Kafka, the brokers accept any
//! name as a group's dead-letter topic.

use std::time::Duration;

use ottla_client::admin::{ConfigResource, ConfigResourceKind};
use ottla_client::cluster::Topics;
use ottla_client::{Admin, Error, ErrorCode};
use ottla_metadata::version::SHARE_VERSION;

use crate::settings::{entries, is_true, value};

const PREFIX: &str = "errors.deadletterqueue.topic.name.prefix";
const AUTO_CREATE: &str = "errors.deadletterqueue.auto.create.topics.enable";
const ENABLE: &str = "errors.deadletterqueue.group.enable";

/// The `share.version` level that introduced dead-letter topics.
const LEVEL: i16 = 2;

/// How long to wait for a broker to learn about a newly created topic.
const CREATION_TIMEOUT: Duration = Duration::from_secs(1);

/// The reason why a topic cannot receive dead-letter records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub cause: String,
    /// A command that fixes the problem.
    pub command: Option<String>,
}

/// Returns the reason why `topic` cannot be a dead-letter topic, if there is one.
///
/// # Errors
/// Fails if no broker responds or the user may not read the settings of the brokers and the topic.
pub async fn dead_letter_problem(admin: &Admin, topic: &str) -> Result<Option<Problem>, Error> {
    let features = admin.describe_features(None).await?.finalized;
    if !features.iter().any(|(name, levels)| name == SHARE_VERSION && levels.max >= LEVEL) {
        return Ok(Some(Problem {
            cause: format!("dead-letter topics need {SHARE_VERSION}={LEVEL}"),
            command: Some(format!("ottla features upgrade --feature {SHARE_VERSION}={LEVEL}")),
        }));
    }
    // The cached metadata may list a deleted topic, and a new topic does not reach all brokers at
    // the same time.
    admin.cluster().refresh(Topics::Named { names: &[topic], create: false }).await?;
    let image = admin.cluster().metadata_once_known(&[topic], CREATION_TIMEOUT).await?;
    let Some(broker_id) = image.nodes.keys().next() else { return Ok(None) };
    let broker = ConfigResource { kind: ConfigResourceKind::Broker, name: broker_id.to_string() };
    let broker = entries(admin, &broker).await?;
    if let Some(prefix) = value(&broker, PREFIX).filter(|prefix| !topic.starts_with(prefix)) {
        let cause = format!("its name does not begin with \"{prefix}\" ({PREFIX})");
        return Ok(Some(Problem { cause, command: None }));
    }
    if topic.starts_with("__") {
        return Ok(Some(Problem { cause: "its name begins with __".to_owned(), command: None }));
    }
    if image.refused.get(topic) == Some(&ErrorCode::UnknownTopicOrPartition) {
        return Ok((!is_true(&broker, AUTO_CREATE)).then(|| Problem {
            cause: "it does not exist".to_owned(),
            command: Some(format!("ottla topics --create --topic {topic} --config {ENABLE}=true")),
        }));
    }
    let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: topic.to_owned() };
    Ok((!is_true(&entries(admin, &resource).await?, ENABLE)).then(|| Problem {
        cause: format!("it does not have {ENABLE}=true"),
        command: Some(format!("ottla configs --alter --topic {topic} --add-config {ENABLE}=true")),
    }))
}
