//! `--reset-offsets`: computes a group's new offsets, and commits them with `--execute`.

use std::collections::{BTreeSet, HashMap};
use std::time::{SystemTime, UNIX_EPOCH};

use ottla_client::TopicPartition;
use ottla_client::admin::{Admin, CommittedOffset, OffsetAndMetadata, OffsetSpec};
use ottla_java::duration::parse_duration;
use ottla_java::order::sort_as_hash_map;
use ottla_tool_options::files;
use ottla_tool_options::options::Options;
use ottla_tool_options::output;
use ottla_wire::ErrorCode;

use super::csv::{self, Line};
use super::{list, options as rules};
use crate::datetime;
use crate::group_tools::error::{GroupCommandError, print_error};
use crate::group_tools::partitions;

/// A group's new offsets.
pub(crate) type ResetPlan = Vec<(TopicPartition, i64)>;

/// Runs the action.
pub(super) async fn reset(admin: &Admin, options: &Options<'_>) -> Result<(), GroupCommandError> {
    let mut selected = list::selected_groups(admin, options).await?;
    sort_as_hash_map(&mut selected, |group| group);
    let mut plans = Vec::new();
    for (group, described) in
        admin.describe_groups(&selected).await.map_err(GroupCommandError::wrapped)?
    {
        let state = match described {
            Ok(description) => description.state,
            // Offsets can be set before a group has ever had a member.
            Err(error) if error.code == ErrorCode::GroupIdNotFound => "Dead".to_owned(),
            Err(error) => return Err(GroupCommandError::wrapped(error)),
        };
        let plan = if matches!(state.as_str(), "Empty" | "Dead") {
            reset_inactive(admin, options, &group).await?
        } else {
            print_error(&format!(
                "Assignments can only be reset if the group '{group}' is inactive, but the current state is {state}."
            ))?;
            ResetPlan::new()
        };
        plans.push((group, plan));
    }
    if options.has("export") {
        return Ok(output::line(format_csv(&plans, options.values("group").len() == 1))?);
    }
    Ok(output::line(table(&plans))?)
}

async fn reset_inactive(
    admin: &Admin,
    options: &Options<'_>,
    group: &str,
) -> Result<ResetPlan, GroupCommandError> {
    let scope = scope(admin, options, group).await?;
    plan_and_commit(admin, options, group, scope).await
}

/// Computes the new offsets for `scope`, and commits them if `--execute` is given.
pub(crate) async fn plan_and_commit(
    admin: &Admin,
    options: &Options<'_>,
    group: &str,
    scope: Vec<TopicPartition>,
) -> Result<ResetPlan, GroupCommandError> {
    check(admin, &scope).await?;
    let mut plan = plan(admin, options, group, scope).await?;
    sort_as_hash_map(&mut plan, |(key, _)| key);
    if options.has("execute") {
        let commits: Vec<_> = plan
            .iter()
            .map(|(key, offset)| {
                let commit = OffsetAndMetadata { offset: *offset, ..OffsetAndMetadata::default() };
                (key.clone(), commit)
            })
            .collect();
        let results =
            admin.alter_group_offsets(group, &commits).await.map_err(GroupCommandError::plain)?;
        for (_, result) in results {
            result.map_err(GroupCommandError::plain)?;
        }
    }
    Ok(plan)
}

/// Returns the partitions selected on the command line.
async fn scope(
    admin: &Admin,
    options: &Options<'_>,
    group: &str,
) -> Result<Vec<TopicPartition>, GroupCommandError> {
    if options.has("all-topics") {
        let committed = partitions::committed(admin, group).await?;
        let mut keys: Vec<TopicPartition> = committed.into_keys().collect();
        keys.sort();
        return Ok(keys);
    }
    if !options.has("topic") {
        let message = "One of the reset scopes should be defined: --all-topics, --topic.";
        let is_from_file = options.has("from-file");
        return if is_from_file {
            Ok(Vec::new())
        } else {
            Err(GroupCommandError::Usage(message.to_owned()))
        };
    }
    expand_topic_arguments(admin, options.values("topic")).await
}

