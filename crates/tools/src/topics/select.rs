//! Lists topics and matches them against a regular expression.

use ottla_client::admin::Admin;
use ottla_tool_options::failure::Failure;
use ottla_tool_options::options::{Options, Stop};
use ottla_tool_options::output;

use crate::topic_filter::TopicFilter;

/// Runs `--list`.
pub(super) async fn list(admin: &Admin, options: &Options<'_>) -> Result<(), Failure> {
    let names = matching(admin, options).await?;
    Ok(output::line(names.join("\n"))?)
}

/// Returns the topics that match `--topic`, or all topics without that option, sorted by name.
pub(super) async fn matching(admin: &Admin, options: &Options<'_>) -> Result<Vec<String>, Failure> {
    let exclude_internal = options.has("exclude-internal");
    let listings = admin.list_topics(!exclude_internal).await?;
    let names = listings.into_iter().map(|listing| listing.name);
    Ok(match named(options)? {
        None => names.collect(),
        Some(expression) => {
            let filter = TopicFilter::new(expression)?;
            names.filter(|name| filter.allows(name, exclude_internal)).collect()
        }
    })
}

/// Fails if `--topic` matches no topic, unless `--if-exists` is given.
pub(super) fn ensure_found(found: &[String], options: &Options<'_>) -> Result<(), Failure> {
    match named(options)? {
        Some(expression)
            if !expression.is_empty() && found.is_empty() && !options.has("if-exists") =>
        {
            Err(Failure::illegal(format!("Topic '{expression}' does not exist as expected")))
        }
        _ => Ok(()),
    }
}

/// Returns the topic name or regular expression given with `--topic`.
fn named<'a>(options: &'a Options<'_>) -> Result<Option<&'a str>, Stop> {
    if options.has("topic") { options.text("topic") } else { Ok(None) }
}
