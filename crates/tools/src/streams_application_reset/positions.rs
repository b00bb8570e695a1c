//! Resets the offsets of the application's group: input topics to a chosen position, and
//! intermediate topics to the end.

use std::collections::HashMap;
use std::time::{SystemTime, UNIX_EPOCH};

use ottla_client::{Consumer, TopicPartition};
use ottla_java::duration::parse_duration;
use ottla_java::order::{sort_as_hash_map, sort_as_sized_hash_map};
use ottla_tool_options::files;
use ottla_tool_options::mode::Mode;
use ottla_tool_options::options::Options;
use ottla_tool_options::output;

use super::offset_file::{self, Mistake};
use super::options::{number, text};
use super::trouble::Trouble;
use super::verb::unreadable;
use crate::moment;

/// Sets the offsets of input and intermediate topics. Returns false if any of the topics is not in
/// `existing`.
pub(super) async fn reset(
    mut consumer: Consumer,
    group: &str,
    options: &Options<'_>,
    existing: &[String],
) -> Result<bool, Trouble> {
    let input = options.texts("input-topics");
    let between = options.texts("intermediate-topics");
    if options.has("intermediate-topics") {
        output::deprecation(
            "WARN: `--intermediate-topics` is deprecated and will be removed in a future release",
        )?;
    }
    if input.is_empty() && between.is_empty() {
        output::line("No input or intermediate topics specified. Skipping seek.")?;
        return Ok(true);
    }
    if !input.is_empty() {
        output::line(format!("Reset-offsets for input topics [{}]", input.join(", ")))?;
    }
    if !between.is_empty() {
        output::line(format!("Seek-to-end for intermediate topics [{}]", between.join(", ")))?;
    }
    let (input, missing) = parted(input, existing);
    let mut are_found = missing.is_empty();
    if !missing.is_empty() {
        output::line("Following input topics are not found, skipping them")?;
        missing.iter().try_for_each(|topic| output::line(format!("Topic: {topic}")))?;
    }
    let (between, missing) = parted(between, existing);
    are_found &= missing.is_empty();
    if !missing.is_empty() {
        output::line("Following intermediate topics are not found, skipping them")?;
        missing.iter().try_for_each(|topic| output::line(format!("Topic:{topic}")))?;
    }
    if input.is_empty() && between.is_empty() {
        return Ok(are_found);
    }
    let input = partitions(&mut consumer, &input).await?;
    let mut between = partitions(&mut consumer, &between).await?;
    // A topic that is listed as both is treated as an input topic.
    between.retain(|key| !input.contains(key));
    let all = [&input[..], &between].concat();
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
    if !between.is_empty() {
        output::line(format!(
            "Following intermediate topics offsets will be reset to end (for consumer group {group})"
        ))?;
        between.iter().try_for_each(|key| output::line(format!("Topic: {}", key.topic)))?;
        consumer.seek_to_end(&between)?;
    }
    if !options.has("dry-run") {
        for key in &all {
            consumer.position(key).await?;
        }
        consumer.commit().await?;
    }
    output::line("Done.")?;
    Ok(are_found)
}

/// Splits `topics` into existing and missing topics.
fn parted(topics: &[String], existing: &[String]) -> (Vec<String>, Vec<String>) {
    topics.iter().cloned().partition(|topic| existing.contains(topic))
}

