//! Queries over topics that no stream or table declares.

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_client::ProducerRecord;
use ottla_client::admin::{
    Acl, AclOperation, AclPermission, CreateTopicsOptions, NewTopic, PatternType, ResourceType,
};
use serde_json::{Value, json};

use super::push::transactional_producer;
use super::server::{START_MS, SqlNode, record, until};
use crate::harness::node::Setup;

async fn create_topic(sql: &SqlNode, name: &str, partitions: i32, cleanup_policy: &str) {
    let topic = NewTopic {
        name: name.to_owned(),
        partitions: Some(partitions),
        configs: BTreeMap::from([("cleanup.policy".to_owned(), cleanup_policy.to_owned())]),
        ..NewTopic::default()
    };
    let created = sql.admin.create_topics(&[topic], CreateTopicsOptions::default()).await;
    assert!(created.expect("a response").iter().all(|(_, outcome)| outcome.is_ok()));
}

/// Creates a topic with one partition, whose records have no keys.
async fn topic_with<V: Into<Bytes>>(
    sql: &SqlNode,
    name: &str,
    values: impl IntoIterator<Item = V>,
) {
    create_topic(sql, name, 1, "delete").await;
    let without_key = |value| ProducerRecord { key: None, ..record(name, 0, START_MS, "", value) };
    sql.produce(values.into_iter().map(without_key).collect()).await.expect("the write succeeds");
}

async fn answer(sql: &SqlNode, query: &str) -> Value {
    json!(sql.rows(query).await.expect(query))
}

async fn declaration(sql: &SqlNode, name: &str) -> String {
    let described = sql.execute(&format!("DESCRIBE {name};")).await.expect(name);
    described["sourceDescription"]["statement"].as_str().expect("a statement").to_owned()
}

/// Checks a topic's columns and rows, and that its declaration gives the same rows.
async fn check(sql: &SqlNode, name: &str, columns: &str, rows: Value) {
    let query = format!("SELECT * FROM {name};");
    assert_eq!(answer(sql, &query).await, rows, "{name}");
    let statement = declaration(sql, name).await;
    assert!(statement.contains(&format!(" ({columns}) WITH ")), "{statement}");
    sql.execute(&statement).await.expect(&statement);
    // The query is now a pull query, in which a struct has uppercase fields.
    assert_eq!(with_lowercase_fields(answer(sql, &query).await), rows, "{statement}");
}

fn with_lowercase_fields(value: Value) -> Value {
    match value {
        Value::Array(elements) => elements.into_iter().map(with_lowercase_fields).collect(),
        Value::Object(fields) => {
            fields.into_iter().map(|(name, value)| (name.to_lowercase(), value)).collect()
        }
        other => other,
    }
}

fn framed(id: u32, body: &[u8]) -> Vec<u8> {
    [&[0][..], &id.to_be_bytes(), body].concat()
}

