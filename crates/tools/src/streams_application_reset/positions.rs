//! Resets the application's group offsets: input topics to a chosen position, and intermediate
//! topics to the end.

use std::collections::HashMap;
use std::time::{SystemTime, UNIX_EPOCH};

use ottla_client::{Consumer, TopicPartition};
use ottla_java::duration::parse_duration;
use ottla_java::order::{sort_as_hash_map, sort_as_sized_hash_map};
use ottla_tool_options::files;
use ottla_tool_options::mode::Mode;
use ottla_tool_options::options::Options;
use ottla_tool_options::output;

use super::command::unreadable;
use super::error::ResetError;
use super::offset_file::{self, ParseError};
use super::options::{number, text};
use crate::datetime;

/// Sets the offsets for input and intermediate topics. Returns false if any of the topics is not in
/// `existing`.
pub(super) async fn reset(
    mut consumer: Consumer,
    group: &str,
    options: &Options<'_>,
    existing: &[String],
) -> Result<bool, ResetError> {
    let input = options.values("input-topics");
    let intermediate = options.values("intermediate-topics");
    if options.has("intermediate-topics") {
        output::deprecation(
            "WARN: `--intermediate-topics` is deprecated and will be removed in a future release",
        )?;
    }
    if input.is_empty() && intermediate.is_empty() {
        output::line("No input or intermediate topics specified. Skipping seek.")?;
        return Ok(true);
    }
    if !input.is_empty() {
        output::line(format!("Reset-offsets for input topics [{}]", input.join(", ")))?;
    }
    if !intermediate.is_empty() {
        output::line(format!("Seek-to-end for intermediate topics [{}]", intermediate.join(", ")))?;
    }
    let (input, missing) = split_existing(input, existing);
    let mut all_found = missing.is_empty();
    if !missing.is_empty() {
        output::line("Following input topics are not found, skipping them")?;
        missing.iter().try_for_each(|topic| output::line(format!("Topic: {topic}")))?;
    }
    let (intermediate, missing) = split_existing(intermediate, existing);
    all_found &= missing.is_empty();
    if !missing.is_empty() {
        output::line("Following intermediate topics are not found, skipping them")?;
        missing.iter().try_for_each(|topic| output::line(format!("Topic:{topic}")))?;
    }
    if input.is_empty() && intermediate.is_empty() {
        return Ok(all_found);
    }
    let input = partitions(&mut consumer, &input).await?;
    let mut intermediate = partitions(&mut consumer, &intermediate).await?;
    // A topic in both lists is treated as an input topic.
    intermediate.retain(|key| !input.contains(key));
    let all = [&input[..], &intermediate].concat();
    consumer.assign(&all).await?;
    if !input.is_empty() {
        output::line(format!(
            "Following input topics offsets will be reset to (for consumer group {group})"
        ))?;
        seek(&mut consumer, &input, options).await?;
        for key in &input {
            let offset = consumer.position(key).await?;
            output::line(format!(
                "Topic: {} Partition: {} Offset: {offset}",
                key.topic, key.partition
            ))?;
        }
    }
    if !intermediate.is_empty() {
        output::line(format!(
            "Following intermediate topics offsets will be reset to end (for consumer group {group})"
        ))?;
        intermediate.iter().try_for_each(|key| output::line(format!("Topic: {}", key.topic)))?;
        consumer.seek_to_end(&intermediate)?;
    }
    if !options.has("dry-run") {
        for key in &all {
            consumer.position(key).await?;
        }
        consumer.commit().await?;
    }
    output::line("Done.")?;
    Ok(all_found)
}

/// Splits `topics` into existing and missing topics.
fn split_existing(topics: &[String], existing: &[String]) -> (Vec<String>, Vec<String>) {
    topics.iter().cloned().partition(|topic| existing.contains(topic))
}

/// Returns the topics' partitions in Java `HashSet` iteration order.
async fn partitions(
    consumer: &mut Consumer,
    topics: &[String],
) -> Result<Vec<TopicPartition>, ResetError> {
    let mut keys = Vec::new();
    for topic in topics {
        keys.extend(consumer.partitions_of(topic).await?);
    }
    keys.sort();
    keys.dedup();
    sort_as_hash_map(&mut keys, |key| key);
    Ok(keys)
}