/// Returns the partitions of the topics in the iteration order of a Java `HashSet`.
async fn partitions(
    consumer: &mut Consumer,
    topics: &[String],
) -> Result<Vec<TopicPartition>, Trouble> {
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
) -> Result<(), Trouble> {
    if let Some(offset) = number(options, "to-offset")? {
        let mut wanted: Vec<_> = input.iter().map(|key| (key.clone(), offset)).collect();
        sort_as_sized_hash_map(&mut wanted, input.len(), |(key, _)| key);
        return seek_in_range(consumer, wanted).await;
    }
    if options.has("to-latest") {
        return Ok(consumer.seek_to_end(input)?);
    }
    if let Some(shift) = number(options, "shift-by")? {
        let mut wanted = Vec::new();
        for key in input {
            wanted.push((key.clone(), consumer.position(key).await?.saturating_add(shift)));
        }
        sort_as_sized_hash_map(&mut wanted, input.len(), |(key, _)| key);
        return seek_in_range(consumer, wanted).await;
    }
    if let Some(datetime) = text(options, "to-datetime")? {
        let timestamp = moment::parse_datetime(datetime)
            .map_err(|wrong| not_reset(Trouble::new("java.text.ParseException", wrong)))?;
        return seek_to_time(consumer, input, timestamp).await;
    }
    if let Some(duration) = text(options, "by-duration")? {
        let duration = parse_duration(duration)
            .map_err(|wrong| Trouble::new("java.time.format.DateTimeParseException", wrong))?;
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let now = i64::try_from(since.as_millis()).unwrap_or(i64::MAX);
        return seek_to_time(consumer, input, now.saturating_sub(duration)).await;
    }
    if let Some(path) = text(options, "from-file")? {
        let missing = format!("Unable to read file {path}");
        let file = files::text(path)
            .map_err(|error| not_reset(unreadable(&error, "java.io.IOException", &missing)))?;
        let wanted = offset_file::read(&file).map_err(|mistake| match mistake {
            Mistake::Format(wrong) => not_reset(Trouble::new("java.text.ParseException", wrong)),
            Mistake::Number(wrong) => Trouble::new("java.lang.NumberFormatException", wrong),
        })?;
        return seek_in_range(consumer, of_input(path, input, wanted)?).await;
    }
    Ok(consumer.seek_to_beginning(input)?)
}

/// Checks that the offsets from a file cover exactly the partitions of the input topics.
fn of_input(
    path: &str,
    input: &[TopicPartition],
    mut wanted: Vec<(TopicPartition, i64)>,
) -> Result<Vec<(TopicPartition, i64)>, Trouble> {
    let refused = |message| Err(Trouble::new("java.lang.IllegalArgumentException", message));
    if let Some((key, _)) = wanted.iter().find(|(key, _)| !input.contains(key)) {
        return refused(format!(
            "{path} names {key}, which is not a partition of the --input-topics"
        ));
    }
    if let Some(key) = input.iter().find(|key| wanted.iter().all(|(named, _)| named != *key)) {
        return refused(format!("{path} has no offset for {key}"));
    }
    sort_as_hash_map(&mut wanted, |(key, _)| key);
    Ok(wanted)
}

/// Prints the line that precedes an invalid file or date error in the Apache tool.
fn not_reset(trouble: Trouble) -> Trouble {
    if Mode::current() == Mode::Apache {
        output::plain_error("ERROR: Resetting offsets failed.");
    }
    trouble
}

/// Seeks to each offset, clamped to the range from the log start offset to the log end offset.
async fn seek_in_range(
    consumer: &mut Consumer,
    wanted: Vec<(TopicPartition, i64)>,
) -> Result<(), Trouble> {
    let keys: Vec<TopicPartition> = wanted.iter().map(|(key, _)| key.clone()).collect();
    let ends: HashMap<_, _> = consumer.end_offsets(&keys).await?.into_iter().collect();
    let starts: HashMap<_, _> = consumer.beginning_offsets(&keys).await?.into_iter().collect();
    for (key, offset) in wanted {
        let of = |offsets: &HashMap<_, i64>| offsets.get(&key).copied().unwrap_or(0);
        let start = of(&starts);
        let end = of(&ends);
        let (offset, relation) = match offset {
            offset if offset >= end => (end, Some(("higher than latest", offset))),
            offset if offset <= start => (start, Some(("lower than earliest", offset))),
            offset => (offset, None),
        };
        if let Some((relation, asked)) = relation {
            output::line(format!(
                "New offset ({asked}) is {relation} offset. Value will be set to {offset}"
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
) -> Result<(), Trouble> {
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
        assert_eq!(of_input("f", &input, named(&input)).expect("complete").len(), 2);
        for (keys, wrong) in [
            (&input[..1], "f has no offset for clicks-1"),
            (
                &[key("other", 0)][..],
                "f names other-0, which is not a partition of the --input-topics",
            ),
        ] {
            let refused = of_input("f", &input, named(keys)).expect_err("refused").into_stop();
            assert!(refused.err.ends_with(&format!("{wrong}\n")), "{}", refused.err);
        }
    }
}