/// Expands `topic` and `topic:0,1` arguments to partitions, without duplicates.
pub(crate) async fn expand_topic_arguments(
    admin: &Admin,
    arguments: &[String],
) -> Result<Vec<TopicPartition>, GroupCommandError> {
    let mut keys = BTreeSet::new();
    let (listed, whole): (Vec<&String>, Vec<&String>) =
        arguments.iter().partition(|argument| argument.contains(':'));
    for argument in listed {
        keys.extend(partitions::parse(argument)?);
    }
    keys.extend(whole_topics(admin, &whole).await?);
    Ok(keys.into_iter().collect())
}

/// Returns all partitions of the given topics.
pub(crate) async fn whole_topics(
    admin: &Admin,
    topics: &[&String],
) -> Result<Vec<TopicPartition>, GroupCommandError> {
    let mut keys = Vec::new();
    let topics = topics.iter().map(|topic| topic.as_str());
    for (topic, partitions) in partitions::describe(admin, topics, GroupCommandError::plain).await?
    {
        let indexes = partitions.into_iter().map(|partition| partition.partition);
        keys.extend(indexes.map(|index| TopicPartition::new(topic.as_str(), index)));
    }
    Ok(keys)
}

/// Checks that the partitions exist and have a leader.
pub(crate) async fn check(
    admin: &Admin,
    scope: &[TopicPartition],
) -> Result<(), GroupCommandError> {
    let topics = scope.iter().map(|key| &*key.topic);
    let mut known = HashMap::new();
    for (topic, partitions) in
        partitions::describe(admin, topics, GroupCommandError::wrapped).await?
    {
        for partition in partitions {
            let key = TopicPartition::new(topic.as_str(), partition.partition);
            known.insert(key, partition.leader.is_some());
        }
    }
    let names = |state: Option<bool>| {
        let keys = scope.iter().filter(|key| known.get(key).copied() == state);
        keys.map(ToString::to_string).collect::<Vec<_>>().join(",")
    };
    let missing = names(None);
    let leaderless = names(Some(false));
    if !missing.is_empty() {
        return Err(GroupCommandError::Runtime(format!(
            "The partitions \"{missing}\" do not exist"
        )));
    }
    if !leaderless.is_empty() {
        return Err(GroupCommandError::Runtime(format!(
            "The partitions \"{leaderless}\" have no leader"
        )));
    }
    Ok(())
}

/// Computes the new offsets for the partitions in `scope`.
async fn plan(
    admin: &Admin,
    options: &Options<'_>,
    group: &str,
    scope: Vec<TopicPartition>,
) -> Result<ResetPlan, GroupCommandError> {
    let number =
        |name| options.number::<i64>(name).map_err(|exit| GroupCommandError::Runtime(exit.err));
    if let Some(offset) = number("to-offset")? {
        let requested = scope.into_iter().map(|key| (key, offset)).collect();
        return clamp_to_log(admin, requested).await;
    }
    for (name, spec) in [("to-earliest", OffsetSpec::Earliest), ("to-latest", OffsetSpec::Latest)] {
        if options.has(name) {
            return Ok(partitions::offsets(admin, &scope, spec).await?.into_iter().collect());
        }
    }
    if let Some(shift) = number("shift-by")? {
        let committed = partitions::committed(admin, group).await?;
        return clamp_to_log(admin, shifted(scope, &committed, shift)?).await;
    }
    if let Some(text) = options.value("to-datetime")? {
        let timestamp = datetime::parse_datetime(text).map_err(|error| {
            GroupCommandError::Runtime(format!("java.text.ParseException: {error}"))
        })?;
        return at_timestamp(admin, scope, timestamp).await;
    }
    if let Some(text) = options.value("by-duration")? {
        let duration = parse_duration(text).map_err(GroupCommandError::Runtime)?;
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let now = i64::try_from(since.as_millis()).unwrap_or(i64::MAX);
        return at_timestamp(admin, scope, now.saturating_sub(duration)).await;
    }
    if let Some(path) = options.value("from-file")? {
        let is_single = options.values("group").len() == 1;
        return from_file(admin, path, group, is_single).await;
    }
    if options.has("to-current") {
        let committed = partitions::committed(admin, group).await?;
        return current(admin, scope, &committed).await;
    }
    Err(rules::missing_scenario_error(options).into())
}