#[tokio::test]
async fn topic_is_read_described_and_explained_without_changing_the_catalog() {
    let sql = SqlNode::start().await;
    topic_with(&sql, "greetings", ["hello"]).await;
    let commands = async || sql.consume("_confluent-ksql-default__command_topic").await;
    let command_count = commands().await.expect("the commands").len();
    let streams = sql.execute("SHOW STREAMS;").await;

    let notice = "Topic 'greetings' is read as a stream with inferred columns (1 sampled record): \
                  rowkey STRING, value STRING.";
    let (rows, errors) = sql.prompt("SELECT value FROM greetings;");
    assert_eq!(rows, "value\nhello\n");
    assert_eq!(errors, format!("warning: {notice}\n"));
    // `rows` rejects any message that ksqlDB's clients do not know.
    assert_eq!(answer(&sql, "SELECT * FROM greetings;").await, json!([[null, "hello"]]));
    let push = "SELECT * FROM greetings EMIT CHANGES LIMIT 1;";
    assert_eq!(answer(&sql, push).await, json!([[null, "hello"]]));
    let nested = "SELECT COUNT(*) FROM (SELECT value FROM greetings) a JOIN `greetings` b \
                  ON a.value = b.value;";
    assert_eq!(answer(&sql, nested).await, json!([[1]]));

    let explained = sql.execute("EXPLAIN SELECT * FROM greetings;").await.expect("a plan");
    assert_eq!(explained["queryDescription"]["fields"][1]["name"], "value");
    assert_eq!(explained["warnings"], json!([{ "message": notice }]));
    let statement = "CREATE STREAM GREETINGS (rowkey STRING KEY, value STRING) \
                     WITH (KAFKA_TOPIC='greetings', KEY_FORMAT='KAFKA', VALUE_FORMAT='KAFKA');";
    assert_eq!(declaration(&sql, "greetings").await, statement);

    let error = sql.rows("SELECT word FROM greetings;").await.expect_err("an unknown column");
    assert!(error.contains(notice), "{error}");
    for prefix in ["", "EXPLAIN "] {
        let persistent = format!("{prefix}CREATE STREAM copy AS SELECT * FROM greetings;");
        let error = sql.execute(&persistent).await.expect_err("the topic needs a declaration");
        assert!(
            error.contains("GREETINGS does not exist.") && error.contains(statement),
            "{error}"
        );
    }

    assert_eq!(sql.execute("SHOW STREAMS;").await, streams);
    assert_eq!(commands().await.expect("the commands").len(), command_count);
}

#[tokio::test]
async fn names_match_exactly_and_then_ignoring_case_but_never_hidden_topics() {
    let sql = SqlNode::start_with("ksql.hidden.topics=secret.*").await;
    for name in [
        "both",
        "BOTH",
        "Twin",
        "twin",
        "Pair",
        "pAir",
        "app.page-views",
        "secrets",
        "__own",
        "shadowed",
    ] {
        topic_with(&sql, name, [name]).await;
    }
    sql.execute(
        "CREATE STREAM shadowed (value STRING) WITH (KAFKA_TOPIC='twin', VALUE_FORMAT='KAFKA');",
    )
    .await
    .expect("creation succeeds");
    for (name, topic) in [
        ("both", "both"),
        ("`BOTH`", "BOTH"),
        ("twin", "twin"),
        ("`Twin`", "Twin"),
        ("`app.page-views`", "app.page-views"),
        ("shadowed", "twin"),
    ] {
        assert_eq!(answer(&sql, &format!("SELECT value FROM {name};")).await, json!([[topic]]));
    }
    let push = "SET 'auto.offset.reset' = 'earliest'; SELECT value FROM both EMIT CHANGES LIMIT 1;";
    assert_eq!(answer(&sql, push).await, json!([["BOTH"]]));
    topic_with(&sql, "app.clicks", ["1"]).await;
    check(&sql, "app.clicks", "rowkey STRING KEY, value STRING", json!([[null, "1"]])).await;
    for (query, expected) in [
        ("SELECT * FROM pair;", "matches the topics `Pair`, `pAir`"),
        ("SELECT * FROM __own;", "__OWN does not exist."),
        ("SELECT * FROM secrets;", "SECRETS does not exist."),
        ("SELECT * FROM `_confluent-ksql-default__command_topic`;", "does not exist."),
    ] {
        let error = sql.rows(query).await.expect_err(query);
        assert!(error.contains(expected), "{query}: {error}");
    }
    let error = sql.execute("DESCRIBE secrets;").await.expect_err("the topic is hidden");
    assert!(error.contains("Could not find STREAM/TABLE"), "{error}");
}

