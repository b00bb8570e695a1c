//! A view has the values of its query, in every format and after its rows change.

use ottla_connect::api::config::Properties;
use ottla_connect::api::data::{Value, long_decimal};
use ottla_registry_converters::CONVERTERS;

use crate::sql_queries::server::{REGISTRY_PORT, SqlNode, until};

const ITEMS: &str = r#"
    CREATE TABLE items (id INT PRIMARY KEY, kind STRING, price STRING, doc STRING)
      WITH (KAFKA_TOPIC='items', VALUE_FORMAT='JSON', PARTITIONS=2);
    INSERT INTO items VALUES (1, 'a', '1.50', '{"b": [1.0], "a": null}'), (2, 'a', '1.5', 'null'),
      (3, 'a', '1e15', '"text"'), (4, 'b', '-0.000000000000000000000000000000000000000001', '{"$ottla.json": "1"}'),
      (5, 'b', '0', '[ 1 ]'), (6, 'c', NULL, NULL);"#;

/// Waits until a view has the rows of its query, and returns them as CSV.
async fn rows_like_query(sql: &SqlNode, view: &str, query: &str) -> String {
    let read = |source: &str| sql.prompt(&format!("SELECT * FROM {source} ORDER BY 1;"));
    let (expected, errors) = read(&format!("({query}) q"));
    assert_eq!(errors, "", "{query}");
    until(&expected, async || Ok((read(view).0 == expected).then_some(()))).await.expect(view);
    expected
}

#[tokio::test]
async fn every_format_holds_the_types_that_ksqldb_lacks() {
    let sql = SqlNode::start().await;
    sql.execute(ITEMS).await.expect("the table is filled");
    let query = "SELECT id, price::NUMERIC AS price, doc::JSON AS text, doc::JSONB AS doc, \
                 ARRAY[id / 3.0, NULL] AS thirds, ARRAY[doc::JSONB, NULL] AS docs, id * INTERVAL '1 mon 1.5 hours' AS span, \
                 MD5(price)::UUID AS token, CASE WHEN id < 0 THEN ARRAY[id] END AS absent, ARRAY[NULL, 0] AS holes FROM items";
    for format in ["JSON", "AVRO", "PROTOBUF", "JSON_SR"] {
        let view = format!("as_{format}");
        let statement = format!(
            "CREATE MATERIALIZED VIEW {view} WITH (FORMAT='{format}') AS {query} WHERE id < 6;"
        );
        sql.execute(&statement).await.expect(&statement);
        let rows = rows_like_query(&sql, &view, &format!("{query} WHERE id < 6")).await;
        assert!(rows.contains("\n5,0,[ 1 ],[1],"), "{rows}");
        // The operators show that the columns are not strings.
        let typed =
            format!("SELECT SUM(span), SUM(price) FROM {view} WHERE doc <@ '[1, \"text\"]';");
        let sums = sql.prompt(&typed).0;
        assert!(sums.ends_with("\n8 mons 12:00:00,1000000000000000\n"), "{format}: {sums}");
    }
    sinks_receive_exact_values(&sql).await;
}

async fn sinks_receive_exact_values(sql: &SqlNode) {
    let query = "SELECT id, TIME '24:00' - INTERVAL '1 microsecond' AS t, TIMESTAMP '1970-01-01 00:00:00.000001' AS ts, \
                 TIMESTAMPTZ '1969-12-31 23:59:59.999999Z' AS tz, 1e-30 + price::NUMERIC AS n, \
                 CASE WHEN id < 0 THEN ARRAY[id] END AS absent, ARRAY[NULL, 0] AS holes FROM items WHERE id = 1";
    let url = format!("http://{}:{REGISTRY_PORT}", sql.node.address.ip());
    let settings = Properties::from([("schema.registry.url".to_owned(), url)]);
    for (format, plugin) in ["AVRO", "JSON_SR", "PROTOBUF"].into_iter().zip(&CONVERTERS) {
        let topic = format!("for_{}", format.to_lowercase());
        let create =
            format!("CREATE MATERIALIZED VIEW {topic} WITH (VALUE_FORMAT='{format}') AS {query};");
        sql.execute(&create).await.expect(&create);
        let written = async || Ok(sql.consume(&topic).await?.pop());
        let bytes = until(&topic, written).await.expect("a record").value;
        let converter = plugin.create(&settings).expect("valid settings");
        if let Some(lookup) = converter.prepare_to_value(&topic, bytes.as_ref()) {
            lookup.await.expect("the schema is registered");
        }
        let row = converter.to_value(&topic, bytes.as_ref()).expect(format).value;
        let Value::Struct(row) = row else { panic!("{format}: {row}") };
        let field = |name: &str| {
            let (field, value) = row.fields().find(|(field, _)| field.name == name).expect(name);
            let kind = field.schema.name.as_deref().and_then(|name| name.rsplit('.').next());
            let number = long_decimal::variable(value)
                .map(|(digits, scale)| long_decimal::text(digits, scale));
            format!("{} {}", kind.unwrap_or("-"), number.unwrap_or_else(|| value.to_string()))
        };
        let (time, timestamp) = match format {
            "JSON_SR" => ("- 23:59:59.999999", "- 1970-01-01T00:00:00.000001"),
            _ => ("MicroTime 86399999999", "MicroTimestamp 1"),
        };
        let instant = "ZonedTimestamp 1969-12-31T23:59:59.999999Z";
        let number = "VariableScaleDecimal 1.500000000000000000000000000001";
        assert_eq!(
            ["t", "ts", "tz", "n", "absent", "holes"].map(field),
            [time, timestamp, instant, number, "- null", "- [null, 0]"],
            "{format}"
        );
    }
}

#[tokio::test]
async fn aggregates_are_exact_after_rows_change() {
    let sql = SqlNode::start().await;
    sql.execute(ITEMS).await.expect("the table is filled");
    let statistics = "SELECT kind, AVG(price::NUMERIC) AS mean, VAR_SAMP(price::NUMERIC) AS exact, \
                      VAR_POP(price::DOUBLE) AS spread, MODE() WITHIN GROUP (ORDER BY id / 2) AS usual, \
                      PERCENTILE_CONT(0.75) WITHIN GROUP (ORDER BY price::DOUBLE) AS high, \
                      PERCENTILE_DISC(0.5) WITHIN GROUP (ORDER BY id DESC) AS middle \
                      FROM items GROUP BY kind";
    let prices = "SELECT price::NUMERIC AS price, COUNT(*) AS n FROM items GROUP BY 1";
    let views = format!(
        "CREATE MATERIALIZED VIEW statistics AS {statistics}; CREATE MATERIALIZED VIEW prices AS {prices};"
    );
    sql.execute(&views).await.expect(&views);
    rows_like_query(&sql, "statistics", statistics).await;

    let changes = "INSERT INTO items VALUES (3, 'b', '7', NULL), (1, 'a', '2.5', NULL);";
    sql.execute(changes).await.expect(changes);
    let rows = rows_like_query(&sql, "statistics", statistics).await;
    assert!(
        rows.contains("\na,2.0000000000000000,0.50000000000000000000,0.25,0,2.25,2\n"),
        "{rows}"
    );
    // Only the row that writes its price as 1.5 is left in that group.
    let rows = rows_like_query(&sql, "prices", prices).await;
    assert!(rows.contains("\n1.5,1\n"), "{rows}");
}
