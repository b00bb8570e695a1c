//! One-time queries: which records they read, how they end, and when they are refused.

use ottla_client::admin::{CreateTopicsOptions, GroupsFilter, NewTopic, TopicRef};
use ottla_client::{Producer, TopicPartition};
use serde_json::{Value, json};

use super::push::{RECORDS, backlog, create, transactional_producer};
use super::server::{Outcome, ResultStream, SQL_PORT, START_MS, SqlNode, record, until};
use crate::harness::node::Setup;

/// Starts a node with a backlog in the stream `s`, whose last partition is empty.
async fn start() -> SqlNode {
    let sql = SqlNode::start_with("").await;
    create(&sql, "STREAM", "s", 4).await;
    sql.produce(backlog("s", 3)).await.expect("the write succeeds");
    sql
}

async fn answer(sql: &SqlNode, query: &str) -> Value {
    json!(sql.rows(query).await.expect(query))
}

async fn count_rows(mut result: ResultStream) -> Outcome<i64> {
    let mut count = 0;
    while result.next().await?.is_some() {
        count += 1;
    }
    Ok(count)
}

async fn running_query(sql: &SqlNode) -> Option<String> {
    let listed = sql.execute("SHOW QUERIES;").await.expect("a list");
    listed["queries"][0]["id"].as_str().map(str::to_owned)
}

/// Starts a query whose rows from `s` exceed the socket buffers, so that it cannot start reading the
/// new, larger stream `later` until the client reads.
async fn stalled_before(sql: &SqlNode, later: &str) -> ResultStream {
    create(sql, "STREAM", later, 1).await;
    for _ in 0..2 {
        sql.produce(backlog(later, 1)).await.expect("the write succeeds");
    }
    let wide = "x".repeat(4000);
    let query = format!("SELECT '{wide}' AS k FROM s UNION ALL SELECT k FROM {later};");
    sql.select(&query).await.expect("startup succeeds")
}

#[tokio::test]
async fn answers_have_only_final_rows_and_leave_nothing_behind() {
    let sql = start().await;
    create(&sql, "STREAM", "empty", 2).await;
    create(&sql, "TABLE", "t", 2).await;
    let mut rows = [("k1", "1"), ("k2", "2"), ("k1", "10"), ("k2", ""), ("other", "3")]
        .map(|(key, value)| record("t", 1, START_MS, key, value));
    rows[3].value = None;
    sql.produce(rows.into()).await.expect("the write succeeds");
    let footprint = async || {
        let image = sql.admin.cluster().metadata_of_all().await.expect("the topics");
        let (groups, _) = sql.admin.list_groups(&GroupsFilter::default()).await.expect("groups");
        (image.topics.len(), groups.len())
    };
    let before = footprint().await;
    for (query, expected) in [
        ("SELECT 1 + 1;", json!([[2]])),
        ("SELECT COUNT(*), SUM(v) FROM empty;", json!([[0, null]])),
        ("SELECT COUNT(*), COUNT(DISTINCT k) FROM s;", json!([[RECORDS, 12]])),
        ("SELECT COUNT(*) FROM s LIMIT 0;", json!([])),
        ("SELECT k FROM s ORDER BY v DESC LIMIT 2 OFFSET 1;", json!([["k10"], ["k9"]])),
        ("SELECT k, MIN(v) FROM s GROUP BY 1 ORDER BY 2 LIMIT 2;", json!([["k0", 0], ["k1", 1]])),
        ("SELECT v FROM t WHERE k <> 'other';", json!([[10]])),
        ("SELECT SUM(t.v) FROM s JOIN t ON s.k = t.k;", json!([[RECORDS / 12 * 10]])),
        ("SELECT t.k FROM t LEFT JOIN s ON s.k = t.k WHERE s.v IS NULL;", json!([["other"]])),
        ("SELECT 1 FROM s a JOIN s b ON a.v * 0 = b.v * 0 LIMIT 2;", json!([[1], [1]])),
    ] {
        assert_eq!(answer(&sql, query).await, expected, "{query}");
    }
    assert_eq!(footprint().await, before);

    sql.produce(vec![record("s", 3, START_MS, "k", "n/a")]).await.expect("the write succeeds");
    let query = "WITH w AS (SELECT v FROM s) SELECT COUNT(v) AS n FROM w;";
    let errors = sql.prompt_error_at(SQL_PORT, query);
    assert!(
        errors.contains("Cannot read the record in topic s, partition 3, at offset "),
        "{errors}"
    );
    let (rows, errors) = sql.prompt_skipping(query);
    assert_eq!(rows, format!("n\n{RECORDS}\n"));
    assert!(errors.starts_with("warning: 1 record could not be read; first: s-3 "), "{errors}");
}