#[tokio::test]
async fn json_fields_become_columns_that_the_declaration_also_reads() {
    let sql = SqlNode::start().await;
    let typed = [
        r#"{"n":1,"x":1,"at":"2026-03-02","ok":true,"tags":["a"],"user":{"id":7},"mixed":1,"none":null}"#,
        r#"{"n":2,"x":2.5,"tags":[],"user":{"name":"ann"},"mixed":"one"}"#,
    ];
    topic_with(&sql, "typed", typed).await;
    let columns = "rowkey STRING KEY, n BIGINT, x DECIMAL, at STRING, ok BOOLEAN, tags ARRAY<STRING>, \
                   user STRUCT<id BIGINT, name STRING>, mixed JSONB, none JSONB";
    let rows = json!([
        [null, 1, 1, "2026-03-02", true, ["a"], { "id": 7, "name": null }, "1", null],
        [null, 2, 2.5, null, null, [], { "id": null, "name": "ann" }, "\"one\"", null],
    ]);
    check(&sql, "typed", columns, rows).await;

    let names = [
        r#"{"id":1,"Id":"a","first name":"ann","from":2,"rowtime":3,"city":"Graz"}"#,
        r#"{"Id":"b","City":"Brno"}"#,
    ];
    topic_with(&sql, "names", names).await;
    let columns = "rowkey STRING KEY, `id` BIGINT, `Id` STRING, `first name` STRING, `from` BIGINT, \
                   `rowtime` BIGINT, city STRING";
    let rows =
        json!([[null, 1, "a", "ann", 2, 3, "Graz"], [null, null, "b", null, null, null, "Brno"]]);
    check(&sql, "names", columns, rows).await;
}

