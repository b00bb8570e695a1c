//! Joins and aggregations of every shape, with mixed key formats, give the same results with any number of partitions.

use ottla_client::wire::murmur2::partition_for_key;
use ottla_sql::engine::PlanVersion;
use ottla_sql::plan::{REPARTITION_SOURCES, REPARTITION_WINDOWS, TABLE_FIRST};
use ottla_streams_core::task::ProducerRecord;

use super::*;

const KEYS: i32 = 12;
const FORMATS: [[&str; 3]; 7] = [
    ["KAFKA", "KAFKA", "KAFKA"],
    ["KAFKA", "KAFKA", "JSON"],
    ["KAFKA", "KAFKA", "AVRO"],
    ["KAFKA", "JSON", "KAFKA"],
    ["KAFKA", "AVRO", "JSON"],
    ["AVRO", "KAFKA", "KAFKA"],
    ["AVRO", "AVRO", "AVRO"],
];

/// The kinds of the sources `a`, `b` and `c` (stream or table), and a query over them. The column `f` is a foreign key.
const SHAPES: [(&str, &str); 18] = [
    ("ss", "SELECT a.id, b.f FROM a JOIN b WITHIN 1 HOUR ON a.id = b.id"),
    ("ss", "SELECT a.f, b.f FROM a JOIN b WITHIN 1 HOUR ON a.f = b.id"),
    ("ss", "SELECT a.id, b.id FROM a LEFT JOIN b WITHIN 1 HOUR ON a.id = b.f"),
    ("ss", "SELECT * FROM a FULL JOIN b WITHIN 1 HOUR ON a.f = b.f"),
    ("st", "SELECT a.id, b.f FROM a JOIN b ON a.id = b.id"),
    ("st", "SELECT a.f, b.f FROM a LEFT JOIN b ON a.f = b.id"),
    ("st", "SELECT a.f, COUNT(*) FROM a JOIN b ON a.f = b.id GROUP BY a.f"),
    ("tt", "SELECT * FROM a FULL JOIN b ON a.id = b.id"),
    ("tt", "SELECT a.id, b.f FROM a JOIN b ON a.f = b.id"),
    ("tt", "SELECT a.id, b.f FROM a LEFT JOIN b ON a.f = b.id"),
    ("tt", "SELECT b.f, COUNT(*) FROM a JOIN b ON a.f = b.id GROUP BY b.f"),
    ("sst", "SELECT a.f, c.f FROM a JOIN b WITHIN 1 HOUR ON a.f = b.f JOIN c ON a.f = c.id"),
    (
        "sss",
        "SELECT a.f, c.f FROM a JOIN b WITHIN 1 HOUR ON a.f = b.f JOIN c WITHIN 1 HOUR ON a.f = c.id",
    ),
    (
        "sss",
        "SELECT a.id, c.id FROM a JOIN b WITHIN 1 HOUR ON a.id = b.id JOIN c WITHIN 1 HOUR ON a.id = c.f",
    ),
    ("stt", "SELECT a.id, c.f FROM a JOIN b ON a.id = b.id JOIN c ON a.id = c.id"),
    ("stt", "SELECT b.f, c.f FROM a JOIN b ON a.f = b.id JOIN c ON b.f = c.id"),
    ("ttt", "SELECT a.id, c.f FROM a JOIN b ON a.id = b.id LEFT JOIN c ON a.id = c.id"),
    ("ttt", "SELECT a.id, b.f, c.f FROM a JOIN b ON a.f = b.id JOIN c ON a.id = c.id"),
];

/// Returns the shapes that earlier releases accepted: all but the last, which has further steps
/// after a foreign-key join.
fn shapes_of_version_1() -> impl Iterator<Item = (&'static str, &'static str)> {
    SHAPES.into_iter().take(SHAPES.len() - 1)
}

/// An engine with sources of the given kinds and key formats, and two records per key in each
/// source.
struct Setup {
    engine: Engine,
    inputs: Vec<ProducerRecord>,
    kinds: &'static str,
}

