//! Formats the `--describe` tables. Performs no I/O.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use ottla_client::TopicPartition;
use ottla_client::admin::{GroupDescription, GroupMember, SharePartitionOffset};

/// Placeholder for an empty cell.
const EMPTY_CELL: &str = "-";

/// Formats the start offset and lag of each partition.
pub(super) fn offsets(
    group: &str,
    rows: &[(TopicPartition, Option<SharePartitionOffset>)],
    is_verbose: bool,
) -> String {
    let group_width = width([group].into_iter());
    let topic_width = width(rows.iter().map(|(key, _)| &*key.topic));
    let mut table = String::from("\n");
    let mut line =
        |group: &str, topic: &str, partition: &str, epoch: &str, offset: &str, lag: &str| {
            let _ = write!(table, "{group:<group_width$} {topic:<topic_width$} {partition:<10} ");
            if is_verbose {
                let _ = write!(table, "{epoch:<13} ");
            }
            let _ = writeln!(table, "{offset:<13} {lag}");
        };
    line("GROUP", "TOPIC", "PARTITION", "LEADER-EPOCH", "START-OFFSET", "LAG");
    let text =
        |number: Option<i64>| number.map_or(EMPTY_CELL.to_owned(), |number| number.to_string());
    for (key, offset) in rows {
        let epoch = offset.as_ref().and_then(|offset| offset.leader_epoch);
        let start = offset.as_ref().map(|offset| offset.start_offset);
        let lag = offset.as_ref().and_then(|offset| offset.lag);
        let partition = key.partition.to_string();
        let epoch = text(epoch.map(i64::from));
        line(group, &key.topic, &partition, &epoch, &text(start), &text(lag));
    }
    table
}

/// Formats the members and their assignments.
pub(super) fn members(group: &str, members: &[GroupMember], is_verbose: bool) -> String {
    let widths = [
        width([group].into_iter()),
        width(members.iter().map(|member| member.member_id.as_str())),
        width(members.iter().map(|member| member.host.as_str())),
        width(members.iter().map(|member| member.client_id.as_str())),
    ];
    let mut table = String::from("\n");
    let mut line = |cells: [&str; 4], count: &str, epoch: &str, assignment: &str| {
        for (cell, width) in cells.into_iter().zip(widths) {
            let _ = write!(table, "{cell:<width$} ");
        }
        let _ = write!(table, "{count:<12} ");
        if is_verbose {
            let _ = write!(table, "{epoch:<13} ");
        }
        let _ = writeln!(table, "{assignment}");
    };
    let headers = ["GROUP", "CONSUMER-ID", "HOST", "CLIENT-ID"];
    line(headers, "#PARTITIONS", "MEMBER-EPOCH", "ASSIGNMENT");
    for member in members {
        let count = member.assignment.partitions.len().to_string();
        let epoch = member.member_epoch.map_or(EMPTY_CELL.to_owned(), |epoch| epoch.to_string());
        let assignment = assignment(&member.assignment.partitions);
        let cells = [group, &member.member_id, &member.host, &member.client_id];
        line(cells, &count, &epoch, &assignment);
    }
    table
}

/// Formats partitions as `topic:0,1;other:0`.
fn assignment(partitions: &[TopicPartition]) -> String {
    let mut topics: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for key in partitions {
        topics.entry(&key.topic).or_default().push(key.partition.to_string());
    }
    if topics.is_empty() {
        return EMPTY_CELL.to_owned();
    }
    let topics =
        topics.into_iter().map(|(topic, indexes)| format!("{topic}:{}", indexes.join(",")));
    topics.collect::<Vec<_>>().join(";")
}

/// Formats a group's state.
pub(super) fn state(group: &GroupDescription, is_verbose: bool) -> String {
    let node = &group.coordinator;
    let coordinator = format!("{}:{}  ({})", node.host, node.port, node.id);
    let group_width = width([group.group_id.as_str()].into_iter());
    let coordinator_width = coordinator.chars().count().max(25);
    let mut table = String::from("\n");
    let mut line = |cells: [&str; 6]| {
        let [id, coordinator, state, epoch, assignment_epoch, members] = cells;
        let _ = write!(table, "{id:<group_width$} {coordinator:<coordinator_width$} {state:<15} ");
        if is_verbose {
            let _ = write!(table, "{epoch:<12} {assignment_epoch:<17} ");
        }
        let _ = writeln!(table, "{members}");
    };
    line(["GROUP", "COORDINATOR (ID)", "STATE", "GROUP-EPOCH", "ASSIGNMENT-EPOCH", "#MEMBERS"]);
    let text = |epoch: Option<i32>| epoch.map_or(EMPTY_CELL.to_owned(), |epoch| epoch.to_string());
    let epoch = text(group.group_epoch);
    let assignment_epoch = text(group.assignment_epoch);
    let members = group.members.len().to_string();
    line([&group.group_id, &coordinator, &group.state, &epoch, &assignment_epoch, &members]);
    table
}

/// Returns the width of the widest cell, or 15 if that is larger.
fn width<'a>(cells: impl Iterator<Item = &'a str>) -> usize {
    cells.map(|cell| cell.chars().count()).fold(15, usize::max)
}

/// The expected tables come from `kafka-share-groups.sh` in Apache Kafka 4.4.0.
#[cfg(test)]
mod tests {
    use ottla_client::admin::MemberPartitions;

    use super::*;

    #[test]
    fn partitions_without_a_start_offset_have_none() {
        let offset = SharePartitionOffset { start_offset: 4, leader_epoch: Some(0), lag: Some(6) };
        let rows =
            [(TopicPartition::new("t1", 0), Some(offset)), (TopicPartition::new("t2", 0), None)];
        assert_eq!(
            offsets("sg", &rows, false),
            "\n\
             GROUP           TOPIC           PARTITION  START-OFFSET  LAG\n\
             sg              t1              0          4             6\n\
             sg              t2              0          -             -\n"
        );
        assert_eq!(
            offsets("sg", &rows, true),
            "\n\
             GROUP           TOPIC           PARTITION  LEADER-EPOCH  START-OFFSET  LAG\n\
             sg              t1              0          0             4             6\n\
             sg              t2              0          -             -             -\n"
        );
    }

    #[test]
    fn members_have_their_partitions() {
        let partitions = [("t1", 0), ("t1", 1), ("t2", 0)];
        let partitions = partitions.map(|(topic, index)| TopicPartition::new(topic, index));
        let member = GroupMember {
            member_id: "etahkvchTEyiDQK1D6MeLQ".to_owned(),
            instance_id: None,
            rack_id: None,
            client_id: "one".to_owned(),
            host: "/127.0.0.1".to_owned(),
            member_epoch: Some(3),
            is_classic: None,
            subscription: Vec::new(),
            assignment: MemberPartitions { partitions: partitions.to_vec(), ..Default::default() },
            target_assignment: None,
        };
        assert_eq!(
            members("sg", std::slice::from_ref(&member), false),
            "\n\
             GROUP           CONSUMER-ID            HOST            CLIENT-ID       #PARTITIONS  ASSIGNMENT\n\
             sg              etahkvchTEyiDQK1D6MeLQ /127.0.0.1      one             3            t1:0,1;t2:0\n"
        );
        assert_eq!(
            members("sg", &[member], true),
            "\n\
             GROUP           CONSUMER-ID            HOST            CLIENT-ID       #PARTITIONS  MEMBER-EPOCH  ASSIGNMENT\n\
             sg              etahkvchTEyiDQK1D6MeLQ /127.0.0.1      one             3            3             t1:0,1;t2:0\n"
        );
    }
}
