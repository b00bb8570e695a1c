//! A streams group's internal topics: topics in the topology that follow the Kafka Streams naming
//! convention.

use std::collections::BTreeSet;

use ottla_client::ApiError;
use ottla_client::admin::{Admin, StreamsGroupDescription, TopicRef};
use ottla_wire::ErrorCode;

use crate::group_tools::error::{GroupCommandError, format_api_error, print_error, print_notice};

/// Returns the names of the application's input topics.
pub(super) fn input_topics(description: &StreamsGroupDescription) -> BTreeSet<&str> {
    let subtopologies =
        description.group.topology.iter().flat_map(|topology| &topology.subtopologies);
    subtopologies
        .flatten()
        .flat_map(|subtopology| subtopology.source_topics.iter().map(String::as_str))
        .collect()
}

/// Returns the internal topics that may be deleted together with the group.
pub(super) async fn deletable_topics(
    admin: &Admin,
    description: &StreamsGroupDescription,
) -> Result<Vec<String>, GroupCommandError> {
    let inputs = input_topics(description);
    let group = &description.group.group_id;
    let subtopologies =
        description.group.topology.iter().flat_map(|topology| &topology.subtopologies);
    let internal = subtopologies.flatten().flat_map(|subtopology| {
        subtopology.repartition_source_topics.iter().chain(&subtopology.state_changelog_topics)
    });
    let mut topics = Vec::new();
    for topic in internal.map(|topic| &topic.name).filter(|topic| !inputs.contains(topic.as_str()))
    {
        if is_inferred(topic, group) {
            topics.push(topic.clone());
        } else {
            print_notice(&format!(
                "The internal topic '{topic}' is not inferred as internal and thus will not be deleted with the group \
                 '{group}'."
            ))?;
        }
    }
    // Applications that use Ottla's library have this topic, which is not part of the topology.
    let progress = format!("{group}-ottla-progress-changelog");
    let existing = admin.list_topics(false).await.map_err(GroupCommandError::with_class)?;
    topics.extend(existing.into_iter().map(|topic| topic.name).find(|name| *name == progress));
    Ok(topics)
}

/// Deletes topics, and returns the error for each topic that was not deleted.
pub(super) async fn delete(
    admin: &Admin,
    topics: &[String],
) -> Result<Vec<(String, ApiError)>, GroupCommandError> {
    let topics: Vec<TopicRef> = topics.iter().cloned().map(TopicRef::Name).collect();
    let deleted = admin.delete_topics(&topics).await.map_err(GroupCommandError::with_class)?;
    let failed = deleted.into_iter().filter_map(|(topic, result)| match topic {
        TopicRef::Name(name) => Some((name, result.err()?)),
        TopicRef::Id(_) => None,
    });
    Ok(failed.collect())
}

/// Reports internal topics that could not be deleted during an offset reset.
pub(super) fn report_failures(
    group: &str,
    failed: &[(String, ApiError)],
) -> Result<(), GroupCommandError> {
    let Some((_, error)) = failed.first() else { return Ok(()) };
    let reason = match error.code {
        ErrorCode::UnknownTopicOrPartition => "failed because the topics do not exist.".to_owned(),
        _ => format!("failed due to {}", format_api_error(error)),
    };
    Ok(print_error(&format!("Deleting internal topics for group '{group}' {reason}"))?)
}

/// Returns true if the topic's name indicates that Kafka Streams created it for this application.
fn is_inferred(topic: &str, application: &str) -> bool {
    let Some(name) = topic.strip_prefix(application).and_then(|rest| rest.strip_prefix('-')) else {
        return false;
    };
    let ends = [
        "changelog",
        "repartition",
        "subscription-registration-topic",
        "subscription-response-topic",
    ];
    ends.iter().any(|end| topic.ends_with(&format!("-{end}"))) || is_foreign_key_join(name)
}

/// Returns true for `…KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-0000000001-topic` and the
/// corresponding response topic.
fn is_foreign_key_join(name: &str) -> bool {
    let number = name.strip_suffix("-topic").and_then(|name| name.rsplit_once('-'));
    number.is_some_and(|(name, number)| {
        !number.is_empty()
            && number.bytes().all(|digit| digit.is_ascii_digit())
            && ["REGISTRATION", "RESPONSE"]
                .iter()
                .any(|kind| name.ends_with(&format!("KTABLE-FK-JOIN-SUBSCRIPTION-{kind}")))
    })
}

#[cfg(test)]
mod tests {
    use super::is_inferred;

    #[test]
    fn internal_topics_are_recognized_by_name() {
        for topic in [
            "app-store-changelog",
            "app-KSTREAM-KEY-SELECT-0000000003-repartition",
            "app-x-subscription-response-topic",
            "app-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-0000000006-topic",
        ] {
            assert!(is_inferred(topic, "app"), "{topic}");
        }
        for topic in ["app-orders", "other-store-changelog", "app", "app-FK-JOIN-1-topic"] {
            assert!(!is_inferred(topic, "app"), "{topic}");
        }
    }
}
