//! Compares encodings and assignments with Kafka Streams 4.4.0. The recordings and the programs
//! that produced them are in `tests/golden/streams-assignor`.

use std::collections::BTreeMap;
use std::fmt::Write;

use bytes::Bytes;

use super::super::*;
use super::{keys, task};
use crate::task::TaskId;

const PROCESS: &str = "00112233-4455-6677-8899-aabbccddeeff";

fn process(text: &str) -> ProcessId {
    let digits = text.replace('-', "");
    let bits = u128::from_str_radix(&digits, 16).expect("a UUID");
    ProcessId(bits.to_be_bytes())
}

/// Returns the bytes recorded on the line that starts with `name`.
fn recorded(name: &str) -> Bytes {
    let lines = include_str!("../../../../../tests/golden/streams-assignor/bytes.txt").lines();
    let named = lines.filter_map(|line| line.split_once(' ')).find(|(found, _)| *found == name);
    let (_, digits) = named.expect("a recorded name");
    let byte = |index: usize| u8::from_str_radix(&digits[index..index + 2], 16).expect("digits");
    (0..digits.len()).step_by(2).map(byte).collect()
}

#[test]
fn subscriptions_have_kafkas_bytes() {
    let empty = SubscriptionInfo::new(process(PROCESS));
    assert_eq!(empty.process_id.to_string(), PROCESS);
    let full = SubscriptionInfo {
        user_endpoint: Some("localhost:8080".to_owned()),
        task_offset_sums: [
            (task("0_1"), RUNNING),
            (task("1_0"), 300),
            (task("1_2"), UNKNOWN_OFFSET_SUM),
        ]
        .into(),
        unique_field: 7,
        error_code: error_code::SHUTDOWN_REQUESTED,
        client_tags: [("cluster", "k8s1"), ("zone", "eu-1a")]
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into(),
        ..empty.clone()
    };
    for (name, info) in [("subscription.empty", empty), ("subscription.full", full)] {
        let bytes = recorded(name);
        assert_eq!(info.encode(), bytes, "{name}");
        assert_eq!(SubscriptionInfo::decode(&bytes).expect("valid"), info, "{name}");
        for length in 0..bytes.len() {
            assert!(SubscriptionInfo::decode(&bytes.slice(..length)).is_err(), "{name}: {length}");
        }
    }
}

#[test]
fn assignments_have_kafkas_bytes() {
    let host = |host: &str, port| HostInfo { host: host.to_owned(), port };
    let full = AssignmentInfo {
        active_tasks: vec![task("0_1"), task("0_1"), task("2_0")],
        standby_tasks: [(task("1_0"), keys("in-0"))].into(),
        partitions_by_host: [(host("one", 80), keys("in-1")), (host("two", 81), keys("in-0"))]
            .into(),
        standby_partitions_by_host: [(host("one", 80), keys("in-0"))].into(),
        next_rebalance_ms: Some(1_700_000_000_000),
        ..AssignmentInfo::default()
    };
    let rejected = AssignmentInfo {
        error_code: error_code::INCOMPLETE_SOURCE_TOPIC_METADATA,
        ..AssignmentInfo::default()
    };
    let infos = [
        ("assignment.empty", AssignmentInfo::default()),
        ("assignment.full", full),
        ("assignment.error", rejected),
    ];
    for (name, info) in infos {
        let bytes = recorded(name);
        assert_eq!(info.encode(), bytes, "{name}");
        assert_eq!(AssignmentInfo::decode(&bytes).expect("valid"), info, "{name}");
        for length in 0..bytes.len() {
            assert!(AssignmentInfo::decode(&bytes.slice(..length)).is_err(), "{name}: {length}");
        }
    }
}