fn shifted(
    scope: Vec<TopicPartition>,
    committed: &HashMap<TopicPartition, CommittedOffset>,
    shift: i64,
) -> Result<ResetPlan, GroupCommandError> {
    let shifted = scope.into_iter().map(|key| match committed.get(&key) {
        Some(current) => {
            let offset = current.offset.saturating_add(shift);
            Ok((key, offset))
        }
        None => Err(GroupCommandError::Usage(format!(
            "Cannot shift offset for partition {key} since there is no current committed offset"
        ))),
    });
    shifted.collect()
}

/// Clamps offsets to the range from the log start offset to the log end offset, and warns about
/// each change.
pub(crate) async fn clamp_to_log(
    admin: &Admin,
    requested: ResetPlan,
) -> Result<ResetPlan, GroupCommandError> {
    let keys: Vec<TopicPartition> = requested.iter().map(|(key, _)| key.clone()).collect();
    let starts = partitions::offsets(admin, &keys, OffsetSpec::Earliest).await?;
    let ends = partitions::offsets(admin, &keys, OffsetSpec::Latest).await?;
    let clamped = requested.into_iter().map(|(key, offset)| {
        let fits = match (starts.get(&key), ends.get(&key)) {
            (_, Some(end)) if offset > *end => ("higher than latest", *end),
            (Some(start), _) if offset < *start => ("lower than earliest", *start),
            _ => return (key, offset),
        };
        let (relation, limit) = fits;
        let message = format!(
            "New offset ({offset}) is {relation} offset for topic partition {key}. Value will be set to {limit}."
        );
        output::log_warn(message, "org.apache.kafka.tools.GroupOffsetsResetter");
        (key, limit)
    });
    Ok(clamped.collect())
}

pub(crate) async fn at_timestamp(
    admin: &Admin,
    scope: Vec<TopicPartition>,
    timestamp: i64,
) -> Result<ResetPlan, GroupCommandError> {
    let mut found: ResetPlan = partitions::offsets(admin, &scope, OffsetSpec::Timestamp(timestamp))
        .await?
        .into_iter()
        .collect();
    found.sort();
    sort_as_hash_map(&mut found, |(key, _)| key);
    let (mut plan, missing): (ResetPlan, ResetPlan) =
        found.into_iter().partition(|(_, offset)| *offset >= 0);
    for (key, _) in &missing {
        output::line(format!(
            "\nWarn: Partition {} from topic {} is empty. Falling back to latest known offset.",
            key.partition, key.topic
        ))?;
    }
    let missing: Vec<TopicPartition> = missing.into_iter().map(|(key, _)| key).collect();
    plan.extend(partitions::offsets(admin, &missing, OffsetSpec::Latest).await?);
    Ok(plan)
}

async fn current(
    admin: &Admin,
    scope: Vec<TopicPartition>,
    committed: &HashMap<TopicPartition, CommittedOffset>,
) -> Result<ResetPlan, GroupCommandError> {
    let (known, unknown): (Vec<TopicPartition>, Vec<TopicPartition>) =
        scope.into_iter().partition(|key| committed.contains_key(key));
    let offset = |key: TopicPartition| committed.get(&key).map(|current| (key, current.offset));
    let mut plan: ResetPlan = known.into_iter().filter_map(offset).collect();
    plan.extend(partitions::offsets(admin, &unknown, OffsetSpec::Latest).await?);
    Ok(plan)
}

