//! Formats the `--describe` tables. Performs no I/O.

use std::fmt::Write as _;

use ottla_client::TopicPartition;
use ottla_client::admin::StreamsGroupDescription;
use ottla_wire::messages::streams_group_describe_response::{
    Assignment, DescribedGroup, Member, TaskIds,
};

/// Placeholder for an empty cell.
const EMPTY_CELL: &str = "-";
/// The minimum width of variable-width columns.
const WIDTH_MIN: usize = 15;

/// A partition with the group's progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct OffsetRow {
    pub partition: TopicPartition,
    pub offset: Option<i64>,
    pub leader_epoch: Option<i32>,
    pub end: i64,
    pub lag: i64,
}

fn width<'a>(texts: impl Iterator<Item = &'a str>) -> usize {
    texts.map(|text| text.chars().count()).fold(WIDTH_MIN, usize::max)
}

fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or_else(|| EMPTY_CELL.to_owned(), |value| value.to_string())
}

/// Formats the offsets for the partitions that tasks consume.
pub(super) fn offsets(group: &str, rows: &[OffsetRow], verbose: bool) -> String {
    let groups = width(std::iter::once(group));
    let topics = width(rows.iter().map(|row| &*row.partition.topic));
    let mut text = String::new();
    let mut line = |group: &str, topic: &str, partition: &str, rest: [&str; 4]| {
        let _ = write!(text, "{group:<groups$} {topic:<topics$} {partition:<10} ");
        let [offset, leader_epoch, end, lag] = rest;
        // Writing to a string can't fail.
        let _ = if verbose {
            writeln!(text, "{offset:<15} {leader_epoch:<15} {end:<15} {lag:<15}")
        } else {
            writeln!(text, "{lag}")
        };
    };
    let headers = ["CURRENT-OFFSET", "LEADER-EPOCH", "LOG-END-OFFSET", "OFFSET-LAG"];
    line("GROUP", "TOPIC", "PARTITION", headers);
    for row in rows {
        let offset = or_dash(row.offset);
        let epoch = or_dash(row.leader_epoch);
        let end = row.end.to_string();
        let lag = row.lag.to_string();
        let partition = row.partition.partition.to_string();
        line(group, &row.partition.topic, &partition, [&offset, &epoch, &end, &lag]);
    }
    text
}

/// Formats the members and their tasks.
pub(super) fn members(group: &DescribedGroup, verbose: bool) -> String {
    let groups = width(std::iter::once(group.group_id.as_str()));
    let ids = width(group.members.iter().map(|member| member.member_id.as_str()));
    let processes = width(group.members.iter().map(|member| member.process_id.as_str()));
    let clients = width(group.members.iter().map(|member| member.client_id.as_str()));
    let mut text = String::new();
    let mut line = |cells: [&str; 9]| {
        let [group, target_epoch, topology_epoch, id, protocol, epoch, process, client, tasks] =
            cells;
        let _ = write!(text, "{group:<groups$} ");
        let _ = if verbose {
            // The Apache tool prints no space before the member column.
            write!(
                text,
                "{target_epoch:<25} {topology_epoch:<15}{id:<ids$} {protocol:<15} {epoch:<15} "
            )
        } else {
            write!(text, "{id:<ids$} ")
        };
        let _ = writeln!(text, "{process:<processes$} {client:<clients$} {tasks}");
    };
    line([
        "GROUP",
        "TARGET-ASSIGNMENT-EPOCH",
        "TOPOLOGY-EPOCH",
        "MEMBER",
        "MEMBER-PROTOCOL",
        "MEMBER-EPOCH",
        "PROCESS",
        "CLIENT-ID",
        "ASSIGNMENTS",
    ]);
    let topology_epoch = group.topology.as_ref().map_or(0, |topology| topology.epoch).to_string();
    for member in &group.members {
        line([
            &group.group_id,
            &group.assignment_epoch.to_string(),
            &topology_epoch,
            &member.member_id,
            if member.is_classic { "classic" } else { "streams" },
            &member.member_epoch.to_string(),
            &member.process_id,
            &member.client_id,
            &tasks(member, verbose),
        ]);
    }
    text
}

