//! The retention of a ksqlDB query's results and state.

use super::push::create;
use super::server::{START_MS, SqlNode, record, until};
use crate::harness::node::Setup;

#[tokio::test]
async fn results_and_windows_of_old_events_are_kept_from_the_time_of_writing() {
    let setup = Setup::new()
        .set("log.retention.check.interval.ms", 100)
        .set("log.initial.task.delay.ms", 0);
    let sql = SqlNode::start_on(setup, "ksql.streams.auto.offset.reset=earliest").await;
    create(&sql, "STREAM", "EVENTS", 1).await;
    let event = |topic| record(topic, 0, START_MS, "k".to_owned(), "1".to_owned());
    sql.produce(vec![event("EVENTS")]).await.expect("the write succeeds");
    let statements = "CREATE STREAM plain (k STRING KEY, v BIGINT) WITH (KAFKA_TOPIC='PLAIN',
                        VALUE_FORMAT='DELIMITED', PARTITIONS=1, RETENTION_MS=3600000);";
    sql.execute(statements).await.expect("creation succeeds");
    // Without transactions, the result is not followed by a marker with a recent timestamp.
    let query = "SET 'processing.guarantee'='at_least_once';
                 SET 'commit.interval.ms'='100';
                 CREATE TABLE results WITH (RETENTION_MS=86400000) AS SELECT k, COUNT(*) AS n
                   FROM events WINDOW TUMBLING (SIZE 1 HOUR) GROUP BY k;";
    let id = sql.start_query(query).await.expect("startup succeeds");
    sql.wait_until_idle(&id, &["EVENTS".to_owned()]).await.expect("an idle query");

    // Each expiry in the topic that no query writes shows that the broker has applied retention.
    for _ in 0..2 {
        sql.produce(vec![event("PLAIN")]).await.expect("the write succeeds");
        let is_expired = || async { Ok(sql.consume("PLAIN").await?.is_empty().then_some(())) };
        until("the old record expires", is_expired).await.expect("an empty topic");
    }
    let changelog = format!("_confluent-ksql-default_query_{id}-Aggregate-Materialize-changelog");
    for topic in ["RESULTS", &changelog] {
        assert_eq!(sql.consume(topic).await.expect("the records").len(), 1, "{topic}");
    }
}
