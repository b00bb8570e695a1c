//! The application's internal topics: repartition, changelog and foreign-key join topics.

use ottla_client::admin::{Admin, TopicRef};
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::options::Options;
use ottla_tool_options::output;

use super::error::ResetError;

const SUFFIXES: [&str; 4] = [
    "-changelog",
    "-repartition",
    "-subscription-registration-topic",
    "-subscription-response-topic",
];
/// Topics for unnamed foreign-key joins have a number between one of these infixes and `-topic`.
const FOREIGN_KEY_JOINS: [&str; 2] =
    ["-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-", "-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-"];

/// Deletes the application's internal topics, or only those given with `--internal-topics`.
pub(super) async fn delete(
    admin: &Admin,
    application: &str,
    options: &Options<'_>,
    existing: &[String],
) -> Result<(), ResetError> {
    let is_named = |topic: &String| {
        ["input-topics", "intermediate-topics"]
            .iter()
            .any(|name| options.values(name).contains(topic))
    };
    let found: Vec<String> = existing
        .iter()
        .filter(|topic| is_internal(application, topic) && !is_named(topic))
        .cloned()
        .collect();
    let selected = options.values("internal-topics");
    let (kind, topics) = match selected {
        [] => ("inferred", &found[..]),
        selected => ("specified", selected),
    };
    if !topics.iter().all(|topic| found.contains(topic)) {
        let message = "Invalid topic specified in the --internal-topics option. Ensure that the topics specified are \
                       all internal topics. Do a dry run without the --internal-topics option to see the list of all \
                       internal topics that can be deleted.";
        return Err(ResetError::new("java.lang.IllegalArgumentException", message));
    }
    output::line(format!("Deleting {kind} internal topics [{}]", topics.join(", ")))?;
    if !options.has("dry-run") && !topics.is_empty() {
        let topics: Vec<TopicRef> = topics.iter().cloned().map(TopicRef::Name).collect();
        let mut all_deleted = true;
        for (topic, deleted) in admin.delete_topics(&topics).await.map_err(ResetError::wrapped)? {
            let (TopicRef::Name(name), Err(error)) = (&topic, deleted) else { continue };
            let exception = ToolError::from(error).exception;
            output::error(format!("ERROR: deleting topic {name}\n{exception}"));
            all_deleted = false;
        }
        if !all_deleted {
            let message = "Encountered an error deleting one or more topics";
            return Err(ResetError::new("java.lang.RuntimeException", message));
        }
    }
    Ok(output::line("Done.")?)
}

/// Returns true if the name follows the Kafka Streams naming convention for this application's
/// internal topics.
fn is_internal(application: &str, topic: &str) -> bool {
    let has_prefix = topic.strip_prefix(application).is_some_and(|rest| rest.starts_with('-'));
    let has_number = |infix: &&str| {
        let number = topic.strip_suffix("-topic").and_then(|topic| topic.rsplit_once(*infix));
        number.is_some_and(|(before, number)| {
            !before.is_empty()
                && !number.is_empty()
                && number.bytes().all(|byte| byte.is_ascii_digit())
        })
    };
    has_prefix
        && (SUFFIXES.iter().any(|suffix| topic.ends_with(suffix))
            || FOREIGN_KEY_JOINS.iter().any(has_number))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn internal_topics_are_recognized_by_name() {
        for (topic, expected) in [
            ("app-counts-changelog", true),
            ("app-counts-repartition", true),
            ("app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000014-topic", true),
            ("app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-x-topic", false),
            ("app-join-subscription-registration-topic", true),
            ("app-results", false),
            ("app2-counts-changelog", false),
            ("other-app-counts-changelog", false),
        ] {
            assert_eq!(is_internal("app", topic), expected, "{topic}");
        }
    }
}