fn tasks(member: &Member, verbose: bool) -> String {
    let mut text = String::new();
    let mut add = |prefix: &str, assignment: &Assignment| {
        for (role, tasks) in [
            ("ACTIVE", &assignment.active_tasks),
            ("STANDBY", &assignment.standby_tasks),
            ("WARMUP", &assignment.warmup_tasks),
        ] {
            if !tasks.is_empty() {
                let _ = write!(text, "{prefix}{role}: ");
                tasks.iter().for_each(|ids| text.push_str(&format_task_ids(ids)));
            }
        }
    };
    add("", &member.assignment);
    if verbose {
        add("TARGET-", &member.target_assignment);
    }
    text
}

fn format_task_ids(ids: &TaskIds) -> String {
    let partitions: Vec<String> = ids.partitions.iter().map(ToString::to_string).collect();
    format!("{}:[{}]; ", ids.subtopology_id, partitions.join(","))
}

/// Formats a group's state.
pub(super) fn state(description: &StreamsGroupDescription, verbose: bool) -> String {
    let group = &description.group;
    let node = &description.coordinator;
    let coordinator = format!("{}:{} ({})", node.host, node.port, node.id);
    let assignor = group.assignor_name.as_deref().unwrap_or_default();
    let groups = width(std::iter::once(group.group_id.as_str()));
    let coordinators = coordinator.chars().count().max(25);
    let assignors = width(std::iter::once(assignor));
    let mut text = String::new();
    let mut line = |group: &str, coordinator: &str, assignor: &str, rest: [&str; 4]| {
        let [state, epoch, target_epoch, members] = rest;
        let _ = write!(
            text,
            "{group:<groups$} {coordinator:<coordinators$} {assignor:<assignors$} {state:<25} "
        );
        let _ = if verbose {
            writeln!(text, "{epoch:<15} {target_epoch:<25} {members}")
        } else {
            writeln!(text, "{members}")
        };
    };
    let headers = ["STATE", "GROUP-EPOCH", "TARGET-ASSIGNMENT-EPOCH", "#MEMBERS"];
    line("GROUP", "COORDINATOR (ID)", "ASSIGNOR", headers);
    let epoch = group.group_epoch.to_string();
    let target = group.assignment_epoch.to_string();
    let members = group.members.len().to_string();
    line(&group.group_id, &coordinator, assignor, [&group.group_state, &epoch, &target, &members]);
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(id: &str, partitions: &[i32]) -> TaskIds {
        TaskIds {
            subtopology_id: id.to_owned(),
            partitions: partitions.to_vec(),
            ..TaskIds::default()
        }
    }

    #[test]
    fn members_have_their_tasks_by_role() {
        let member = Member {
            member_id: "m".to_owned(),
            process_id: "p".to_owned(),
            client_id: "c".to_owned(),
            member_epoch: 3,
            assignment: Assignment {
                active_tasks: vec![ids("0", &[0, 1]), ids("1", &[2])],
                standby_tasks: vec![ids("1", &[0])],
                ..Assignment::default()
            },
            ..Member::default()
        };
        let group = DescribedGroup {
            group_id: "app".to_owned(),
            assignment_epoch: 3,
            members: vec![member],
            ..DescribedGroup::default()
        };
        assert_eq!(
            members(&group, false),
            "GROUP           MEMBER          PROCESS         CLIENT-ID       ASSIGNMENTS\n\
             app             m               p               c               ACTIVE: 0:[0,1]; 1:[2]; STANDBY: 1:[0]; \n"
        );
        assert_eq!(
            members(&group, true).lines().next(),
            Some(
                "GROUP           TARGET-ASSIGNMENT-EPOCH   TOPOLOGY-EPOCH MEMBER          MEMBER-PROTOCOL MEMBER-EPOCH    \
                 PROCESS         CLIENT-ID       ASSIGNMENTS"
            )
        );
    }

    #[test]
    fn offsets_have_their_lag() {
        let row = OffsetRow {
            partition: TopicPartition::new("in", 0),
            offset: None,
            leader_epoch: None,
            end: 7,
            lag: 7,
        };
        assert_eq!(
            offsets("app", std::slice::from_ref(&row), false),
            "GROUP           TOPIC           PARTITION  OFFSET-LAG\napp             in              0          7\n"
        );
        let verbose = offsets("app", &[row], true);
        let last = "app             in              0          -               -               7               7              ";
        assert_eq!(verbose.lines().last(), Some(last));
    }
}
