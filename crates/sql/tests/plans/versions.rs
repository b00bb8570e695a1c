//! Columns and formats that depend on the plan version. Stored streams keep their original ones.

use super::*;

/// Plans the last statement three ways: as a new statement, as a stored statement, and as a
/// replacement for the stored one. Returns the three engines.
fn new_stored_and_replaced(engine: &Engine, statement: &str) -> [Engine; 3] {
    let mut new = engine.clone();
    plan(&mut new, &[statement]);
    let mut stored = engine.clone();
    let parsed = parse(engine, statement);
    let stored_plan = engine.clone().plan_legacy(&parsed).expect(statement).to_json().to_string();
    assert_eq!(execute_plan(&mut stored, &(statement.to_owned(), stored_plan)).error, None);
    let mut replaced = stored.clone();
    let replace = statement.replacen("CREATE", "CREATE OR REPLACE", 1);
    for stored_plan in plan(&mut stored.clone(), &["TERMINATE ALL;", &replace]) {
        assert_eq!(execute_plan(&mut replaced, &stored_plan).error, None);
    }
    [new, stored, replaced]
}

fn with_streams() -> Engine {
    let mut engine = engine(Arc::new(MemorySchemas::default()));
    for name in ["users", "clicks", "orders"] {
        let create = format!(
            "CREATE STREAM {name} (id INT KEY, v INT) WITH (KAFKA_TOPIC='{name}', VALUE_FORMAT='JSON');"
        );
        plan(&mut engine, &[&create]);
    }
    engine
}

#[test]
fn star_has_no_synthetic_key_of_an_earlier_join_in_new_streams() {
    let statement =
        "CREATE STREAM r AS SELECT * FROM users u FULL JOIN clicks c WITHIN 1 HOUR ON u.id = c.id
                     JOIN orders o WITHIN 1 HOUR ON u.id = o.id;";
    let has_column = |engine: Engine| columns(&engine, "R").contains(&"ROWKEY".to_owned());
    assert_eq!(
        new_stored_and_replaced(&with_streams(), statement).map(has_column),
        [false, true, true]
    );
}

#[test]
fn partition_by_null_has_the_key_format_none_in_new_streams() {
    let statement = "CREATE STREAM r AS SELECT * FROM users PARTITION BY NULL;";
    let format = |engine: Engine| engine.catalog.sources["R"].format.key.kind.name();
    assert_eq!(
        new_stored_and_replaced(&with_streams(), statement).map(format),
        ["NONE", "KAFKA", "KAFKA"]
    );
}