#[tokio::test]
async fn aborted_and_open_transactions_are_not_read() {
    let sql = SqlNode::start().await;
    create(&sql, "STREAM", "s", 1).await;
    let producer = transactional_producer(&sql).await;
    let begin_with = async |value: &'static str| {
        producer.begin_transaction().expect("no transaction is open");
        let delivery = producer.send(record("s", 0, START_MS, "k", value)).await;
        delivery.expect("the record is queued").await.expect("the write succeeds");
    };
    begin_with("1").await;
    producer.commit_transaction().await.expect("the commit succeeds");
    begin_with("10").await;
    producer.abort_transaction().await.expect("the abort succeeds");
    begin_with("100").await;
    sql.produce(vec![record("s", 0, START_MS, "k", "1000")]).await.expect("the write succeeds");
    let query = "SELECT SUM(v) FROM s;";
    assert_eq!(answer(&sql, query).await, json!([[1]]));
    producer.commit_transaction().await.expect("the commit succeeds");
    let is_visible = || async { Ok((answer(&sql, query).await == json!([[1101]])).then_some(())) };
    until("the committed sum", is_visible).await.expect("the transaction is read");
}

#[tokio::test]
async fn scan_ignores_later_records_and_fails_if_its_records_are_deleted() {
    let sql = start().await;
    let result = stalled_before(&sql, "growing").await;
    sql.produce(backlog("growing", 1)).await.expect("the write succeeds");
    assert_eq!(count_rows(result).await, Ok(3 * RECORDS));

    let result = stalled_before(&sql, "expiring").await;
    let before = [(TopicPartition::new("expiring", 0), 5)];
    sql.admin.delete_records(&before).await.expect("the deletion succeeds");
    let error = count_rows(result).await.expect_err("records are missing");
    assert!(error.contains("Offsets 0 to 4 of expiring-0 were deleted"), "{error}");

    let result = stalled_before(&sql, "gone").await;
    let topics = [TopicRef::Name("gone".to_owned())];
    sql.admin.delete_topics(&topics).await.expect("the deletion succeeds");
    let error = count_rows(result).await.expect_err("the topic is missing");
    assert!(error.contains("'gone' to its end: the topic was deleted"), "{error}");
}

#[tokio::test]
async fn query_stops_when_it_is_terminated_or_its_client_disconnects() {
    let sql = start().await;
    let endless = "SELECT MAX(a.v + b.v + c.v) FROM s a JOIN s b ON a.v * 0 = b.v * 0 \
                   JOIN s c ON a.v * 0 = c.v * 0;";
    let result = sql.select(endless).await.expect("startup succeeds");
    assert!(running_query(&sql).await.is_some());
    drop(result);
    let has_stopped = || async { Ok(running_query(&sql).await.is_none().then_some(())) };
    until("no query runs", has_stopped).await.expect("the query is canceled");

    let terminate = async |result| {
        let id = running_query(&sql).await.expect("the query is listed");
        sql.execute(&format!("TERMINATE {id};")).await.expect("the query is known");
        let error = count_rows(result).await.expect_err("the result is incomplete");
        assert!(error.contains("terminated before its result was complete"), "{error}");
    };
    terminate(sql.select(endless).await.expect("startup succeeds")).await;
    terminate(stalled_before(&sql, "later").await).await;
}

#[tokio::test]
async fn refusals_name_their_cause() {
    let sql = start().await;
    create(&sql, "TABLE", "t", 1).await;
    let memory = "ottla.sql.query.memory.max.bytes";
    for (setting, value, query) in [
        ("ksql.query.pull.stream.enabled", "false", "SELECT * FROM s"),
        ("ksql.query.pull.stream.enabled", "false", "SELECT * FROM t JOIN s ON t.k = s.k"),
        ("ksql.query.pull.table.scan.enabled", "false", "SELECT * FROM (SELECT * FROM t)"),
        (memory, "50000", "SELECT * FROM s ORDER BY v"),
        (memory, "50000", "SELECT v, COUNT(*) FROM s GROUP BY v"),
    ] {
        let rows = sql.rows(&format!("SET '{setting}' = '{value}'; {query};")).await;
        let error = rows.map(drop).expect_err(query);
        assert!(error.contains(setting), "{query}: {error}");
    }
    let top = format!("SET '{memory}' = '50000'; SELECT v FROM s ORDER BY v LIMIT 1;");
    assert_eq!(answer(&sql, &top).await, json!([[0]]));
    for (query, message) in [
        ("SELECT k, SUM(typo) FROM s GROUP BY k;", "'typo' cannot be resolved"),
        ("SELECT * FROM s LIMIT -1;", "negative integers in the LIMIT clause"),
    ] {
        let error = sql.rows(query).await.map(drop).expect_err(query);
        assert!(error.contains(message), "{query}: {error}");
    }

    let sql = SqlNode::start_with("ksql.pull.queries.enable=false").await;
    let error = sql.rows("SELECT 1;").await.expect_err("pull queries are disabled");
    assert!(error.contains("ksql.pull.queries.enable"), "{error}");
}

