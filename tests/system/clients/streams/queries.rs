//! Tests interactive queries, standby replicas, metrics and listeners on running instances.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ottla_client::TopicPartition;
use ottla_streams::{
    FailureReason, KeyQuery, Metric, MetricValue, PositionBound, RangeQuery, ReadOnlyKeyValueStore,
    ReadOnlyWindowStore, StandbyUpdateListener, StateQueryRequest, StateRestoreListener,
    StoreQueryParameters, WindowKeyQuery,
};

use super::*;

pub(super) fn value(metrics: &[Metric], group: &str, name: &str) -> f64 {
    let found = metrics.iter().filter(|metric| metric.group == group && metric.name == name);
    let numbers = found.map(|metric| match &metric.value {
        MetricValue::Number(number) => *number,
        MetricValue::Text(text) => panic!("{name} is {text}"),
    });
    numbers.sum()
}

#[tokio::test]
async fn stores_and_metrics_can_be_read_while_the_instance_runs() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    let streams = running(&node, &state, &[("metrics.recording.level", "DEBUG")]).await;
    write(&node, ["a b a", "c a"]).await;
    Counts::new(&node).await.read_to(&[("a", 3), ("b", 1), ("c", 1)]).await;

    let counts: ReadOnlyKeyValueStore<String, i64> = streams.get_store("counts").expect("a store");
    assert_eq!(counts.get("a").expect("the read succeeds"), Some(3));
    assert_eq!(counts.get("d").expect("the read succeeds"), None);
    let mut rows = counts.range(Some("b".to_owned()), None).expect("the read succeeds");
    rows.sort();
    assert_eq!(rows, [("b".to_owned(), 1), ("c".to_owned(), 1)]);
    let windows = streams.get_store::<ReadOnlyWindowStore<String, i64>>("counts");
    assert!(windows.err().expect("the request is rejected").message().contains("key-value"));
    assert!(streams.store("nothing").is_err());

    let request = StateQueryRequest::in_store("counts", KeyQuery::<String, i64>::with_key("a"));
    let found = streams.query(&request.clone().require_active()).expect("the server responds");
    assert_eq!(found.partition_results.len(), 2);
    let responses = found.partition_results.values().filter_map(|result| result.clone().ok()?);
    assert_eq!(responses.collect::<Vec<_>>(), [3]);
    let bound = PositionBound::at(found.position.clone());
    let again =
        streams.query(&request.clone().with_position_bound(bound)).expect("the server responds");
    assert!(again.partition_results.values().all(Result::is_ok));
    let topic = "word-count-counts-repartition";
    let later = (0..2).fold(found.position, |position, partition| {
        position.with_component(topic, partition, i64::MAX)
    });
    let ahead =
        request.clone().with_position_bound(PositionBound::at(later)).with_partitions([0, 7]);
    let error = streams.query(&ahead).expect("the server responds").partition_results;
    let reasons = error.values().map(|result| result.as_ref().expect_err("the query fails").reason);
    assert_eq!(
        reasons.collect::<Vec<_>>(),
        [FailureReason::NotUpToBound, FailureReason::NotPresent]
    );
    let wrong = WindowKeyQuery::<String, i64>::with_key_and_window_start_range("a", 0, 9);
    let wrong =
        streams.query(&StateQueryRequest::in_store("counts", wrong)).expect("the server responds");
    let failure = wrong.partition_results[&0].clone().expect_err("wrong store type");
    assert_eq!(failure.reason, FailureReason::UnknownQueryType);
    let all = StateQueryRequest::in_store("counts", RangeQuery::<String, i64>::with_no_bounds());
    let all = streams.query(&all).expect("the server responds").partition_results;
    assert_eq!(
        all.into_values().map(|rows| rows.expect("the read succeeds").len()).sum::<usize>(),
        3
    );

    let metrics = streams.metrics();
    assert_eq!(value(&metrics, "stream-thread-metrics", "process-total"), 7.0);
    assert_eq!(value(&metrics, "stream-topic-metrics", "records-consumed-total"), 7.0);
    assert!(value(&metrics, "stream-state-metrics", "put-rate") > 0.0);
    assert_eq!(value(&metrics, "stream-metrics", "alive-stream-threads"), 1.0);
    assert_eq!(value(&metrics, "stream-state-updater-metrics", "active-restoring-tasks"), 0.0);
    assert!(streams.close(WAIT_TIMEOUT).await);
}