#[test]
fn tasks_are_assigned_as_kafka_assigns_them() {
    let text = include_str!("../../../../../tests/golden/streams-assignor/cases.txt");
    let cases: Vec<&str> = text.split("case ").filter(|case| !case.is_empty()).collect();
    assert!(cases.len() >= 100);
    let mut different = String::new();
    for case in &cases {
        let (input, expected) = case.split_at(case.find("probing").expect("a result"));
        let found = replay(input);
        let mut expected: Vec<&str> = expected.lines().collect();
        expected.sort_unstable();
        let expected = expected.join("\n");
        if found != expected {
            let _ = write!(different, "case {input}expected\n{expected}\nfound\n{found}\n\n");
        }
    }
    assert!(different.is_empty(), "{different}");
}

/// Assigns the tasks in a recorded case and returns the result in the recording's format.
fn replay(input: &str) -> String {
    let mut lines = input.lines();
    let first = lines.next().expect("settings");
    let settings: BTreeMap<&str, &str> =
        first.split(' ').filter_map(|setting| setting.split_once('=')).collect();
    let number = |name: &str| settings[name].parse::<i64>().expect("a number");
    let config = AssignmentConfig {
        num_standby_replicas: number("standbys") as usize,
        max_warmup_replicas: number("warmups") as usize,
        acceptable_recovery_lag: number("lag"),
        rack_aware_assignment_tags: list(settings["tags"]).map(str::to_owned).collect(),
        ..AssignmentConfig::default()
    };
    let tasks = lines.next().and_then(|line| line.strip_prefix("tasks ")).expect("tasks");
    let tasks = GroupedTasks { tasks: list(tasks).map(grouped).collect() };
    let members = lines.flat_map(members).collect();
    let assignment = assign(&tasks, &ClientState::of_members(members), &config);
    let mut found = vec![format!("probing {}", assignment.needs_rebalance)];
    for (id, member) in assignment.members {
        let active = format_tasks(member.info.active_tasks);
        found.push(format!(
            "member {id} {active} {}",
            format_tasks(member.info.standby_tasks.into_keys())
        ));
    }
    found.sort_unstable();
    found.join("\n")
}

/// Splits a list such as `1,2`. `-` is the empty list.
fn list(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').filter(|entry| *entry != "-")
}

fn format_tasks(tasks: impl IntoIterator<Item = TaskId>) -> String {
    let names: Vec<String> = tasks.into_iter().map(|task| task.to_string()).collect();
    if names.is_empty() { "-".to_owned() } else { names.join(",") }
}

/// Parses a stateful task with its changelog end offset (`0_1=1234`) or a stateless task (`0_1`).
/// Each task reads one partition, whose name sorts in task order.
fn grouped(entry: &str) -> (TaskId, GroupedTask) {
    let (name, end) = entry.split_once('=').map_or((entry, None), |(name, end)| (name, Some(end)));
    let partitions = keys(&name.replace('_', "-"));
    let end_offset_sum = end.map(|end| end.parse().expect("an offset"));
    let changelogs = end.iter().flat_map(|_| partitions.clone()).collect();
    (task(name), GroupedTask { partitions, changelogs, end_offset_sum })
}

/// Parses the members in a line of the form `client UUID TAGS MEMBER:OFFSETS …`.
fn members(line: &str) -> Vec<Member> {
    let words: Vec<&str> = line.split(' ').collect();
    let [_, id, tags, threads @ ..] = &words[..] else { panic!("expected a client line: {line}") };
    let pair = |entry: &str| {
        let (key, value) = entry.split_once('=').expect("key=value");
        (key.to_owned(), value.to_owned())
    };
    let client_tags: BTreeMap<String, String> = list(tags).map(pair).collect();
    let member = |thread: &&str| {
        let (name, sums) = thread.split_once(':').expect("member:offsets");
        let sums =
            list(sums).map(pair).map(|(name, sum)| (task(&name), sum.parse().expect("an offset")));
        let subscription = SubscriptionInfo {
            task_offset_sums: sums.collect(),
            client_tags: client_tags.clone(),
            ..SubscriptionInfo::new(process(id))
        };
        Member { id: name.to_owned(), owned: Vec::new(), subscription }
    };
    threads.iter().map(member).collect()
}
