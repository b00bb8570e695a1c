//! The defaults of new ksqlDB queries, the settings that override them, and their storage.

use ottla_sql::engine::QueryChoices;
use ottla_sql::plan::REPARTITION_SOURCES;

use super::*;

const COUNT: &str = "CREATE OR REPLACE TABLE r AS SELECT k, COUNT(*) AS n FROM s GROUP BY k;";
const LOOKUP: &str = "CREATE STREAM r AS SELECT s.k, t.v FROM s JOIN t ON s.k = t.k;";
const SINGLE_THREAD: &str = "ottla.assignment.single.thread";

type Pairs<'a> = &'a [(&'a str, &'a str)];

/// Returns an engine whose table `t` has `partitions`, and whose streams `s` and `u` have two.
fn sources(partitions: i32, settings: Pairs<'_>) -> Engine {
    let mut engine = engine(Arc::new(MemorySchemas::default()));
    for (kind, name, key, partitions) in
        [("STREAM", "s", "", 2), ("STREAM", "u", "", 2), ("TABLE", "t", "PRIMARY", partitions)]
    {
        let with = format!("KAFKA_TOPIC='{name}', VALUE_FORMAT='JSON', PARTITIONS={partitions}");
        let create = format!("CREATE {kind} {name} (k INT {key} KEY, v INT) WITH ({with});");
        plan(&mut engine, &[&create]);
        engine.topics.insert(name.to_owned(), TopicSize { partitions, replicas: 1 });
    }
    engine.settings.extend(settings.iter().map(|(key, value)| ((*key).into(), (*value).into())));
    engine
}

fn start(engine: &mut Engine, statement: &str) -> PersistentQuery {
    let stored = plan(&mut engine.clone(), &[statement]);
    query(execute_plan(engine, &stored[0]))
}

/// Returns whether a query uses transactions, its isolation level unless that is `read_committed` by
/// default, and its commit interval.
fn guarantees(query: &PersistentQuery) -> (bool, Option<&str>, Option<&str>) {
    query.config.check().expect("a valid configuration");
    let config = &query.config;
    (config.is_exactly_once(), config.get("isolation.level"), config.get("commit.interval.ms"))
}

const EXACTLY_ONCE: (bool, Option<&str>, Option<&str>) = (true, None, Some("100"));
const AT_LEAST_ONCE: (bool, Option<&str>, Option<&str>) = (false, None, Some("2000"));
const AS_IN_KSQLDB: (bool, Option<&str>, Option<&str>) =
    (false, Some("read_uncommitted"), Some("2000"));

