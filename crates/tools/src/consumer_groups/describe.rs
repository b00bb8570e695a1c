//! `--describe`: shows each group's offsets and lag, members, or state.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::io::Write as _;

use ottla_client::TopicPartition;
use ottla_client::admin::{Admin, CommittedOffset, GroupDescription, GroupMember, OffsetSpec};
use ottla_tool_options::mode::Mode;
use ottla_tool_options::options::{EarlyExit, Options};

use super::tables::{self, Columns, MemberRow, OffsetRow, StateRow};
use super::{explanation, list};
use crate::group_tools::error::{GroupCommandError, print_error};
use crate::group_tools::partitions;

/// Runs the action.
pub(super) async fn describe(
    admin: &Admin,
    options: &Options<'_>,
) -> Result<(), GroupCommandError> {
    let selected = list::selected_groups(admin, options).await?;
    let mut groups = Vec::new();
    let needs_explanation =
        ["rebalances", "expiry", "rates"].iter().any(|option| options.has(option));
    let described = if needs_explanation {
        admin.explain_groups(&selected).await
    } else {
        admin.describe_groups(&selected).await
    };
    for (_, group) in described.map_err(GroupCommandError::with_class)? {
        groups.push(group.map_err(GroupCommandError::with_class)?);
    }
    groups.sort_by(|left, right| left.group_id.cmp(&right.group_id));
    if needs_explanation {
        for group in groups.iter().filter(|group| group.explanation.is_none()) {
            print_error(&explanation::unsupported_message(&group.group_id))?;
        }
    }
    let verbose = options.has("verbose");
    if options.has("rebalances") {
        for group in &groups {
            if let Some(explanation) = &group.explanation {
                print(&explanation::rebalances(&group.group_id, explanation))?;
            }
        }
    } else if options.has("members") {
        for group in &groups {
            let rows: Vec<MemberRow> =
                group.members.iter().map(|member| member_row(group, member)).collect();
            let shows = report_state(group, rows.len())?;
            let visible_rows = if shows { rows } else { Vec::new() };
            print(&tables::members(&group.group_id, &visible_rows, verbose))?;
        }
    } else if options.has("state") {
        for group in &groups {
            if report_state(group, 1)? {
                let totals = group.explanation.as_ref().filter(|_| options.has("rates"));
                let mut totals = totals.map(explanation::totals);
                if let Some((lag, _)) = totals.as_mut().filter(|_| includes_uncommitted()) {
                    let rows = offset_rows(admin, group).await?;
                    *lag = rows.iter().filter_map(OffsetRow::lag).sum::<i64>().to_string();
                }
                let row = StateRow { totals, ..state_row(group) };
                print(&tables::state(&group.group_id, &row, verbose))?;
            }
        }
    } else {
        let mut found = Vec::new();
        for group in &groups {
            found.push(offset_rows(admin, group).await?);
        }
        for (group, rows) in groups.iter().zip(found) {
            if report_state(group, rows.len())? {
                let has_explanation = group.explanation.is_some();
                let visible_rows = Columns {
                    leader_epoch: verbose,
                    rate: has_explanation && options.has("rates"),
                    expiry: has_explanation && options.has("expiry"),
                };
                print(&tables::offsets(&group.group_id, &rows, visible_rows))?;
            }
        }
    }
    Ok(())
}

/// Returns whether lag includes the partitions without a committed offset, which Apache's tool omits.
fn includes_uncommitted() -> bool {
    Mode::current() != Mode::Apache
}

fn print(table: &str) -> Result<(), EarlyExit> {
    Ok(std::io::stdout().lock().write_all(table.as_bytes())?)
}

/// Prints a notice if the group is not stable. Returns true if the table should be printed.
fn report_state(group: &GroupDescription, rows: usize) -> Result<bool, GroupCommandError> {
    let id = &group.group_id;
    let warn = |text: String| {
        // If standard error is closed, there is nowhere to report it.
        let _ = writeln!(std::io::stderr().lock(), "\n{text}");
    };
    match group.state.as_str() {
        "Dead" => print_error(&format!("Consumer group '{id}' does not exist."))?,
        "Empty" => warn(format!("Consumer group '{id}' has no active members.")),
        "PreparingRebalance" | "CompletingRebalance" | "Assigning" | "Reconciling" => {
            warn(format!("Warning: Consumer group '{id}' is rebalancing."));
        }
        "Stable" => {}
        other => {
            return Err(GroupCommandError::Runtime(format!(
                "Expected a valid consumer group state, but found '{other}'."
            )));
        }
    }
    Ok(group.state != "Dead" && rows > 0)
}