pub(crate) async fn from_file(
    admin: &Admin,
    path: &str,
    group: &str,
    is_single: bool,
) -> Result<ResetPlan, GroupCommandError> {
    let text = files::text(path).map_err(|error| {
        let apache_message = format!("java.io.IOException: Unable to read file {path}");
        GroupCommandError::Runtime(error.message(&apache_message))
    })?;
    let lines = csv::read(&text, is_single)
        .map_err(|error| GroupCommandError::Runtime(format!("{path}, {error}")))?;
    let is_for_group = |line: &Line| line.group.as_deref().is_none_or(|named| named == group);
    let mut requested: HashMap<TopicPartition, i64> = HashMap::new();
    // The last line for a partition wins.
    requested
        .extend(lines.into_iter().filter(is_for_group).map(|line| (line.partition, line.offset)));
    if requested.is_empty() {
        print_error(&format!("No reset plan for group {group} found"))?;
        return Ok(ResetPlan::new());
    }
    let mut requested: ResetPlan = requested.into_iter().collect();
    requested.sort();
    clamp_to_log(admin, requested).await
}

pub(crate) fn format_csv(plans: &[(String, ResetPlan)], is_single: bool) -> String {
    let mut text = String::new();
    for (group, plan) in plans {
        for (partition, offset) in plan {
            let group = (!is_single).then(|| group.clone());
            text.push_str(&Line { group, partition: partition.clone(), offset: *offset }.text());
        }
    }
    text
}

pub(crate) fn table(plans: &[(String, ResetPlan)]) -> String {
    if plans.is_empty() {
        return String::new();
    }
    let longest = |lengths: &mut dyn Iterator<Item = usize>| lengths.fold(15, usize::max);
    let group_width = longest(&mut plans.iter().map(|(group, _)| group.chars().count()));
    let keys = plans.iter().flat_map(|(_, plan)| plan);
    let topic_width = longest(&mut keys.map(|(key, _)| key.topic.chars().count()));
    let mut text = format!(
        "\n{:<group_width$} {:<topic_width$} {:<10} NEW-OFFSET",
        "GROUP", "TOPIC", "PARTITION"
    );
    for (group, plan) in plans {
        for (key, offset) in plan {
            text.push_str(&format!(
                "\n{group:<group_width$} {:<topic_width$} {:<10} {offset}",
                key.topic, key.partition
            ));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plans() -> Vec<(String, ResetPlan)> {
        let key = TopicPartition::new;
        vec![
            ("another-quite-long-group-name".to_owned(), vec![(key("beta", 0), 0)]),
            ("empty-group".to_owned(), vec![(key("a.rather.long.topic.name", 1), 12)]),
            ("busy".to_owned(), Vec::new()),
        ]
    }

    #[test]
    fn plans_are_printed_as_kafka_prints_them() {
        assert_eq!(
            table(&plans()),
            "\n\
             GROUP                         TOPIC                    PARTITION  NEW-OFFSET\n\
             another-quite-long-group-name beta                     0          0\n\
             empty-group                   a.rather.long.topic.name 1          12"
        );
        assert_eq!(table(&[]), "");
        assert_eq!(table(&plans()[2..]), "\nGROUP           TOPIC           PARTITION  NEW-OFFSET");
        assert_eq!(
            format_csv(&plans(), false),
            "\"another-quite-long-group-name\",beta,0,0\nempty-group,a.rather.long.topic.name,1,12\n"
        );
        assert_eq!(format_csv(&plans()[1..], true), "a.rather.long.topic.name,1,12\n");
    }

    #[test]
    fn shift_is_relative_to_the_committed_offset() {
        let key = TopicPartition::new;
        let current = CommittedOffset { offset: 5, leader_epoch: None, metadata: String::new() };
        let committed = HashMap::from([(key("alpha", 0), current)]);
        let plan = shifted(vec![key("alpha", 0)], &committed, -7).expect("committed");
        assert_eq!(plan, [(key("alpha", 0), -2)]);
        let error = shifted(vec![key("alpha", 1)], &committed, 1);
        assert!(
            matches!(error, Err(GroupCommandError::Usage(message)) if message.contains("alpha-1"))
        );
    }
}