#[test]
fn new_query_runs_exactly_once_unless_a_setting_contradicts_that() {
    let cases: [(Pairs<'_>, _); 7] = [
        (&[], EXACTLY_ONCE),
        (&[("producer.acks", "all")], EXACTLY_ONCE),
        (&[("commit.interval.ms", "60000")], (true, None, Some("60000"))),
        (&[("ksql.streams.processing.guarantee", "at_least_once")], AT_LEAST_ONCE),
        (&[("producer.acks", "1")], AT_LEAST_ONCE),
        (&[("consumer.isolation.level", "read_uncommitted")], AT_LEAST_ONCE),
        (&[("isolation.level", "read_uncommitted")], AS_IN_KSQLDB),
    ];
    for (settings, expected) in cases {
        assert_eq!(guarantees(&start(&mut sources(2, settings), COUNT)), expected, "{settings:?}");
    }
}

#[test]
fn stored_choice_applies_until_a_setting_overrides_it() {
    let at_least_once: Pairs<'_> = &[("processing.guarantee", "at_least_once")];
    for (before, after) in [(at_least_once, &[][..]), (&[], at_least_once)] {
        let stored = plan(&mut sources(2, before), &[COUNT]);
        let restarted = query(execute_plan(&mut sources(2, after), &stored[0]));
        assert_eq!(guarantees(&restarted), AT_LEAST_ONCE, "{before:?}");
    }
}

#[test]
fn plan_without_choices_keeps_ksqldbs_defaults_also_in_a_replacement() {
    let mut engine = sources(2, &[]);
    let (statement, stored) = plan(&mut engine.clone(), &[COUNT]).remove(0);
    let earlier = (statement, stored.replace("choices", "unknown"));
    assert_eq!(guarantees(&query(execute_plan(&mut engine, &earlier))), AS_IN_KSQLDB);
    assert_eq!(guarantees(&start(&mut engine, COUNT)), AS_IN_KSQLDB);
    plan(&mut engine, &["TERMINATE ALL;"]);
    assert_eq!(guarantees(&start(&mut engine, COUNT)), EXACTLY_ONCE);
}

#[test]
fn source_table_reads_committed_records_without_transactions() {
    let create = "CREATE SOURCE TABLE r (k INT PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON');";
    assert_eq!(guarantees(&start(&mut sources(2, &[]), create)), AT_LEAST_ONCE);
}

fn repartition_topics(query: &PersistentQuery) -> usize {
    internal_topics(query).iter().filter(|topic| topic.ends_with("-repartition")).count()
}

#[test]
fn join_of_different_partition_counts_repartitions_its_sources_for_good() {
    assert_eq!(repartition_topics(&start(&mut sources(2, &[]), LOOKUP)), 0);
    let mut engine = sources(3, &[]);
    let stored = plan(&mut engine.clone(), &[LOOKUP]);
    let started = query(execute_plan(&mut engine, &stored[0]));
    assert!(engine.running[&started.id].standard.is_none());
    assert_eq!((engine.check_partitions(&started), repartition_topics(&started)), (Ok(()), 2));
    let with_equal_counts = query(execute_plan(&mut sources(2, &[]), &stored[0]));
    assert_eq!(internal_topics(&with_equal_counts), internal_topics(&started));
}

#[test]
fn keys_are_sampled_only_if_they_can_change_a_new_join() {
    let sampled = |engine: &Engine, statement: &str| {
        let sources = engine.sources_to_sample(&parse(engine, statement).statement);
        sources.iter().map(|source| &source.name[..]).collect::<String>()
    };
    assert_eq!(sampled(&sources(2, &[]), LOOKUP), "ST");
    assert_eq!(sampled(&sources(1, &[]), LOOKUP), "S");
    assert_eq!(
        sampled(&sources(2, &[]), &LOOKUP.replace("ON s.k", "ON s.v").replace("s.k", "s.v")),
        "T"
    );
    assert_eq!(sampled(&sources(2, &[]), COUNT), "");
    assert_eq!(sampled(&sources(2, &[(REPARTITION_SOURCES, "false")]), LOOKUP), "");
    let mut has_run = sources(2, &[]);
    has_run.set_headless(Some(QueryChoices::default()));
    assert_eq!(sampled(&has_run, LOOKUP), "");
}

#[test]
fn join_runs_in_one_thread_only_if_it_could_miss_repartitioned_rows() {
    let rekeyed_lookup = "CREATE STREAM r AS SELECT s.v, t.v FROM s JOIN t ON s.v = t.k;";
    let streams = "CREATE STREAM r AS SELECT s.v, u.k FROM s JOIN u WITHIN 1 HOUR ON s.v = u.v;";
    let cases: [(_, _, Pairs<'_>, _); 6] = [
        (LOOKUP, 2, &[], None),
        (rekeyed_lookup, 3, &[], None),
        (LOOKUP, 3, &[], Some("true")),
        (streams, 2, &[], Some("true")),
        (LOOKUP, 3, &[(SINGLE_THREAD, "false")], Some("false")),
        (LOOKUP, 3, &[("ottla.repartition.keep.order", "false")], None),
    ];
    for (statement, partitions, settings, expected) in cases {
        let query = start(&mut sources(partitions, settings), statement);
        assert_eq!(query.config.get(SINGLE_THREAD), expected, "{statement} {settings:?}");
    }
}
