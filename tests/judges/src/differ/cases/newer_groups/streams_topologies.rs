//! StreamsGroupHeartbeat: rejected joins, and topologies whose topics are missing or incompatible.

use super::streams_requests::{
    Heartbeat, described, internal, join, joins, later, next_heartbeat, owning, reading,
    send_heartbeat, tasks,
};
use crate::differ::case::Case;
use crate::differ::cases::terms::{assignable_topic, some, text};
use ottla_wire::messages::MetadataRequest;
use ottla_wire::messages::metadata_request::MetadataRequestTopic;
use ottla_wire::messages::streams_group_heartbeat_request::{
    CopartitionGroup, KeyValue, Subtopology, TopicInfo, Topology,
};

const TWO: &str = "streamed-2";
const THREE: &str = "streamed-3";

pub fn cases() -> Vec<Case> {
    vec![rejections(), invalid_topologies(), internal_topics(), epochs()]
}

fn rejections() -> Case {
    let mut case = Case::new("heartbeats of streams groups that are refused");
    assignable_topic(&mut case, TWO, 2);
    let with = |subtopology| join("unstreamed", "m", vec![subtopology]);
    let good = || with(reading("0", &[TWO]));
    let requests = [
        ("nothing", Heartbeat::default()),
        ("no member id", Heartbeat { member_id: String::new(), ..good() }),
        ("no group id", Heartbeat { group_id: String::new(), ..good() }),
        ("a blank group id", Heartbeat { group_id: text(" "), ..good() }),
        ("an empty instance id", Heartbeat { instance_id: some(""), ..good() }),
        ("an empty rack", Heartbeat { rack_id: some(""), ..good() }),
        ("no rebalance time-out", Heartbeat { rebalance_timeout_ms: -1, ..good() }),
        ("no topology", Heartbeat { topology: None, ..good() }),
        ("no active tasks", Heartbeat { active_tasks: None, ..good() }),
        ("no standby tasks", Heartbeat { standby_tasks: None, ..good() }),
        ("no warm-up tasks", Heartbeat { warmup_tasks: None, ..good() }),
        ("active tasks", owning(good(), &[0])),
        ("standby tasks", Heartbeat { standby_tasks: Some(tasks(&[0])), ..good() }),
        ("warm-up tasks", Heartbeat { warmup_tasks: Some(tasks(&[0])), ..good() }),
        ("a topology later on", Heartbeat { member_epoch: 1, ..good() }),
        ("some tasks", Heartbeat { active_tasks: Some(Vec::new()), ..later("unstreamed", "m", 1) }),
        ("epoch -2 without an instance", later("unstreamed", "m", -2)),
        ("epoch -3", later("unstreamed", "m", -3)),
        ("a group that is not there", later("unstreamed", "m", 1)),
        ("leaves a group that is not there", later("unstreamed", "m", -1)),
        ("reads an internal topic of Kafka", with(reading("0", &["__consumer_offsets"]))),
        ("reads a topic with a wrong name", with(reading("0", &["a b"]))),
        (
            "reads by an expression",
            with(Subtopology { source_topic_regex: vec![text("s.*")], ..reading("0", &[]) }),
        ),
        (
            "counts the partitions of a changelog",
            with(Subtopology {
                state_changelog_topics: vec![internal("counted-changelog", 2)],
                ..reading("0", &[TWO])
            }),
        ),
        (
            "reads a repartition topic that nothing writes",
            with(Subtopology {
                repartition_source_topics: vec![internal("unwritten", 0)],
                ..reading("0", &[TWO])
            }),
        ),
    ];
    for (name, request) in requests {
        case.versions(name, move |_, _| request.clone());
    }
    for group in ["", "unstreamed"] {
        described(&mut case, &format!("as {group:?}"), group);
    }
    case
}

fn invalid_topologies() -> Case {
    let mut case = Case::new("streams groups whose topics do not fit");
    assignable_topic(&mut case, TWO, 2);
    assignable_topic(&mut case, THREE, 3);
    let joined = CopartitionGroup { source_topics: vec![0, 1], ..Default::default() };
    let topologies = [
        ("empty", Vec::new()),
        ("unequal", vec![reading("0", &[TWO, THREE])]),
        (
            "joined",
            vec![Subtopology { copartition_groups: vec![joined], ..reading("0", &[TWO, THREE]) }],
        ),
        ("early", vec![reading("0", &[TWO, "streamed-late"])]),
    ];
    for (group, subtopologies) in topologies {
        joins(&mut case, &format!("joins {group}"), join(group, "a", subtopologies));
        next_heartbeat(&mut case, &format!("goes on in {group}"), later(group, "a", 0));
        described(&mut case, group, group);
    }
    assignable_topic(&mut case, "streamed-late", 1);
    next_heartbeat(&mut case, "finds the topic", later("early", "a", 0));
    // Kafka's coordinator learns about a topic only after its partitions are available.
    case.steps.last_mut().expect("the heartbeat").until("memberEpoch", "3");
    described(&mut case, "with the topic", "early");
    case
}

fn internal_topics() -> Case {
    const GROUP: &str = "keeping";
    let mut case = Case::new("internal topics of streams groups");
    assignable_topic(&mut case, THREE, 3);
    let compacted =
        KeyValue { key: text("cleanup.policy"), value: text("compact"), ..Default::default() };
    let changelog =
        TopicInfo { topic_configs: vec![compacted], ..internal("keeping-sums-changelog", 0) };
    let subtopologies = vec![
        Subtopology {
            repartition_sink_topics: vec![text("keeping-repartition")],
            ..reading("0", &[THREE])
        },
        Subtopology {
            repartition_source_topics: vec![internal("keeping-repartition", 0)],
            state_changelog_topics: vec![changelog],
            ..reading("1", &[])
        },
    ];
    joins(&mut case, "joins", join(GROUP, "a", subtopologies));
    for topic in ["keeping-repartition", "keeping-sums-changelog"] {
        case.request(12, &format!("{topic} is created"), move |_| MetadataRequest {
            topics: Some(vec![MetadataRequestTopic { name: some(topic), ..Default::default() }]),
            allow_auto_topic_creation: false,
            ..Default::default()
        })
        .until("topics[0].errorCode", "0");
    }
    // The coordinator learns about a topic shortly after the broker does.
    assignable_topic(&mut case, "keeping-afterwards", 1);
    next_heartbeat(&mut case, "gets its tasks", later(GROUP, "a", 0));
    described(&mut case, "with its topics", GROUP);
    case
}

fn epochs() -> Case {
    const GROUP: &str = "versioned";
    let mut case = Case::new("topologies of streams groups that differ");
    assignable_topic(&mut case, TWO, 2);
    let with = |member: &str, epoch: i32, topic: &str| Heartbeat {
        topology: Some(Topology {
            epoch,
            subtopologies: vec![reading("0", &[topic])],
            ..Default::default()
        }),
        ..join(GROUP, member, Vec::new())
    };
    send_heartbeat(&mut case, "the first", with("a", 5, "streamed-never"));
    send_heartbeat(&mut case, "another with the same epoch", with("b", 5, TWO));
    send_heartbeat(&mut case, "another with a higher epoch", with("b", 6, TWO));
    send_heartbeat(&mut case, "another with a lower epoch", with("b", 4, TWO));
    described(&mut case, "with a stale member", GROUP);
    case
}