#[test]
fn oneof_is_one_column_in_new_streams_and_both_forms_are_read_and_written() {
    let registry = Arc::new(MemorySchemas::default());
    let schema = r#"syntax = "proto3";
        message Event { int32 id = 1; optional int32 n = 4; oneof kind { string customer = 2; string product = 3; } }"#;
    registry.register("clicks-value", SchemaType::Protobuf, schema).expect("a schema");
    let statement = "CREATE STREAM r WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='PROTOBUF');";
    let [new, stored, replaced] = new_stored_and_replaced(&engine(registry), statement);
    assert_eq!(columns(&new, "R"), ["KIND_0", "ID", "N"]);
    assert_eq!(columns(&stored, "R"), ["ID", "CUSTOMER", "PRODUCT", "N"]);
    assert_eq!(columns(&replaced, "R"), columns(&stored, "R"));
    let forms = [
        (new, "INSERT INTO r (kind_0) VALUES (STRUCT(customer := 'c'));", "kind_0->customer"),
        (stored, "INSERT INTO r (customer) VALUES ('c');", "customer"),
    ];
    for (mut engine, insert, column) in forms {
        let Ok(StatementOutcome::Insert(records)) = engine.execute(&parse(&engine, insert)) else {
            panic!("{insert}")
        };
        assert_eq!(records[0].value.as_deref(), Some(&b"\0\0\0\0\x01\0\x12\x01c"[..]));
        let select =
            format!("CREATE STREAM s WITH (VALUE_FORMAT='JSON') AS SELECT {column} AS who FROM r;");
        let stored_plan = plan(&mut engine.clone(), &[&select]);
        let query = query(execute_plan(&mut engine, &stored_plan[0]));
        let mut driver = TopologyTestDriver::new(&query.topology, &query.config, 0).expect("valid");
        driver
            .pipe_input("clicks", (None, records[0].value.clone()), 0, Vec::new())
            .expect("a record");
        assert_eq!(driver.read_output("S")[0].value, Some(r#"{"WHO":"c"}"#.into()));
    }
}

/// Plans a statement as the command at `offset`, executes the stored plan, and returns the outcome.
fn run_at(engine: &mut Engine, offset: usize, statement: &str) -> ExecutedPlan {
    let mut planner = engine.clone();
    planner.set_command_offset(offset);
    execute_plan(engine, &plan(&mut planner, &[statement])[0])
}

const NAMED_INSERT: &str = "INSERT INTO users WITH (QUERY_ID='copy') SELECT * FROM clicks;";

fn application_id(executed: ExecutedPlan) -> String {
    query(executed).config.application_id().replace("_confluent-ksql-default_query_", "")
}

#[test]
fn reused_query_id_gets_a_new_application_id() {
    let mut engine = with_streams();
    assert_eq!(application_id(run_at(&mut engine, 3, NAMED_INSERT)), "COPY_at_3");
    assert_eq!(application_id(run_at(&mut engine, 4, NAMED_INSERT)), "COPY_at_3", "a replacement");
    run_at(&mut engine, 5, "TERMINATE copy;");
    assert_eq!(application_id(run_at(&mut engine, 6, NAMED_INSERT)), "COPY_at_6");
    let generated = "CREATE STREAM r AS SELECT * FROM users;";
    assert_eq!(application_id(run_at(&mut engine, 7, generated)), "CSAS_R_7");
}

#[test]
fn query_from_an_earlier_release_keeps_its_application_id() {
    let mut engine = with_streams();
    let stored =
        r#"{"version":2,"query":{"id":"COPY","reads":["CLICKS"],"writes":"USERS","numbers":{}}}"#;
    let stored = (NAMED_INSERT.to_owned(), stored.to_owned());
    assert_eq!(application_id(execute_plan(&mut engine, &stored)), "COPY");
    assert_eq!(application_id(run_at(&mut engine, 4, NAMED_INSERT)), "COPY");
}

#[test]
fn sources_from_earlier_releases_keep_their_encoding_of_avro_bytes() {
    let create = |name: &str, topic: &str| {
        format!(
            "CREATE OR REPLACE STREAM {name} (v BYTES) WITH (KAFKA_TOPIC='{topic}', VALUE_FORMAT='AVRO', \
             WRAP_SINGLE_VALUE=false, PARTITIONS=1);"
        )
    };
    let mut engine = engine(Arc::new(MemorySchemas::default()));
    let (statement, stored) = plan(&mut engine.clone(), &[&create("old", "users")]).remove(0);
    execute_plan(&mut engine, &(statement, stored.replace(r#""version":6"#, r#""version":2"#)));
    run_at(&mut engine, 1, &create("old", "users"));
    run_at(&mut engine, 2, &create("same_topic", "users"));
    run_at(&mut engine, 3, &create("new", "clicks"));
    run_at(&mut engine, 4, "CREATE STREAM derived AS SELECT * FROM old;");
    engine.settings.insert("ksql.avro.legacy.bytes".to_owned(), "true".to_owned());
    run_at(&mut engine, 5, &create("requested", "orders"));
    let is_legacy = |name| engine.catalog.sources[name].format.value.has_legacy_bytes();
    assert_eq!(
        ["OLD", "SAME_TOPIC", "NEW", "DERIVED", "REQUESTED"].map(is_legacy),
        [true, true, false, false, true]
    );
}
