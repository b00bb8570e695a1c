//! Tests pattern subscriptions while matching topics are created and deleted.

use ottla_streams::TopicSelection;

use super::*;

#[tokio::test]
async fn running_tasks_follow_the_topics_of_their_pattern() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    let config =
        config(&node, &state, &[("metadata.max.age.ms", "200"), ("commit.interval.ms", "1000")]);
    let builder = StreamsBuilder::new(&config);
    let all: KStream<Option<String>, String> =
        builder.stream(TopicSelection::Pattern("in-.*".to_owned()));
    all.map(|_, number| (number.to_owned(), 1_i64)).to("words");
    let streams = started(&builder.build().expect("the topology is valid"), config).await;
    let mut counts = Counts::new(&node).await;
    // No topic matches yet.
    assert!(tasks(&streams).is_empty());
    node.create("in-a", 2).await;
    node.write("in-a", 0, 0..2).await;
    counts.read_to(&[("0", 1), ("1", 1)]).await;

    node.create("in-b", 3).await;
    node.write("in-b", 0, 10..12).await;
    node.write("in-b", 2, 12..14).await;
    node.write("in-a", 0, 2..4).await;
    let expected = ["2", "3", "10", "11", "12", "13"].map(|number| (number, 1));
    counts.read_to(&expected).await;
    assert_eq!(tasks(&streams).len(), 3);

    // Uncommitted offsets for the deleted topic do not block the application.
    node.write("in-a", 0, 4..6).await;
    counts.read_to(&[("4", 1), ("5", 1)]).await;
    node.delete("in-a").await;
    node.write("in-b", 0, 14..16).await;
    counts.read_to(&[("14", 1), ("15", 1)]).await;
    node.create("in-a", 2).await;
    node.write("in-a", 1, 20..22).await;
    counts.read_to(&[("20", 1), ("21", 1)]).await;
    assert!(counts.words.values().all(|times| times.len() == 1), "{:?}", counts.words);
    // Tasks also process records during a rebalance.
    let running = tokio::time::timeout(WAIT_TIMEOUT, streams.wait_for(State::Running));
    running.await.expect("no timeout").expect("it is running");
    assert!(streams.close(WAIT_TIMEOUT).await);
}