fn member_row(group: &GroupDescription, member: &GroupMember) -> MemberRow {
    let target = member.target_assignment.as_ref();
    MemberRow {
        member_id: member.member_id.clone(),
        instance_id: member.instance_id.clone().unwrap_or_default(),
        host: member.host.clone(),
        client_id: member.client_id.clone(),
        epoch: member.member_epoch,
        assignment: member.assignment.partitions.clone(),
        target_epoch: group.assignment_epoch,
        target: target.map(|target| target.partitions.clone()).unwrap_or_default(),
        is_upgraded: member.is_classic.map(|is_classic| !is_classic),
    }
}

fn state_row(group: &GroupDescription) -> StateRow {
    let node = &group.coordinator;
    StateRow {
        coordinator: format!("{}:{}  ({})", node.host, node.port, node.id),
        assignor: group.assignor.clone(),
        state: group.state.clone(),
        epoch: group.group_epoch,
        assignment_epoch: group.assignment_epoch,
        members: group.members.len(),
        totals: None,
    }
}

/// Returns the rows for assigned partitions, starting with the member that has the most, followed
/// by unassigned partitions.
async fn offset_rows(
    admin: &Admin,
    group: &GroupDescription,
) -> Result<Vec<OffsetRow>, GroupCommandError> {
    let committed = partitions::committed(admin, &group.group_id).await?;
    let mut readers: Vec<&GroupMember> =
        group.members.iter().filter(|member| !member.assignment.partitions.is_empty()).collect();
    readers.sort_by_key(|member| std::cmp::Reverse(member.assignment.partitions.len()));
    let mut keys = Vec::new();
    for member in &readers {
        let who = (member.member_id.clone(), member.host.clone(), member.client_id.clone());
        let mut assigned = member.assignment.partitions.clone();
        assigned.sort();
        keys.extend(assigned.into_iter().map(|key| (key, Some(who.clone()))));
    }
    let assigned: HashSet<&TopicPartition> = keys.iter().map(|(key, _)| key).collect();
    let topics = assigned.iter().copied().chain(committed.keys()).map(|key| &*key.topic);
    let has_leader = partitions_with_leader_flag(admin, topics).await?;
    let uncommitted = has_leader.keys().filter(|_| includes_uncommitted());
    let unassigned: BTreeSet<TopicPartition> = committed
        .keys()
        .chain(uncommitted)
        .filter(|key| !assigned.contains(key))
        .cloned()
        .collect();
    keys.extend(unassigned.into_iter().map(|key| (key, None)));

    let mut led: Vec<TopicPartition> = keys.iter().map(|(key, _)| key.clone()).collect();
    led.retain(|key| has_leader.get(key) != Some(&false));
    let mut starts = HashMap::new();
    if includes_uncommitted() {
        let unread: Vec<_> =
            led.iter().filter(|key| !committed.contains_key(*key)).cloned().collect();
        // The start offsets come first, so that none is beyond its end offset.
        starts = partitions::offsets(admin, &unread, OffsetSpec::Earliest).await?;
    }
    let ends = partitions::offsets(admin, &led, OffsetSpec::Latest).await?;
    let details = group.explanation.as_ref().map(explanation::offsets).unwrap_or_default();
    let row = |(key, member): (TopicPartition, _)| {
        let known = details.get(&key);
        let offset: Option<&CommittedOffset> = committed.get(&key);
        OffsetRow {
            leader_epoch: offset.and_then(|offset| offset.leader_epoch),
            offset: offset.map(|offset| offset.offset),
            start: starts.get(&key).copied(),
            end: ends.get(&key).copied(),
            member,
            rate: known.map(|known| explanation::rate(known.rate_millis)),
            expiry: known.map(explanation::expiry),
            partition: Some(key),
        }
    };
    Ok(keys.into_iter().map(row).collect())
}

/// Returns all partitions of the topics, each with whether it has a leader.
async fn partitions_with_leader_flag(
    admin: &Admin,
    topics: impl Iterator<Item = &str>,
) -> Result<HashMap<TopicPartition, bool>, GroupCommandError> {
    let mut has_leader = HashMap::new();
    for (topic, known) in partitions::describe(admin, topics, GroupCommandError::wrapped).await? {
        for partition in known {
            let key = TopicPartition::new(topic.as_str(), partition.partition);
            has_leader.insert(key, partition.leader.is_some());
        }
    }
    Ok(has_leader)
}
