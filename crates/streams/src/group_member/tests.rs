//! Compares our topology descriptions with the ones that Kafka Streams for the JVM sends, as
//! recorded in `group-topologies.txt`.

#[path = "../../tests/typed/topologies.rs"]
mod topologies;

use ottla_streams_core::dsl::TopicSelection;
use ottla_streams_core::{KStream, KTable, StreamsBuilder};

use super::*;

/// More than ten subtopologies, one of which has many copartition groups, plus a join across two
/// groups.
fn many_joins(builder: &StreamsBuilder) -> Result<()> {
    let pair = |left: &str, right: &str| format!("{left}+{right}");
    let mut merged: KStream<String, String> = builder.stream("first");
    for number in 0..24 {
        let topics = [format!("a-{number}"), format!("left{}", number * number)];
        let stream: KStream<String, String> = builder.stream([&topics[0][..], &topics[1][..]]);
        let table: KTable<String, String> = builder.table(&format!("rows.{}", 7 * number));
        let joined = stream.join_table(&table, pair);
        if number == 4 {
            merged.join_table(&table, pair).to("out");
        }
        match number % 2 {
            0 => merged = merged.merge(&joined),
            _ => joined.to("out"),
        }
    }
    merged.to("out");
    Ok(())
}

fn lines(topology: &GroupTopology) -> Vec<String> {
    let topic = |kind: &str, topic: &TopicInfo| {
        let configs = topic.topic_configs.iter().map(|one| format!(" {}={}", one.key, one.value));
        let TopicInfo { name, partitions, replication_factor, .. } = topic;
        format!("  {kind} {name} {partitions} {replication_factor}{}", configs.collect::<String>())
    };
    let mut lines = Vec::new();
    for subtopology in &topology.subtopologies {
        let sources = subtopology.source_topics.join(", ");
        let sinks = subtopology.repartition_sink_topics.join(", ");
        lines.push(format!("{} reads [{sources}] writes [{sinks}]", subtopology.subtopology_id));
        lines.extend(
            subtopology.repartition_source_topics.iter().map(|one| topic("repartition", one)),
        );
        lines.extend(subtopology.state_changelog_topics.iter().map(|one| topic("changelog", one)));
        lines.extend(subtopology.copartition_groups.iter().map(|group| {
            format!(
                "  copartitioned {:?} {:?}",
                group.source_topics, group.repartition_source_topics
            )
        }));
    }
    lines
}

#[test]
fn topologies_are_described_as_by_kafka_streams() {
    let others = [
        ("topology.optimization", "all"),
        ("replication.factor", "2"),
        ("topic.segment.bytes", "1048576"),
    ];
    let many: topologies::Scenario = ("many joins", many_joins, &[]);
    let mut golden = include_str!("../../tests/typed/group-topologies.txt").lines();
    // Kafka Streams 4.4 fails to describe the `cogrouped` topology.
    let scenarios = topologies::SCENARIOS.into_iter().filter(|(name, ..)| *name != "cogrouped");
    for (name, steps, _) in scenarios.chain([many]) {
        for (heading, settings) in [("", &[][..]), (", optimised", &others[..])] {
            let mut config = StreamsConfig::new([("application.id", "golden")]);
            settings.iter().for_each(|(key, value)| config.set(*key, *value));
            let builder = StreamsBuilder::new(&config);
            steps(&builder).expect("valid operations");
            let topology = group_topology(&builder.build().expect("valid topology"), &config);
            let heading = format!("# {name}{heading}");
            for line in [heading.clone()]
                .into_iter()
                .chain(lines(&topology.expect("a topology description")))
            {
                assert_eq!(Some(line.as_str()), golden.next(), "{heading}");
            }
        }
    }
    assert_eq!(golden.next(), None);
}

#[test]
fn patterns_and_impossible_ports_are_rejected() {
    let error = |server: &str, has_pattern: bool| {
        let config = StreamsConfig::new([
            ("application.id", "app"),
            ("bootstrap.servers", "a:1"),
            ("application.server", server),
        ]);
        let builder = StreamsBuilder::new(&config);
        let pattern = has_pattern.then(|| TopicSelection::Pattern("in.*".to_owned()));
        let lines: KStream<String, String> = builder.stream(pattern.unwrap_or_else(|| "in".into()));
        lines.to("out");
        let settings = Settings::read(&config).expect("valid");
        check(&builder.build().expect("valid topology"), &settings).err().map(|error| error.kind())
    };
    assert_eq!(error("here:65535", false), None);
    assert_eq!(error("here:65536", false), Some(ErrorKind::Config));
    assert_eq!(error("", true), Some(ErrorKind::UnsupportedOperation));
}
