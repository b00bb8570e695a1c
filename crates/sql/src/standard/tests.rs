//! Tests of the syntax, the keys, the plans and the errors of stored and one-time queries.

mod time;

use std::sync::Arc;

use super::*;
use crate::Engine;
use crate::functions::FunctionContext;
use crate::parser::{CustomTypes, parse};
use crate::schemas::MemorySchemas;

const SOURCES: &str = "
    CREATE STREAM s (k STRING KEY, x INT, v BIGINT, d DECIMAL(6, 2), tags ARRAY<STRING>)
        WITH (KAFKA_TOPIC='s', FORMAT='JSON', PARTITIONS=1);
    CREATE STREAM e (k STRING, x INT, t TIMESTAMP)
        WITH (KAFKA_TOPIC='e', FORMAT='JSON', PARTITIONS=1, TIMESTAMP='t');
    CREATE TABLE a (id INT PRIMARY KEY, x INT, v BIGINT)
        WITH (KAFKA_TOPIC='a', FORMAT='JSON', PARTITIONS=1);
    CREATE TABLE b (id INT PRIMARY KEY, x INT, w BIGINT)
        WITH (KAFKA_TOPIC='b', FORMAT='JSON', PARTITIONS=1);
    CREATE TABLE c (p INT PRIMARY KEY, q STRING PRIMARY KEY, w BIGINT)
        WITH (KAFKA_TOPIC='c', FORMAT='JSON', PARTITIONS=1);
    CREATE TABLE visits (id INT PRIMARY KEY, n BIGINT)
        WITH (KAFKA_TOPIC='visits', FORMAT='JSON', PARTITIONS=1, WINDOW_TYPE='SESSION');
";
const RANKED: &str =
    "WITH r AS (SELECT *, ROW_NUMBER() OVER (PARTITION BY x ORDER BY v) rn FROM a)";