/// Reads a compacted topic as a stream and as a table, and returns the value of its key `moving`.
///
/// The topic is written in rounds. A round's first record stalls the query with more rows than the
/// socket buffers hold, and its last record, which updates `moving`, is too far away to be prefetched.
/// The next round is written during that stall. It is then compacted, unless it is a transaction.
async fn read_moving_row(rounds: i64, is_transactional: bool) -> Outcome<Option<i64>> {
    let sql = SqlNode::start_on(Setup::new().set("log.cleaner.backoff.ms", 50), "").await;
    let segment_ms = if is_transactional { "86400000" } else { "1" };
    let configs = [
        ("cleanup.policy", "compact"),
        ("min.cleanable.dirty.ratio", "0"),
        ("segment.ms", segment_ms),
    ];
    let topic = NewTopic {
        name: "t".to_owned(),
        partitions: Some(1),
        configs: configs.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
        ..NewTopic::default()
    };
    sql.admin
        .create_topics(&[topic], CreateTopicsOptions::default())
        .await
        .expect("creation succeeds");
    create(&sql, "TABLE", "t", 1).await;
    sql.execute("CREATE STREAM s (v BIGINT) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='DELIMITED');")
        .await?;
    let producer = if is_transactional { Some(transactional_producer(&sql).await) } else { None };
    write_round(&sql, producer.as_ref(), 1).await;
    let wide = "x".repeat(4000);
    let query = format!(
        "SELECT v, '{wide}', GENERATE_SERIES(1, {RECORDS}) FROM s WHERE v < 0
         UNION ALL SELECT v, k, 0 FROM t WHERE k = 'moving';"
    );
    let mut result = sql.select(&query).await?;
    let mut round = 1;
    let mut moving = None;
    while let Some(row) = result.next().await? {
        if row.columns[1] == "moving" {
            moving = row.columns[0].as_i64();
        } else if row.columns[0] == -round && round < rounds {
            round += 1;
            write_round(&sql, producer.as_ref(), round).await;
        }
    }
    Ok(moving)
}

async fn write_round(sql: &SqlNode, transactional: Option<&Producer>, round: i64) {
    let time = START_MS + round * 1000;
    let mut records = vec![record("t", 0, time, format!("stall {round}"), format!("-{round}"))];
    records.extend((0..100).map(|n| record("t", 0, time, format!("{round} {n:40000}"), "0")));
    records.push(record("t", 0, time, "moving", round.to_string()));
    if let Some(producer) = transactional {
        producer.begin_transaction().expect("no transaction is open");
        for record in records {
            drop(producer.send(record).await.expect("the record is queued"));
        }
        producer.commit_transaction().await.expect("the commit succeeds");
    } else {
        sql.produce(records).await.expect("the write succeeds");
        // A later timestamp closes the segment.
        let roll = record("t", 0, time + 500, format!("roll {round}"), "0");
        sql.produce(vec![roll]).await.expect("the write succeeds");
    }
    let oldest = if transactional.is_some() { 1 } else { round };
    let is_ready = || async {
        let versions = answer(sql, "SELECT MIN(v), MAX(v) FROM s WHERE v > 0;").await;
        Ok((versions == json!([[oldest, round]])).then_some(()))
    };
    until("the round is committed or compacted", is_ready).await.expect("the round is complete");
}

#[tokio::test]
async fn row_is_found_after_compaction_removes_its_unread_record() {
    assert_eq!(read_moving_row(3, false).await, Ok(Some(3)));
}

#[tokio::test]
async fn query_fails_if_compaction_overtakes_it_every_time() {
    let error = read_moving_row(6, false).await.expect_err("the row is missing");
    assert!(error.contains("compaction keeps removing records"), "{error}");
}

#[tokio::test]
async fn transaction_markers_of_a_busy_table_do_not_count_as_compaction() {
    assert_eq!(read_moving_row(6, true).await, Ok(Some(1)));
}
