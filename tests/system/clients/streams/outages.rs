//! Tests that applications survive a cluster outage that exceeds all of their timeouts.

use super::*;

/// Timeouts that are shorter than [`OUTAGE`].
const SHORT_TIMEOUTS: [(&str, &str); 5] = [
    ("request.timeout.ms", "200"),
    ("delivery.timeout.ms", "300"),
    ("default.api.timeout.ms", "300"),
    ("max.block.ms", "300"),
    ("task.timeout.ms", "2000"),
];
const OUTAGE: Duration = Duration::from_secs(4);
/// How often the state is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Waits out an outage, asserting that the state satisfies `is_right` throughout.
async fn assert_state_during_outage(streams: &KafkaStreams, is_right: impl Fn(State) -> bool) {
    let mut looks = tokio::time::interval(POLL_INTERVAL);
    let started_at = Instant::now();
    while started_at.elapsed() < OUTAGE {
        looks.tick().await;
        assert!(is_right(streams.state()), "{}", streams.state());
    }
}

/// Stops the node while words are being counted, and starts it again later. Returns the number of lines.
async fn run_outages(node: &mut Node, streams: &KafkaStreams, counts: &mut Counts) -> i64 {
    let mut total = 0;
    for _ in 0..2 {
        write(node, ["a b"; 200]).await;
        total += 200;
        // Some results are still in flight.
        let first = total - 199;
        counts
            .read_until(|words| words.get("a").is_some_and(|counts| counts.last() >= Some(&first)))
            .await;
        node.stop();
        assert_state_during_outage(streams, State::is_running_or_rebalancing).await;
        node.restart();
    }
    write(node, ["a b"]).await;
    total + 1
}

#[tokio::test]
async fn outages_end_no_application() {
    let mut node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    let streams = running(&node, &state, &SHORT_TIMEOUTS).await;
    let mut counts = Counts::new(&node).await;
    let total = run_outages(&mut node, &streams, &mut counts).await;
    // Records may be counted twice, but none is lost.
    counts
        .read_until(|words| {
            let is_full = |word| words.get(word).and_then(|counts| counts.last()) >= Some(&total);
            is_full("a") && is_full("b")
        })
        .await;
    assert!(streams.close(WAIT_TIMEOUT).await);
}

#[tokio::test]
async fn transactions_resume_after_an_outage() {
    let mut node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    let settings: Vec<_> = [&SHORT_TIMEOUTS[..], &[("processing.guarantee", "exactly_once_v2")]]
        .concat()
        .into_iter()
        .filter(|(key, _)| *key != "delivery.timeout.ms")
        .collect();
    let streams = running(&node, &state, &settings).await;
    let mut counts = Counts::new(&node).await;
    let total = run_outages(&mut node, &streams, &mut counts).await;
    counts.read_to(&[("a", total), ("b", total)]).await;
    let expected: Vec<i64> = (1..=total).collect();
    assert_eq!(counts.words["a"], expected);
    assert_eq!(counts.words["b"], expected);
    assert!(streams.close(WAIT_TIMEOUT).await);
}

#[tokio::test]
async fn applications_can_start_before_the_cluster() {
    for guarantee in ["at_least_once", "exactly_once_v2"] {
        let mut node = node().await;
        let state = TempDir::new().expect("temp dir is created");
        node.create("names", 1).await;
        let name = ProducerRecord::new("names", "Ada").with_key("a");
        let producer =
            Producer::new(ProducerConfig::new(&node.address)).expect("the config is valid");
        producer.send(name).await.expect("the record is queued").await.expect("the write succeeds");
        write(&node, ["a"]).await;
        node.stop();

        let settings: Vec<_> = [&SHORT_TIMEOUTS[..], &[("processing.guarantee", guarantee)]]
            .concat()
            .into_iter()
            .filter(|(key, _)| guarantee == "at_least_once" || *key != "delivery.timeout.ms")
            .collect();
        let config = config(&node, &state, &settings);
        let builder = StreamsBuilder::new(&config);
        let names: GlobalKTable<String, String> = builder.global_table("names");
        let lines: KStream<Option<String>, String> = builder.stream("lines");
        lines
            .join_global_table(&names, |_, line| line.to_owned(), |_, name| name.to_owned())
            .group_by(|_, name| name.to_owned())
            .count()
            .to_stream()
            .to("words");
        let streams = KafkaStreams::new(&builder.build().expect("the topology is valid"), config)
            .expect("the config is valid");
        streams.start().expect("startup succeeds");
        assert_state_during_outage(&streams, |state| state == State::Rebalancing).await;
        node.restart();
        Counts::new(&node).await.read_to(&[("Ada", 1)]).await;
        assert!(streams.close(WAIT_TIMEOUT).await);
    }
}