/// Seeks the input partitions to the position given on the command line, or to the beginning by
/// default.
async fn seek(
    consumer: &mut Consumer,
    input: &[TopicPartition],
    options: &Options<'_>,
) -> Result<(), ResetError> {
    if let Some(offset) = number(options, "to-offset")? {
        let mut requested: Vec<_> = input.iter().map(|key| (key.clone(), offset)).collect();
        sort_as_sized_hash_map(&mut requested, input.len(), |(key, _)| key);
        return seek_in_range(consumer, requested).await;
    }
    if options.has("to-latest") {
        return Ok(consumer.seek_to_end(input)?);
    }
    if let Some(shift) = number(options, "shift-by")? {
        let mut requested = Vec::new();
        for key in input {
            requested.push((key.clone(), consumer.position(key).await?.saturating_add(shift)));
        }
        sort_as_sized_hash_map(&mut requested, input.len(), |(key, _)| key);
        return seek_in_range(consumer, requested).await;
    }
    if let Some(datetime) = text(options, "to-datetime")? {
        let timestamp = datetime::parse_datetime(datetime).map_err(|message| {
            report_reset_failure(ResetError::new("java.text.ParseException", message))
        })?;
        return seek_to_time(consumer, input, timestamp).await;
    }
    if let Some(duration) = text(options, "by-duration")? {
        let duration = parse_duration(duration).map_err(|message| {
            ResetError::new("java.time.format.DateTimeParseException", message)
        })?;
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let now = i64::try_from(since.as_millis()).unwrap_or(i64::MAX);
        return seek_to_time(consumer, input, now.saturating_sub(duration)).await;
    }
    if let Some(path) = text(options, "from-file")? {
        let missing = format!("Unable to read file {path}");
        let file = files::text(path).map_err(|error| {
            report_reset_failure(unreadable(&error, "java.io.IOException", &missing))
        })?;
        let requested = offset_file::read(&file).map_err(|error| match error {
            ParseError::Format(message) => {
                report_reset_failure(ResetError::new("java.text.ParseException", message))
            }
            ParseError::Number(message) => {
                ResetError::new("java.lang.NumberFormatException", message)
            }
        })?;
        return seek_in_range(consumer, check_input_offsets(path, input, requested)?).await;
    }
    Ok(consumer.seek_to_beginning(input)?)
}

/// Checks that the offsets from a file cover exactly the input topics' partitions.
fn check_input_offsets(
    path: &str,
    input: &[TopicPartition],
    mut requested: Vec<(TopicPartition, i64)>,
) -> Result<Vec<(TopicPartition, i64)>, ResetError> {
    let reject = |message| Err(ResetError::new("java.lang.IllegalArgumentException", message));
    if let Some((key, _)) = requested.iter().find(|(key, _)| !input.contains(key)) {
        return reject(format!(
            "{path} names {key}, which is not a partition of the --input-topics"
        ));
    }
    if let Some(key) = input.iter().find(|key| requested.iter().all(|(named, _)| named != *key)) {
        return reject(format!("{path} has no offset for {key}"));
    }
    sort_as_hash_map(&mut requested, |(key, _)| key);
    Ok(requested)
}

/// Prints the line that the Apache tool prints before reporting an invalid file or date.
fn report_reset_failure(error: ResetError) -> ResetError {
    if Mode::current() == Mode::Apache {
        output::plain_error("ERROR: Resetting offsets failed.");
    }
    error
}

/// Seeks to each offset, clamped to the range from the log start offset to the log end offset.
async fn seek_in_range(
    consumer: &mut Consumer,
    requested: Vec<(TopicPartition, i64)>,
) -> Result<(), ResetError> {
    let keys: Vec<TopicPartition> = requested.iter().map(|(key, _)| key.clone()).collect();
    let ends: HashMap<_, _> = consumer.end_offsets(&keys).await?.into_iter().collect();
    let starts: HashMap<_, _> = consumer.beginning_offsets(&keys).await?.into_iter().collect();
    for (key, offset) in requested {
        let lookup = |offsets: &HashMap<_, i64>| offsets.get(&key).copied().unwrap_or(0);
        let start = lookup(&starts);
        let end = lookup(&ends);
        let (offset, relation) = match offset {
            offset if offset >= end => (end, Some(("higher than latest", offset))),
            offset if offset <= start => (start, Some(("lower than earliest", offset))),
            offset => (offset, None),
        };
        if let Some((relation, requested_offset)) = relation {
            output::line(format!(
                "New offset ({requested_offset}) is {relation} offset. Value will be set to {offset}"
            ))?;
        }
        consumer.seek(&key, offset)?;
    }
    Ok(())
}

/// Seeks each partition to the first record at or after `timestamp`.
async fn seek_to_time(
    consumer: &mut Consumer,
    input: &[TopicPartition],
    timestamp: i64,
) -> Result<(), ResetError> {
    let times: Vec<_> = input.iter().map(|key| (key.clone(), timestamp)).collect();
    let found: HashMap<_, _> = consumer.offsets_for_times(&times).await?.into_iter().collect();
    for key in input {
        if let Some(found) = found.get(key).cloned().flatten() {
            consumer.seek(key, found.offset)?;
            continue;
        }
        consumer.seek_to_end(std::slice::from_ref(key))?;
        output::line(format!(
            "Partition {} from topic {} is empty, without a committed record. Falling back to latest known offset.",
            key.partition, key.topic
        ))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_must_name_the_partitions_of_the_input() {
        let key = TopicPartition::new;
        let input = [key("clicks", 0), key("clicks", 1)];
        let named = |keys: &[TopicPartition]| keys.iter().map(|key| (key.clone(), 7)).collect();
        assert_eq!(
            check_input_offsets("f", &input, named(&input))
                .expect("all partitions are covered")
                .len(),
            2
        );
        for (keys, error) in [
            (&input[..1], "f has no offset for clicks-1"),
            (
                &[key("other", 0)][..],
                "f names other-0, which is not a partition of the --input-topics",
            ),
        ] {
            let rejected = check_input_offsets("f", &input, named(keys))
                .expect_err("should be rejected")
                .into_stop();
            assert!(rejected.err.ends_with(&format!("{error}\n")), "{}", rejected.err);
        }
    }
}
