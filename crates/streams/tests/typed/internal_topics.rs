//! Partition counts and configurations for the internal topics that joins create.

use std::sync::Arc;

use ottla_streams::dsl::{
    BufferConfig, Consumed, Joined, Repartitioned, Stream, StreamJoined, StreamsBuilder, Suppressed,
};
use ottla_streams::functions::Combiner;
use ottla_streams::topology::{InternalTopic, PartitionCounts, TaskPlan};
use ottla_streams::windows::JoinWindows;
use ottla_streams::{Result, StreamsConfig};

/// Applies the steps to the streams `two`, `three` and `four`, each named for its partition count,
/// and returns the internal topics.
fn internal_topics(steps: impl FnOnce([Stream; 3]) -> Result<()>) -> Result<Vec<InternalTopic>> {
    let config = StreamsConfig::new([("application.id", "app")]);
    let builder = StreamsBuilder::new(config.clone())?;
    let stream = |topic: &str| builder.stream(topic, Consumed::default());
    steps([stream("two")?, stream("three")?, stream("four")?])?;
    let counts =
        PartitionCounts::from([("two".into(), 2), ("three".into(), 3), ("four".into(), 4)]);
    Ok(TaskPlan::new(&builder.build()?.topics(&config)?, &counts)?.internal_topics)
}

fn joiner() -> Combiner {
    Arc::new(|_, left, _| Ok(left.cloned()))
}

fn join(left: &Stream, right: &Stream) -> Result<Stream> {
    let windows = JoinWindows::of_time_difference_and_grace(10_i64, 0_i64)?;
    left.join(right, joiner(), windows, StreamJoined::default())
}

#[test]
fn joins_that_share_a_repartition_topic_agree_on_its_partition_count() -> Result<()> {
    let topics = internal_topics(|[two, three, four]| {
        let shared = three.repartition(Repartitioned::default())?;
        join(&shared, &four.repartition(Repartitioned::default())?)?;
        join(&shared, &two).map(drop)
    })?;
    assert!(topics.iter().all(|topic| topic.partitions == 2), "{topics:?}");
    Ok(())
}

#[test]
fn stream_is_copartitioned_with_a_suppressed_table() -> Result<()> {
    let topics = internal_topics(|[two, _, four]| {
        let suppressed = Suppressed::until_time_limit(10_i64, BufferConfig::unbounded());
        let table = two.to_table(None, None)?.suppress(suppressed)?;
        let stream = four.repartition(Repartitioned::default())?;
        stream.join_table(&table, joiner(), Joined::default()).map(drop)
    })?;
    assert!(topics.iter().all(|topic| topic.partitions == 2), "{topics:?}");
    Ok(())
}

#[test]
fn changelogs_of_a_stream_stream_join_are_not_compacted() -> Result<()> {
    let topics = internal_topics(|[two, ..]| join(&two, &two).map(drop))?;
    let policies: Vec<_> = topics.iter().map(|topic| &topic.configs["cleanup.policy"]).collect();
    assert_eq!(policies, ["delete", "delete"]);
    Ok(())
}