#[tokio::test]
async fn array_in_a_field_of_mixed_types_stays_json() {
    let sql = SqlNode::start().await;
    topic_with(&sql, "mixed", [r#"{"a":["x, y",null]}"#, r#"{"a":"z"}"#]).await;
    assert_eq!(
        answer(&sql, "SELECT JSONB_TYPEOF(a) FROM mixed;").await,
        json!([["array"], ["string"]])
    );
    let push = "SELECT LCASE(a) FROM mixed EMIT CHANGES LIMIT 2;";
    assert_eq!(answer(&sql, push).await, json!([[r#"["x, y",null]"#], ["z"]]));
}

#[tokio::test]
async fn other_data_is_one_column() {
    let sql = SqlNode::start().await;
    let text = "rowkey STRING KEY, value STRING";
    topic_with(&sql, "empty", [""; 0]).await;
    check(&sql, "empty", text, json!([])).await;
    topic_with(&sql, "mixed", ["a", "[1]", "{}"]).await;
    check(&sql, "mixed", text, json!([[null, "a"], [null, "[1]"], [null, "{}"]])).await;
    create_topic(&sql, "raw", 1, "delete").await;
    let raw = record("raw", 0, START_MS, 7_i32.to_be_bytes().to_vec(), framed(999, b"\xff"));
    sql.produce(vec![raw]).await.expect("the write succeeds");
    check(&sql, "raw", "rowkey INTEGER KEY, value BYTES", json!([[7, "AAAAA+f/"]])).await;
}

#[tokio::test]
async fn both_ends_of_each_partition_are_sampled_and_the_rest_is_reported() {
    let sql = SqlNode::start().await;
    create_topic(&sql, "events", 3, "delete").await;
    let value = |offset| match offset {
        0 => r#"{"n":1,"oldest":1}"#,
        500 => r#"{"n":1,"rare":1}"#,
        501 => r#"{"n":1.5}"#,
        502 => r#"{"n":"many"}"#,
        999 => r#"{"n":1,"newest":1}"#,
        _ => r#"{"n":1}"#,
    };
    let mut records: Vec<_> =
        (0..1000).map(|offset| record("events", 0, START_MS, "k", value(offset))).collect();
    records.push(record("events", 2, START_MS, "k", r#"{"other":1}"#));
    sql.produce(records).await.expect("the write succeeds");
    let producer = transactional_producer(&sql).await;
    producer.begin_transaction().expect("no transaction is open");
    let delivery = producer.send(record("events", 1, START_MS, "k", r#"{"aborted":1}"#)).await;
    delivery.expect("the record is queued").await.expect("the write succeeds");
    producer.abort_transaction().await.expect("the abort succeeds");

    let error = sql.rows("SELECT SUM(n) FROM events;").await.expect_err("1.5 is no BIGINT");
    let advice = "The value 1.5 of events.n does not fit the inferred type BIGINT. \
                  Declare the column as NUMERIC";
    assert!(error.contains(advice), "{error}");
    let (rows, errors) = sql.prompt("SELECT COUNT(*) AS records, SUM(other) AS n FROM events;");
    assert_eq!(rows, "records,n\n1001,1\n");
    for expected in [
        "rowkey STRING, n BIGINT, oldest BIGINT, newest BIGINT, other BIGINT.",
        "lack the field events.rare.",
    ] {
        assert!(errors.contains(expected), "{errors}");
    }
    let (_, errors) = sql.prompt("SELECT n FROM events WHERE n IS NULL EMIT CHANGES LIMIT 3;");
    assert!(errors.contains("events.rare") && errors.contains("does not fit"), "{errors}");

    topic_with(&sql, "poisoned", [r#"{"n":1}"#, "oops", r#"{"n":2}"#]).await;
    let (rows, errors) = sql.prompt_skipping("SELECT n FROM poisoned;");
    assert_eq!(rows, "n\n1\n2\n");
    assert!(errors.contains("1 record could not be read; first: poisoned-0 offset 1"), "{errors}");
}

#[tokio::test]
async fn compacted_topic_is_a_table() {
    let sql = SqlNode::start().await;
    create_topic(&sql, "stock", 1, "compact").await;
    let mut records = [("a", 1), ("b", 2), ("a", 3), ("b", 0)]
        .map(|(key, n)| record("stock", 0, START_MS, key, format!(r#"{{"n":{n}}}"#)));
    records[3].value = None;
    sql.produce(records.into()).await.expect("the write succeeds");
    assert_eq!(answer(&sql, "SELECT n FROM stock WHERE rowkey = 'a';").await, json!([[3]]));
    assert_eq!(answer(&sql, "SELECT n FROM stock WHERE rowkey = 'b';").await, json!([]));
    let push = "SELECT rowkey FROM stock WHERE n = 3 EMIT CHANGES LIMIT 1;";
    assert_eq!(answer(&sql, push).await, json!([["a"]]));
    check(&sql, "stock", "rowkey STRING PRIMARY KEY, n BIGINT", json!([["a", 3]])).await;
}

#[tokio::test]
async fn columns_come_from_the_registry() {
    let sql = SqlNode::start().await;
    let register =
        async |subject, kind, schema| sql.register(subject, kind, schema).await.expect(schema);
    let avro = r#"{"type":"record","name":"R","fields":[{"name":"n","type":"int"}]}"#;
    let columns = "rowkey STRING KEY, n INTEGER";

    let key_id = register("avro-key", "AVRO", r#""long""#).await;
    let id = register("avro-value", "AVRO", avro).await;
    create_topic(&sql, "avro", 1, "delete").await;
    let keyed = record("avro", 0, START_MS, framed(key_id, &[2]), framed(id, &[14]));
    sql.produce(vec![keyed]).await.expect("the write succeeds");
    check(&sql, "avro", "rowkey BIGINT KEY, n INTEGER", json!([[1, 7]])).await;

    topic_with(&sql, "no_subject", [framed(id, &[14])]).await;
    check(&sql, "no_subject", columns, json!([[null, 7]])).await;
    register("no_records-value", "AVRO", avro).await;
    topic_with(&sql, "no_records", [""; 0]).await;
    check(&sql, "no_records", columns, json!([])).await;
    topic_with(&sql, "primitive", [framed(key_id, &[14])]).await;
    check(&sql, "primitive", "rowkey STRING KEY, value BIGINT", json!([[null, 7]])).await;

    let messages = r#"syntax = "proto3"; message A { string s = 1; } message B { int32 n = 1; }"#;
    let id = register("proto-value", "PROTOBUF", messages).await;
    topic_with(&sql, "proto", [framed(id, &[2, 2, 8, 7])]).await;
    check(&sql, "proto", columns, json!([[null, 7]])).await;

    let messages = "syntax = \"proto3\"; message A { int32 a = 1; } message B { int32 b = 1; }";
    let id = register("events-value", "PROTOBUF", messages).await;
    topic_with(&sql, "events", [framed(id, &[2, 2, 8, 7]), framed(id, &[0, 8, 5])]).await;
    let columns = "rowkey STRING KEY, a INTEGER, b INTEGER";
    check(&sql, "events", columns, json!([[null, null, 7], [null, 5, null]])).await;

    let schema = r#"{"type":"object","properties":{"n":{"type":"integer"}}}"#;
    let id = register("json_sr-value", "JSON", schema).await;
    topic_with(&sql, "json_sr", [framed(id, br#"{"n":7}"#)]).await;
    check(&sql, "json_sr", "rowkey STRING KEY, n BIGINT", json!([[null, 7]])).await;
}

#[tokio::test]
async fn view_fails_when_a_later_schema_lacks_its_column() {
    let sql = SqlNode::start().await;
    let register = async |field: &str| {
        let fields = format!(r#"[{{"name":"{field}","type":"int","default":0}}]"#);
        let schema = format!(r#"{{"type":"record","name":"R","fields":{fields}}}"#);
        sql.register("sales-value", "AVRO", &schema).await.expect(field)
    };
    topic_with(&sql, "sales", [framed(register("total").await, &[14])]).await;
    let views = "CREATE MATERIALIZED VIEW revenue AS SELECT SUM(total) AS total FROM sales;
                 CREATE MATERIALIZED VIEW sold AS SELECT COUNT(*) AS n FROM sales;";
    sql.execute(views).await.expect(views);
    assert_eq!(answer(&sql, "SELECT * FROM revenue;").await, json!([[7]]));

    let renamed = record("sales", 0, START_MS, "", framed(register("amount").await, &[2]));
    sql.produce(vec![renamed]).await.expect("the write succeeds");
    let failure = async || Ok(sql.rows("SELECT * FROM revenue;").await.err());
    let error = until("the view has failed", failure).await.expect("an error");
    assert!(error.contains("no field for the column total"), "{error}");
    let has_both =
        async || Ok((answer(&sql, "SELECT * FROM sold;").await == json!([[2]])).then_some(()));
    until("the other view counts both records", has_both).await.expect("a count");
}

#[tokio::test]
async fn topic_that_the_server_may_not_read_is_not_sampled() {
    let setup = Setup::new()
        .set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .set("allow.everyone.if.no.acl.found", true);
    let sql = SqlNode::start_on(setup, "").await;
    topic_with(&sql, "payroll", [r#"{"salary":1}"#]).await;
    let only_describe = Acl {
        resource: ResourceType::Topic,
        name: "payroll".into(),
        pattern: PatternType::Literal,
        principal: "User:*".into(),
        host: "*".into(),
        operation: AclOperation::Describe,
        permission: AclPermission::Allow,
    };
    sql.admin.create_acls(&[only_describe]).await.expect("a response");
    let is_denied = || async { Ok(sql.rows("SELECT * FROM payroll;").await.err()) };
    until("the ACL applies", is_denied).await.expect("an error");
    let selected = sql.rows("SELECT * FROM payroll;").await.expect_err("no rows");
    let described = sql.execute("DESCRIBE payroll;").await.expect_err("no columns");
    for error in [selected, described] {
        assert!(error.contains("Authorization denied to Read on topic(s): [payroll]"), "{error}");
    }
    let persistent = sql.execute("CREATE STREAM copy AS SELECT * FROM payroll;").await;
    assert!(persistent.is_err_and(|error| !error.to_lowercase().contains("salary")));
}
