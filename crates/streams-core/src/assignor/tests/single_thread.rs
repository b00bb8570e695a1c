//! Assignments with `ottla.assignment.single.thread`.

use super::*;

const INPUTS: &str = "in-0 in-1 shuffled-0 shuffled-1";

/// Returns two stateless tasks, and two stateful tasks with 100 changelog records each.
fn tasks() -> GroupedTasks {
    let ids = ["0_0", "0_1", "1_0", "1_1"].map(task);
    let grouped = |(id, input): (TaskId, Partition)| {
        let changelogs = if &*input.0 == "in" { Vec::new() } else { vec![("log".into(), input.1)] };
        (id, GroupedTask { partitions: vec![input], changelogs, end_offset_sum: Some(100) })
    };
    GroupedTasks { tasks: ids.into_iter().zip(keys(INPUTS)).map(grouped).collect() }
}

/// Creates a member whose process is named by the first letter of its ID.
fn member(id: &str, owned: &str, offset_sum: i64) -> Member {
    let mut subscription = SubscriptionInfo::new(ProcessId([id.as_bytes()[0]; 16]));
    subscription.task_offset_sums = ["1_0", "1_1"].map(|id| (task(id), offset_sum)).into();
    Member { id: id.to_owned(), owned: keys(owned), subscription }
}

/// Returns the members that have tasks, each with its number of active and standby tasks.
fn assigned(members: Vec<Member>) -> Vec<String> {
    let config =
        AssignmentConfig { is_single_thread: true, num_standby_replicas: 1, ..Default::default() };
    assigned_with(members, &config)
}

fn assigned_with(members: Vec<Member>, config: &AssignmentConfig) -> Vec<String> {
    let assignment = assign(&tasks(), &ClientState::of_members(members), config);
    let describe = |(id, member): (String, MemberAssignment)| {
        let active = member.partitions.len();
        let standby = member.info.standby_tasks.len();
        (active + standby > 0).then(|| format!("{id}: {active} active, {standby} standby"))
    };
    assignment.members.into_iter().filter_map(describe).collect()
}

#[test]
fn thread_keeps_all_tasks_when_others_join() {
    let members = vec![member("a1", "", 100), member("b1", "", 0), member("b2", INPUTS, RUNNING)];
    assert_eq!(assigned(members), ["a1: 0 active, 2 standby", "b2: 4 active, 0 standby"]);
}

#[test]
fn process_with_the_least_to_restore_takes_over() {
    let members =
        vec![member("a1", "", UNKNOWN_OFFSET_SUM), member("b1", "", 10), member("c1", "", 90)];
    assert_eq!(assigned(members), ["b1: 0 active, 2 standby", "c1: 4 active, 0 standby"]);
}

#[test]
fn applications_spread_over_the_processes_that_have_restored_their_state() {
    let outcomes = |owned, offset_sum| {
        let assign = |number: i32| {
            let config = AssignmentConfig {
                is_single_thread: true,
                spread_key: Some(format!("application-{number}")),
                acceptable_recovery_lag: 10,
                ..Default::default()
            };
            let members = vec![member("a1", owned, RUNNING), member("b1", "", offset_sum)];
            assigned_with(members, &config).join("; ")
        };
        Vec::from_iter((0..20).map(assign).collect::<std::collections::BTreeSet<_>>())
    };
    let stays = "a1: 4 active, 0 standby";
    assert_eq!(outcomes(INPUTS, 0), [stays, "a1: 4 active, 0 standby; b1: 0 active, 2 standby"]);
    // The owner releases the tasks first, and the next rebalance assigns them.
    assert_eq!(outcomes(INPUTS, 95), [stays, "b1: 0 active, 2 standby"]);
    assert_eq!(outcomes("", 95), [stays, "b1: 4 active, 0 standby"]);
}