impl Setup {
    fn new(kinds: &'static str, formats: &[&str]) -> Self {
        let mut engine = engine(Arc::new(MemorySchemas::default()));
        engine.settings.insert("max.task.idle.ms".to_owned(), "0".to_owned());
        let sources: Vec<_> = ["a", "b", "c"].into_iter().zip(kinds.chars()).zip(formats).collect();
        for ((name, kind), format) in &sources {
            let (kind, key) =
                if *kind == 's' { ("STREAM", "KEY") } else { ("TABLE", "PRIMARY KEY") };
            let create = format!(
                "CREATE {kind} {name} (id INT {key}, f INT)
                 WITH (KAFKA_TOPIC='{name}', KEY_FORMAT='{format}', VALUE_FORMAT='JSON', PARTITIONS=4);"
            );
            plan(&mut engine, &[&create]);
        }
        let mut inputs = Vec::new();
        for round in 1..=2 {
            for ((name, _), _) in sources.iter().rev() {
                for id in 0..KEYS {
                    let insert =
                        format!("INSERT INTO {name} VALUES ({id}, {});", (id + round) % KEYS);
                    let Ok(StatementOutcome::Insert(mut records)) =
                        engine.execute(&parse(&engine, &insert))
                    else {
                        panic!("{insert}");
                    };
                    let record = records.remove(0);
                    inputs.push(ProducerRecord {
                        topic: record.topic.into(),
                        partition: None,
                        partition_by: None,
                        key: record.key,
                        value: record.value,
                        timestamp: Some(0),
                        headers: Vec::new(),
                    });
                }
            }
        }
        Self { engine, inputs, kinds }
    }

    /// Chooses partitions for the records whose keys contain a schema ID.
    fn partition_registry_keys(&mut self, partition: impl Fn(usize, &[u8]) -> i32) {
        for (index, input) in self.inputs.iter_mut().enumerate() {
            let source = &self.engine.catalog.sources[&input.topic.to_uppercase()];
            if source.format.key.kind.uses_registry() {
                input.partition = input.key.as_ref().map(|key| partition(index, key));
            }
        }
    }

    fn statement(&self, select: &str) -> Parsed {
        let is_table = self.kinds.starts_with('t') || select.contains("GROUP BY");
        let kind = if is_table { "TABLE" } else { "STREAM" };
        parse(&self.engine, &format!("CREATE {kind} r AS {select};"))
    }

    fn query(&mut self, select: &str, version: PlanVersion) -> PersistentQuery {
        let parsed = self.statement(select);
        let mut planner = self.engine.clone();
        let plan = match version {
            PlanVersion::V1 => planner.plan_legacy(&parsed),
            _ => planner.plan(&parsed),
        };
        query(self.engine.execute_plan(&parsed, &plan.expect(select)).expect(select))
    }

    fn compare(&self, query: &PersistentQuery) -> Result<Vec<ProducerRecord>, String> {
        partitioned::compare(&query.topology, &query.config, &self.inputs, |result| result)
    }
}

/// Returns the key format combinations for the given number of sources.
fn combinations(sources: usize) -> Vec<Vec<&'static str>> {
    let mut combinations: Vec<_> =
        FORMATS.iter().map(|formats| formats[..sources].to_vec()).collect();
    combinations.dedup();
    combinations
}

#[test]
fn results_do_not_depend_on_the_number_of_partitions() {
    let aggregations = [
        ("s", "SELECT id, COUNT(*) FROM a GROUP BY id"),
        ("t", "SELECT f, COUNT(*) FROM a WHERE f > 1 GROUP BY f"),
    ];
    for (kinds, select) in SHAPES.into_iter().chain(aggregations) {
        for formats in combinations(kinds.len()) {
            let mut setup = Setup::new(kinds, &formats);
            // After a key schema change, even equal keys are in different partitions.
            setup.partition_registry_keys(|index, _| (index / 5) as i32);
            if kinds.starts_with('t') && select.contains("ON a.f") {
                // The left table in a foreign-key join is not repartitioned.
                let left = setup.inputs.iter_mut().filter(|input| &*input.topic == "a");
                left.for_each(|input| input.partition = None);
            }
            let query = setup.query(select, PlanVersion::LATEST);
            let results = setup
                .compare(&query)
                .unwrap_or_else(|difference| panic!("{select} {formats:?}: {difference}"));
            assert!(results.len() >= KEYS as usize, "{select} {formats:?}: {results:?}");
        }
    }
}