/// A planner's entry point.
type Mode = fn(&Query, &Planner<'_>) -> Result<Plan>;

const ONE_TIME: Mode = plan_one_time;
const STORED: Mode = |query, planner| plan_stored(query, planner, SourceKind::Stream);

/// Parses a query with ksqlDB's grammar. It starts on line 2.
fn query(text: &str) -> Result<Query> {
    let parsed = parse(&format!("CREATE STREAM r AS\n{text};"), &mut CustomTypes::new())?;
    Ok(parsed[0].statement.query().expect("a query").clone())
}

fn with_planner<T>(run: impl FnOnce(&Planner<'_>) -> T) -> T {
    let mut engine = Engine::new(Arc::new(MemorySchemas::default()), FunctionContext::default());
    for parsed in engine.parse(SOURCES).expect("valid syntax") {
        engine.execute(&parsed).expect("a valid source");
    }
    let Engine { catalog, functions, settings, .. } = &engine;
    run(&Planner {
        keeps_types: false,
        catalog,
        functions,
        settings,
        rules: crate::rules::Rules::Ksqldb,
        statement_time: None,
    })
}

fn plan(text: &str, mode: Mode) -> Result<Plan> {
    with_planner(|planner| mode(&query(text)?, planner))
}

/// Checks lines of the form `query => expected`.
fn check(cases: &str, actual: impl Fn(&str) -> String, matches: fn(&str, &str) -> bool) {
    let failure = |line: &str| {
        let (text, expected) = line.trim().split_once(" => ").expect("a case");
        let actual = actual(&text.replace("RANKED", RANKED));
        (!matches(&actual, expected)).then(|| format!("{line}\n  got {actual}"))
    };
    let failures: Vec<_> = cases.lines().filter_map(failure).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn check_results(mode: Mode, cases: &str) {
    check(cases, |text| describe_result(&plan(text, mode).expect(text)), str::eq);
}

/// Returns the result's kind and columns. A `*` marks a key column.
fn describe_result(plan: &Plan) -> String {
    let Node { columns, key, kind, .. } = plan.result();
    let names = columns.iter().enumerate().map(|(index, (name, _))| {
        if key.iter().flatten().any(|key| *key == index) {
            format!("{name}*")
        } else {
            name.clone()
        }
    });
    format!("{} {}", kind.name(), names.collect::<Vec<_>>().join(" "))
}

#[test]
fn joins_derive_their_keys() {
    check_results(
        STORED,
        "SELECT a.id, b.id, w FROM a LEFT JOIN b ON a.x = b.id => table A_ID* B_ID W
         SELECT a.id, b.id FROM a RIGHT JOIN b ON a.id = b.x => table A_ID B_ID*
         SELECT a.id, b.id FROM a LEFT JOIN b ON a.id = b.x => table A_ID* B_ID*
         SELECT a.id, b.id FROM a FULL JOIN b ON a.id = b.id => table A_ID* B_ID*
         SELECT b.id, a.id FROM a JOIN b ON a.id = b.id => table B_ID A_ID*
         SELECT b.id, v FROM a JOIN b ON a.id = b.id => table B_ID* V
         SELECT a.id, w FROM a JOIN b ON a.v = b.id => table A_ID* W
         SELECT k, s.v, w FROM s JOIN b ON s.v = b.id => stream K V* W
         SELECT k, s.x FROM b JOIN s ON s.x = b.id => stream K S_X*
         SELECT k, id FROM s JOIN b ON s.x = b.id => stream K ID
         SELECT s.x, v FROM s JOIN b ON s.x = id AND v = w => stream S_X* V*
         SELECT x, w FROM s LEFT JOIN c ON x = p AND q = 'a' => stream X* W
         SELECT id, w FROM (SELECT a.id, w FROM a JOIN b ON a.x = b.id) => table ID* W
         SELECT * FROM (SELECT * FROM a JOIN b ON a.x = b.id) => table A_ID* A_X V B_ID B_X W",
    );
}

#[test]
fn aggregates_and_unions_derive_their_keys() {
    check_results(
        STORED,
        "SELECT COUNT(*), AVG(d) FROM s => table ROWKEY* KSQL_COL_0 KSQL_COL_1
         SELECT x % 2 m, k, MAX(v) top FROM s GROUP BY 2, m HAVING top > 1 => table M* K* TOP
         SELECT DISTINCT x, v + 1 n FROM a => table X* N*
         SELECT COUNT(*) n FROM s WINDOW SESSION (1 DAY) => table ROWKEY* N WINDOWSTART* WINDOWEND*
         SELECT id, WINDOWSTART f, WINDOWEND t, n FROM visits => table ID* F* T* N
         SELECT k, NULL n FROM s UNION ALL (SELECT k, v FROM s) => stream K N
         SELECT k, x FROM s UNION ALL SELECT k, v FROM s PARTITION BY x => stream K X*
         SELECT k, ROWTIME t, e FROM (SELECT k, EXPLODE(tags) e FROM s) => stream K* T E
         SELECT id, RANDOM() r FROM (SELECT * FROM a) WHERE x > 1 => table ID* R",
    );
    check_results(
        ONE_TIME,
        "SELECT 1, NULL n => stream KSQL_COL_0 N
         SELECT x FROM s GROUP BY x ORDER BY SUM(v) DESC, 1 => stream X SUM(V)
         SELECT l.k FROM s l LEFT JOIN s r WITHIN 1 HOUR ON l.x = r.x => stream L_K",
    );
}

#[test]
fn top_n_key_depends_on_the_limit_and_the_selection() {
    check_results(STORED,
        "RANKED SELECT * FROM r WHERE rn < 2 => table ID X* V RN
         RANKED SELECT * FROM r WHERE v > 0 AND 3 >= rn => table ID X* V RN*
         RANKED SELECT id, x FROM r WHERE rn <= 3 => table ID* X
         RANKED SELECT b.id, t.x, rn FROM b LEFT JOIN (SELECT * FROM r WHERE rn < 3) t ON b.x = t.id => table B_ID* T_X* RN*
         RANKED SELECT b.id, t.id FROM b LEFT JOIN (SELECT id FROM r WHERE rn < 3) t ON b.x = t.id => table B_ID* T_ID
         RANKED SELECT s.x, id FROM s LEFT JOIN r ON s.x = r.x AND rn = 1 => stream S_X* ID
         RANKED SELECT r.id, t.v FROM r JOIN r t ON r.x = t.x WHERE r.rn < 4 AND t.rn = 1 => table R_ID* T_V
         SELECT * FROM (SELECT x % 2 m, ROW_NUMBER() OVER (PARTITION BY x % 2 ORDER BY v) n FROM s) WHERE n = 1 => table M* N
         SELECT * FROM (SELECT x, ROW_NUMBER() OVER (ORDER BY SUM(v)) n FROM s GROUP BY x) WHERE n < 9 => table X N*");
}

#[test]
fn plans_filter_early_and_keep_only_the_needed_columns() {
    let step = |node: &Node| {
        let name = match node.operation {
            Operation::Scan(_) | Operation::SingleRow => "scan",
            Operation::Filter(_) => "filter",
            Operation::Project(_) | Operation::TableFunctions(_) => "map",
            Operation::Union => "union",
            Operation::Aggregate(_) => "group",
            Operation::Join(_) | Operation::Lookup(..) => "join",
            Operation::Rank(_) => "rank",
            _ => "timed",
        };
        format!("{name}{}", node.columns.len())
    };
    check(
        "SELECT y FROM (SELECT x + 1 y, v * 2 z, k FROM s) WHERE k = 'a' => scan2 filter2 map1
         SELECT SUM(x / 2), MAX(x / 2), SUM(x / 2.0) FROM s => scan1 map2 group3 map4
         SELECT a.id, w FROM a JOIN b ON a.x = b.id WHERE w > 1 => scan2 scan2 filter2 join4 map2
         SELECT a.id, w FROM a LEFT JOIN b ON a.x = b.id WHERE w IS NULL => scan2 scan2 join4 filter4 map2
         SELECT a.id, w FROM a LEFT JOIN b ON a.x = b.id AND v > 1 AND w > 1 => scan3 scan2 filter2 join5 map2
         WITH t AS (SELECT x + 1 y FROM s) SELECT * FROM t UNION ALL SELECT * FROM t => scan1 map1 union1 map1
         SELECT id FROM a WHERE x IN (SELECT x FROM s WHERE v > 1) => scan2 scan2 filter2 map1 group1 join2 map1
         SELECT k FROM s WHERE EXISTS (SELECT * FROM b WHERE x = s.x) => scan2 scan2 map1 join2 map1
         SELECT n FROM (SELECT x, COUNT(*) OVER (ORDER BY t) n FROM e) WHERE x > 1 => scan2 timed3 filter3 map1
         RANKED SELECT id FROM r WHERE rn <= 3 => scan3 rank3 map1",
        |text| plan(text, STORED).expect(text).nodes.iter().map(step).collect::<Vec<_>>().join(" "),
        str::eq,
    );
}

#[test]
fn errors_name_the_construct_and_its_location() {
    check(
        "SELECT RANK() OVER (ORDER BY x) FROM s => 2:8: RANK(...) OVER
         SELECT (SELECT 1) FROM s => 2:8: A scalar subquery
         SELECT x FROM s UNION SELECT x FROM s => 2:17: UNION in a continuous query
         SELECT x FROM s WHERE x > 1 EXCEPT SELECT 1 => 2:29: EXCEPT
         SELECT * FROM a CROSS JOIN b => 2:28: CROSS JOIN
         SELECT * FROM a t NATURAL JOIN b => 2:32: NATURAL JOIN
         SELECT x FROM s LIMIT 1, 2 => 2:24: LIMIT offset, count
         SELECT * FROM a, b => 2:18: A comma join
         SELECT * FROM a JOIN b USING (id) => 2:22: JOIN ... USING
         WITH RECURSIVE t AS (SELECT 1) SELECT 1 => 2:16: WITH RECURSIVE
         SELECT * FROM TABLE(TUMBLE(TABLE s)) => 2:15: TABLE(TUMBLE
         SELECT * FROM s JOIN s t ON s.x = t.x => 2:22: A stream-stream JOIN
         SELECT * FROM s ORDER BY x => 2:26: ORDER BY in a continuous query
         SELECT * FROM a JOIN b ON a.x < b.x => without an equality
         SELECT * FROM s JOIN c ON x = p => whole primary key: C.P, C.Q
         SELECT a.id FROM a JOIN b ON a.x = b.x => Add B.ID to
         SELECT b.id FROM a LEFT JOIN b ON a.id = b.id => Add A.ID to
         SELECT MIN(v) m FROM a GROUP BY x => Add X to
         SELECT * FROM visits => Add WINDOWSTART, WINDOWEND to
         RANKED SELECT id, rn FROM r WHERE rn <= 2 => Add X to
         RANKED SELECT * FROM r WHERE rn = 1 OR x = 1 => 2:22: ROW_NUMBER without a limit
         SELECT x FROM a UNION ALL SELECT x FROM s => without a key
         SELECT x FROM s UNION ALL SELECT k FROM s => INTEGER and STRING
         SELECT x, COUNT(*) FROM s GROUP BY 3 => position 3
         SELECT k, COUNT(*) FROM s => not part of GROUP BY: K
         SELECT SUM(MAX(x)) FROM s => MAX in another aggregate
         SELECT COLLECT_SET(x) FROM a => COLLECT_SET over a table
         SELECT id FROM a WHERE RANDOM() < 0.5 => RANDOM()
         SELECT DISTINCT UUID() FROM a => UUID()",
        |text| plan(text, STORED).err().expect(text).message,
        |message, expected| message.starts_with("line 2:") && message.contains(expected),
    );
}

#[test]
fn size_and_depth_are_bounded() {
    let nested = |items: &str, depth| {
        format!(
            "{}SELECT * FROM s{}",
            format!("SELECT {items} FROM (").repeat(depth),
            ")".repeat(depth)
        )
    };
    let doubling =
        (0..40).map(|n| format!("t{} AS (SELECT * FROM t{n} UNION ALL SELECT * FROM t{n})", n + 1));
    let doubling = doubling.collect::<Vec<_>>().join(", ");
    assert!(plan(&nested("x + x AS x", 64), STORED).is_ok());
    let terms = |operator| vec!["x > 1"; 990].join(operator);
    let long = format!(
        "SELECT {} FROM (SELECT * FROM s WHERE {}) GROUP BY 1",
        terms(" OR "),
        terms(" AND ")
    );
    assert!(plan(&long, STORED).is_ok());
    for text in [
        nested("*", 10_000),
        nested("*, *", 40),
        format!("WITH t0 AS (SELECT x FROM s), {doubling} SELECT * FROM t40"),
    ] {
        assert!(plan(&text, STORED).err().expect("an error").message.contains(" too "));
    }
}

#[test]
fn printed_queries_parse_to_the_same_tree() {
    for text in [
        &format!("{RANKED}, u AS (SELECT 1) SELECT DISTINCT x FROM (SELECT * FROM r) q"),
        "(SELECT 1 LIMIT 1) UNION ALL SELECT 2 UNION ALL (SELECT 3) ORDER BY 1 DESC LIMIT 2 OFFSET 1",
        "(SELECT x FROM s ORDER BY x LIMIT 5) ORDER BY x DESC",
        "SELECT x FROM s UNION ALL SELECT x FROM s PARTITION BY x EMIT CHANGES",
        "SELECT COUNT(*) FILTER (WHERE x > 1), SUM(DISTINCT v) FROM s \
         WINDOW TUMBLING (SIZE 1 DAY, GRACE PERIOD 1 HOUR) GROUP BY (k, x) EMIT FINAL",
        "SELECT * FROM TABLE(HOP(TABLE e, DESCRIPTOR(t), INTERVAL '90' SECONDS, INTERVAL '48' HOUR)) w",
        "SELECT * FROM TABLE(SESSION((SELECT * FROM e) PARTITION BY k, x, DESCRIPTOR(t), INTERVAL '1' DAY))",
        "SELECT LAG(x, 2, 0) OVER (ORDER BY t ROWS 2 PRECEDING), COUNT(DISTINCT x) FILTER (WHERE x > 1) \
         OVER (PARTITION BY k ORDER BY t RANGE BETWEEN INTERVAL '0' DAY PRECEDING AND CURRENT ROW) FROM e",
        "SELECT x FROM s WHERE x NOT IN (SELECT 1 UNION ALL SELECT 2) AND NOT EXISTS (SELECT * FROM a)",
        "SELECT POSITION('a' IN k), EXTRACT(year FROM ROWTIME) FROM s OFFSET 1",
    ] {
        let parsed = query(text).expect(text);
        assert_eq!(query(&parsed.to_string()), Ok(parsed));
    }
}

#[test]
fn new_keywords_remain_names() {
    let words = "order union all offset over filter cross natural using except interval position \
                 tumble hop session descriptor rows range preceding lag window_start";
    for word in words.split(' ') {
        let text = format!(
            "SELECT {word} {word}, ABS(x) {word} FROM {word} {word} JOIN b {word} ON {word} = 1"
        );
        let parsed = query(&text).expect(&text);
        assert!(!parsed.has_standard_syntax());
        assert_eq!(parsed.from.alias, word.to_uppercase());
    }
}

#[test]
fn sources_follow_the_scope_of_with_names() {
    let text = "WITH a AS (SELECT x FROM a), t AS (WITH b AS (SELECT x FROM s) SELECT x FROM b) \
                SELECT x FROM a UNION ALL SELECT x FROM t UNION ALL SELECT x FROM b";
    assert!(query(text).expect(text).sources().eq(["A", "S", "B"]));
    assert!(
        plan(text, ONE_TIME).expect(text).sources().map(|source| &source.name).eq(["A", "S", "B"])
    );
}

#[test]
fn standard_function_names_are_evaluated() {
    let evaluate = |text: &str| {
        let plan = plan(&format!("SELECT {text}"), ONE_TIME).expect(text);
        let Operation::Project(values) = &plan.result().operation else { panic!("no projection") };
        values[0].typed.evaluate(&[]).expect(text).to_string()
    };
    check(
        "LOWER('Ab') || UPPER('Ab') => abAB
         CHAR_LENGTH('é😀') => 2
         POSITION('b' IN 'éb') => 2
         POSITION('z' IN 'ab') => 0
         EXTRACT(QUARTER FROM DATE '2024-04-01') => 2
         EXTRACT(DOW FROM TIMESTAMP '2024-03-31T23:59:59') => 0
         UNIX_TIMESTAMP(TIMESTAMP '1970-01-01 00:01:02.5') => 62500
         EXTRACT(MINUTE FROM TIME '10:20:30') => 20
         INTERVAL '2' MINUTES + CAST(5 AS BIGINT) - INTERVAL '1' SECOND => 119005
         UNIX_TIMESTAMP(FROM_UNIXTIME(5) - INTERVAL '1' HOUR) => -3599995
         CAST(NULL AS BIGINT) + INTERVAL '1' DAY IS NULL => true
         EXTRACT(YEAR FROM -1) => 1969",
        evaluate,
        str::eq,
    );
}