#[tokio::test]
async fn thread_keeps_processing_while_rows_are_iterated() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    let streams = running(&node, &state, &[]).await;
    let words: Vec<_> = (0..3000).map(|number| format!("word{number}")).collect();
    write(
        &node,
        words
            .chunks(100)
            .map(|words| words.join(" "))
            .collect::<Vec<_>>()
            .iter()
            .map(String::as_str),
    )
    .await;
    let mut counts = Counts::new(&node).await;
    counts.read_until(|counts| counts.len() == words.len()).await;

    let store = streams.store("counts").expect("a store");
    assert_eq!(store.partitions().expect("the read succeeds"), [0, 1].into());
    let mut rows = store.iter().expect("the read succeeds");
    let first = rows.next().expect("a row").expect("the read succeeds");
    write(&node, ["later"]).await;
    counts.read_until(|counts| counts.contains_key("later")).await;
    let key = |(key, _): (Value, _)| key.get::<String>().expect("a word").clone();
    let rest = rows.map(|row| key(row.expect("the read succeeds")));
    let mut read: Vec<_> = std::iter::once(key(first)).chain(rest).collect();
    read.retain(|word| word != "later");
    let mut all: Vec<_> = store.all().expect("the read succeeds").into_iter().map(key).collect();
    all.retain(|word| word != "later");
    assert_eq!(read, all);
    assert_eq!(read.len(), words.len());
    assert!(streams.close(WAIT_TIMEOUT).await);
}

/// Counts the records restored to active and standby stores.
#[derive(Clone, Default)]
struct RestoreCounter {
    restored: Arc<AtomicU64>,
    copied: Arc<AtomicU64>,
}

impl StateRestoreListener for RestoreCounter {
    fn on_restore_end(&self, changelog: &TopicPartition, store: &str, records: u64) {
        assert_eq!(*changelog.topic, format!("word-count-{store}-changelog"));
        self.restored.fetch_add(records, Ordering::Relaxed);
    }
}

impl StandbyUpdateListener for RestoreCounter {
    fn on_batch_loaded(&self, _: &TopicPartition, _: &str, _: i64, records: u64) {
        self.copied.fetch_add(records, Ordering::Relaxed);
    }
}

#[tokio::test]
async fn copies_of_stores_can_be_read_and_followed() {
    let node = node().await;
    let directories = [(); 2].map(|()| TempDir::new().expect("temp dir is created"));
    let first = running(&node, &directories[0], &[("num.standby.replicas", "1")]).await;
    write(&node, ["a b c d"; 5]).await;
    let mut counts = Counts::new(&node).await;
    counts.read_to(&[("a", 5), ("b", 5), ("c", 5), ("d", 5)]).await;

    let config = config(&node, &directories[1], &[("num.standby.replicas", "1")]);
    let second = KafkaStreams::new(&word_count(&config), config).expect("the config is valid");
    let seen = RestoreCounter::default();
    second
        .set_global_state_restore_listener(seen.clone())
        .expect("the instance has not started yet");
    second.set_standby_update_listener(seen.clone()).expect("the instance has not started yet");
    second.start().expect("startup succeeds");
    second.wait_for(State::Running).await.expect("it is running");
    let stale = StoreQueryParameters::from_name("counts").enable_stale_stores();
    retry_async(WAIT_TIMEOUT, async || {
        // Between them, an instance's active and standby tasks have all the rows.
        let store = second.get_store::<ReadOnlyKeyValueStore<String, i64>>(stale.clone());
        let rows = store.and_then(|store| store.all()).unwrap_or_default();
        // Listeners are called after the rows become readable.
        let reported = seen.copied.load(Ordering::Relaxed) + seen.restored.load(Ordering::Relaxed);
        let has_rows = rows.len() == 4 && rows.iter().all(|(_, count)| *count == 5);
        ensure!(has_rows && reported >= 20, "{reported} records reported, rows: {rows:?}");
        Ok(())
    })
    .await;

    assert!(first.close(WAIT_TIMEOUT).await && second.close(WAIT_TIMEOUT).await);
}