#[test]
fn joins_with_a_misplaced_key_do_not_depend_on_the_partitioners() {
    for (kinds, select) in SHAPES {
        let mut setup = Setup::new(kinds, &["KAFKA"; 3]);
        for input in &mut setup.inputs {
            let salted = [input.topic.as_bytes(), input.key.as_ref().expect("a key")].concat();
            input.partition = Some(partition_for_key(&salted, 4));
        }
        setup.engine.distrust_placement();
        let query = setup.query(select, PlanVersion::LATEST);
        let results =
            setup.compare(&query).unwrap_or_else(|difference| panic!("{select}: {difference}"));
        assert!(results.len() >= KEYS as usize, "{select}: {results:?}");
    }
}

#[test]
fn plans_of_version_1_are_flagged_exactly_if_they_miss_matches() {
    let mut flagged = 0;
    for (kinds, select) in shapes_of_version_1() {
        for formats in combinations(kinds.len()) {
            let mut setup = Setup::new(kinds, &formats);
            // The producer used a different schema ID than the query.
            setup.partition_registry_keys(|_, key| partition_for_key(&key[5..], 4));
            let query = setup.query(select, PlanVersion::V1);
            let is_flagged = !setup.engine.mispartitioned_topics(&query.id).is_empty();
            let difference = setup.compare(&query).err();
            assert_eq!(is_flagged, difference.is_some(), "{select} {formats:?}: {difference:?}");
            flagged += usize::from(is_flagged);
        }
    }
    assert!(flagged > 20, "{flagged}");
}

#[test]
fn statements_without_a_stored_plan_continue_with_the_topics_that_they_have() {
    for (kinds, select) in shapes_of_version_1() {
        for formats in [["KAFKA"; 3], ["AVRO"; 3]] {
            for version in [PlanVersion::V1, PlanVersion::V2] {
                let mut before = Setup::new(kinds, &formats);
                let ran = before.query(select, version);
                let mut after = Setup::new(kinds, &formats);
                let size = TopicSize { partitions: 4, replicas: 1 };
                after
                    .engine
                    .topics
                    .extend(internal_topics(&ran).into_iter().map(|name| (name, size)));
                let parsed = after.statement(select);
                let mut planner = after.engine.clone();
                planner.select_version_by_topics(&parsed);
                let plan = planner.plan(&parsed).expect(select);
                let runs = query(after.engine.execute_plan(&parsed, &plan).expect(select));
                let state = |setup: &Setup, query: &PersistentQuery| {
                    (internal_topics(query), setup.engine.mispartitioned_topics(&query.id).to_vec())
                };
                assert_eq!(
                    state(&after, &runs),
                    state(&before, &ran),
                    "{select} {formats:?} {version:?}"
                );
            }
        }
    }
}

#[test]
fn stateless_statements_without_a_stored_plan_have_version_1_only_if_they_have_run() {
    let setup = Setup::new("s", &["JSON"]);
    let parsed = setup.statement("SELECT id, f FROM a PARTITION BY NULL");
    let mut planner = setup.engine.clone();
    planner.select_version_by_topics(&parsed);
    assert_eq!(planner.plan(&parsed).expect("a plan").version, PlanVersion::V1);
    let mut planner = setup.engine.clone();
    planner.set_headless(None);
    assert_eq!(planner.plan(&parsed).expect("a plan").version, PlanVersion::LATEST);
}

/// A repartition topic merges partitions, so when processing a backlog, the windows would drop most
/// records as late.
#[test]
fn windowed_aggregation_by_a_registry_key_is_not_repartitioned() {
    let mut setup = Setup::new("s", &["AVRO"]);
    let select = "SELECT id, COUNT(*) AS n FROM a WINDOW TUMBLING (SIZE 1 DAY) GROUP BY id";
    let topics = internal_topics(&setup.query(select, PlanVersion::LATEST));
    assert!(!topics.iter().any(|topic| topic.ends_with("-repartition")), "{topics:?}");
}

