//! The dead-letter topics of share groups, for the console and the command-line tools.

mod dead_letter;
mod error;
mod lookup;
mod originals;
mod reader;
pub mod redrive;
mod resend;
mod usability;

use ottla_client::admin::{ConfigResource, ConfigResourceKind};
use ottla_client::{Admin, Error};

pub use lookup::describe_topic;
pub use usability::{Problem, dead_letter_problem};

use crate::settings;

/// The group setting that names the dead-letter topic.
pub const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";

/// Returns the resource that holds a group's settings.
#[must_use]
pub fn config_resource(group: &str) -> ConfigResource {
    ConfigResource { kind: ConfigResourceKind::Group, name: group.to_owned() }
}

/// Returns whether a group setting applies to share groups.
#[must_use]
pub fn is_share_setting(name: &str) -> bool {
    name.starts_with("share.") || name.starts_with("errors.deadletterqueue.")
}

/// Returns a group's dead-letter topic, if it has one.
///
/// # Errors
/// Fails if no broker responds or the user lacks DescribeConfigs on the group.
pub async fn dead_letter_topic(admin: &Admin, group: &str) -> Result<Option<String>, Error> {
    let entries = settings::entries(admin, &config_resource(group)).await?;
    let topic = settings::value(&entries, DEAD_LETTER_TOPIC);
    Ok(topic.filter(|topic| !topic.is_empty()).map(str::to_owned))
}
