//! Lists topics and matches them against a regular expression.

use ottla_client::admin::Admin;
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::options::{EarlyExit, Options};
use ottla_tool_options::output;

use crate::topic_filter::TopicFilter;

/// Runs `--list`.
pub(super) async fn list(admin: &Admin, options: &Options<'_>) -> Result<(), ToolError> {
    let names = matching(admin, options).await?;
    Ok(output::line(names.join("\n"))?)
}

/// Returns the topics that match `--topic`, or all topics if it is not given, sorted by name.
pub(super) async fn matching(
    admin: &Admin,
    options: &Options<'_>,
) -> Result<Vec<String>, ToolError> {
    let exclude_internal = options.has("exclude-internal");
    let listings = admin.list_topics(!exclude_internal).await?;
    let names = listings.into_iter().map(|listing| listing.name);
    Ok(match topic_pattern(options)? {
        None => names.collect(),
        Some(expression) => {
            let filter = TopicFilter::new(expression)?;
            names.filter(|name| filter.allows(name, exclude_internal)).collect()
        }
    })
}

/// Fails if `--topic` matches no topic, unless `--if-exists` is given.
pub(super) fn ensure_found(found: &[String], options: &Options<'_>) -> Result<(), ToolError> {
    match topic_pattern(options)? {
        Some(expression) if found.is_empty() && !options.has("if-exists") => Err(
            ToolError::illegal_argument(format!("Topic '{expression}' does not exist as expected")),
        ),
        _ => Ok(()),
    }
}

/// Returns the topic name or regular expression given with `--topic`.
pub(super) fn topic_pattern<'a>(options: &'a Options<'_>) -> Result<Option<&'a str>, EarlyExit> {
    if options.has("topic") { options.value("topic") } else { Ok(None) }
}