#[test]
fn windowed_aggregation_by_a_registry_key_is_repartitioned_on_request_and_keeps_the_order() {
    let mut setup = Setup::new("s", &["AVRO"]);
    setup.engine.settings.insert(REPARTITION_WINDOWS.to_owned(), "true".to_owned());
    let select = "SELECT id, COUNT(*) AS n FROM a WINDOW TUMBLING (SIZE 1 DAY) GROUP BY id";
    let query = setup.query(select, PlanVersion::LATEST);
    let topics = internal_topics(&query);
    assert!(topics.iter().any(|topic| topic.ends_with("-repartition")), "{topics:?}");
    assert_eq!(query.config.get("ottla.repartition.keep.order"), Some("true"));
}

#[test]
fn replacement_of_a_running_aggregation_keeps_its_layout() {
    let mut setup = Setup::new("s", &["AVRO"]);
    let old = setup.query("SELECT id, COUNT(*) AS n FROM a GROUP BY id", PlanVersion::V1);
    let replace =
        "CREATE OR REPLACE TABLE r AS SELECT id, COUNT(*) AS n FROM a WHERE id > 0 GROUP BY id;";
    let stored = plan(&mut setup.engine.clone(), &[replace]);
    let new = query(execute_plan(&mut setup.engine, &stored[0]));
    assert_eq!((&new.id, internal_topics(&new)), (&old.id, internal_topics(&old)));
}

#[test]
fn stream_waits_for_a_table_that_another_thread_may_repartition() {
    for (format, idle) in [("KAFKA", None), ("AVRO", Some("1000"))] {
        let mut setup = Setup::new("st", &["KAFKA", format]);
        setup.engine.settings =
            [("ottla.assignment.single.thread".to_owned(), "false".to_owned())].into();
        let query = setup.query("SELECT a.f, b.f FROM a JOIN b ON a.f = b.id", PlanVersion::LATEST);
        assert_eq!(query.config.get("max.task.idle.ms"), idle);
    }
}

#[test]
fn repartitioned_table_has_the_earliest_timestamps_if_it_is_to_be_loaded_first() {
    for (is_first, timestamp) in [("false", 7), ("true", 0)] {
        let mut setup = Setup::new("st", &["KAFKA", "AVRO"]);
        setup.engine.settings.insert(TABLE_FIRST.to_owned(), is_first.to_owned());
        let query = setup
            .query("SELECT a.f, b.ROWTIME AS t FROM a JOIN b ON a.f = b.id", PlanVersion::LATEST);
        let mut driver = TopologyTestDriver::new(&query.topology, &query.config, 0).expect("valid");
        for input in setup.inputs {
            driver
                .pipe_input(&input.topic, (input.key, input.value), 7, Vec::new())
                .expect("a record");
        }
        let topic =
            format!("{}-RightSourceKeyed-SelectKey-repartition", query.config.application_id());
        assert_eq!(driver.read_output(&topic)[0].timestamp, Some(timestamp));
        let result = driver.read_output("R").remove(0);
        assert_eq!((result.timestamp, result.value), (Some(7), Some(r#"{"T":7}"#.into())));
    }
}

#[test]
fn third_source_with_another_partition_count_is_named() {
    let mut setup = Setup::new("ttt", &["KAFKA"; 3]);
    for (topic, partitions) in [("a", 4), ("b", 2), ("c", 3)] {
        setup.engine.topics.insert(topic.to_owned(), TopicSize { partitions, replicas: 1 });
    }
    let select = "SELECT a.id, b.f, c.f FROM a JOIN b ON a.f = b.id JOIN c ON a.id = c.id";
    setup.engine.settings.insert(REPARTITION_SOURCES.to_owned(), "false".to_owned());
    let query = setup.query(select, PlanVersion::LATEST);
    let message = setup.engine.check_partitions(&query).expect_err("the counts differ").message;
    assert!(message.contains("`A` partitions = 4; `C` partitions = 3"), "{message}");
}
