//! Tests of the constructs that depend on time, and of `IN` and `EXISTS`.

use super::*;

/// Abbreviations in the cases. Each can use the later ones.
const MACROS: [(&str, &str); 9] = [
    ("$TOP", "(SELECT *, ROW_NUMBER() OVER (PARTITION BY f, u ORDER BY n) rn FROM $COUNTS)"),
    ("$COUNTS", "(SELECT k, window_start f, window_end u, COUNT(*) n FROM $TUMBLE $GROUP, k)"),
    ("$TUMBLE", "TABLE(TUMBLE(TABLE e, DESCRIPTOR(t), $SECOND))"),
    ("$SESSION", "TABLE(SESSION(TABLE e PARTITION BY k, DESCRIPTOR(t), $SECOND))"),
    ("$GROUP", "GROUP BY window_end, window_start"),
    ("$FIRST", "(SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY t) rn FROM e)"),
    ("$NEAR", "s.k = e.k AND t BETWEEN s.ROWTIME AND s.ROWTIME + $SECOND"),
    ("$SAME", "l.f = r.f AND l.u = r.u"),
    ("$SECOND", "INTERVAL '1' SECOND"),
];

fn expand(text: &str) -> String {
    MACROS.iter().fold(text.to_owned(), |text, (name, value)| text.replace(name, value))
}

/// Checks the filters and the stateful operations. `@` precedes the lags of their time columns.
fn check_operations(mode: Mode, cases: &str) {
    let describe = |node: &Node| {
        Some(match &node.operation {
            Operation::Filter(_) => "filter".to_owned(),
            Operation::Join(_) => "join".to_owned(),
            Operation::Lookup(..) => "lookup".to_owned(),
            Operation::Rank(_) => "rank".to_owned(),
            Operation::Aggregate(aggregate) => match aggregate.window {
                None => "group".to_owned(),
                Some(Windowing::Clause { lag_ms, .. }) => format!("clause@{lag_ms}"),
                Some(Windowing::Function(windows)) => format!("windows@{}", windows.time.lag_ms),
                Some(Windowing::Bounds(time)) => format!("bounds@{}", time.lag_ms),
            },
            Operation::IntervalJoin(join, TimeBounds { left, right, lower_ms, upper_ms }) => {
                let rest = if join.condition.is_some() { "+condition" } else { "" };
                format!("[{lower_ms},{upper_ms}]@{},{}{rest}", left.lag_ms, right.lag_ms)
            }
            Operation::AssignWindows { windows, .. } => format!("assign@{}", windows.time.lag_ms),
            Operation::WindowRank(_, time) => format!("top@{}", time.lag_ms),
            Operation::FirstRow(_, time) => format!("first@{}", time.lag_ms),
            Operation::Over(over) => format!("over@{}", over.time.lag_ms),
            _ => return None,
        })
    };
    let operations = |text: &str| match plan(&expand(text), mode) {
        Ok(plan) => plan.nodes.iter().filter_map(describe).collect::<Vec<_>>().join(" "),
        Err(error) => error.message,
    };
    check(cases, operations, str::eq);
}

#[test]
fn time_bounds_are_found_in_any_form() {
    check_operations(
        STORED,
        "SELECT v FROM s FULL JOIN e ON $NEAR => [0,1000]@0,0
         SELECT v FROM e JOIN s ON $NEAR => [-1000,0]@0,0
         SELECT v FROM s JOIN e ON s.k = e.k AND s.ROWTIME < t WHERE e.ROWTIME - $SECOND < s.ROWTIME => [1,999]@0,0
         SELECT v FROM s LEFT JOIN e ON $NEAR WHERE t > s.ROWTIME => [0,1000]@0,0 filter
         SELECT v FROM s JOIN e ON $NEAR AND t < s.ROWTIME => [0,0]@0,0+condition
         SELECT e.x FROM e JOIN e z ON e.k = z.k AND z.t BETWEEN TIMESTAMPADD(SECOND, -2, e.t) AND TIMESTAMPSUB(MILLISECONDS, 5, e.t) => [-2000,-5]@0,0
         SELECT v FROM s JOIN e ON t = s.ROWTIME => [0,0]@0,0
         SELECT v FROM s JOIN e WITHIN (1 SECOND, 2 SECONDS) ON s.k = e.k => [-1000,2000]@0,0
         SELECT v FROM s WHERE NOT EXISTS (SELECT 1 FROM e WHERE $NEAR AND x > v) => [0,1000]@0,0+condition
         SELECT n FROM e JOIN $COUNTS c ON e.k = c.k AND t >= f AND t < u => windows@0 [1,1000]@0,-1
         SELECT l.n FROM $COUNTS l JOIN $COUNTS r ON $SAME => windows@0 windows@0 [0,0]@-1,-1",
    );
    check_operations(
        ONE_TIME,
        "SELECT v FROM s LEFT JOIN e ON $NEAR => [0,1000]@0,0
         SELECT v FROM s JOIN e ON s.k = e.k AND t > s.ROWTIME => join
         SELECT COUNT(*) FROM $TUMBLE LEFT JOIN s ON s.k = e.k $GROUP => assign@0 join group",
    );
    let text = "SELECT v FROM s JOIN e WITHIN 1 DAY GRACE PERIOD 2 SECONDS ON s.k = e.k";
    assert_eq!(plan(text, STORED).expect(text).join_grace_ms, Some(2000));
}

#[test]
fn lags_cover_the_rows_that_earlier_operations_hold() {
    check_operations(
        STORED,
        "SELECT SUM(v) OVER (ORDER BY s.ROWTIME) FROM s LEFT JOIN e ON $NEAR => [0,1000]@0,0 over@1000
         SELECT SUM(v) OVER (ORDER BY t) FROM s JOIN e ON $NEAR JOIN b ON id = v => [0,1000]@0,0 lookup over@0
         SELECT SUM(v) OVER (ORDER BY t) FROM e JOIN s ON $NEAR JOIN (SELECT t u FROM e) ON u = s.ROWTIME + $SECOND => [-1000,0]@0,0 [1000,1000]@1000,0 over@1000
         SELECT v FROM s JOIN e WITHIN 1 SECOND ON s.k = e.k JOIN e z WITHIN 2 SECONDS ON z.k = e.k => [-1000,1000]@0,0 [-2000,2000]@1000,0
         SELECT COUNT(*) OVER (ORDER BY t) FROM (SELECT t FROM e UNION ALL SELECT f FROM $COUNTS) => windows@0 over@999
         SELECT COUNT(*) FROM s JOIN e ON $NEAR WINDOW TUMBLING (SIZE 1 DAY) => [0,1000]@0,0 clause@0
         SELECT COUNT(*) FROM s LEFT JOIN e ON $NEAR WINDOW TUMBLING (SIZE 1 DAY) => [0,1000]@0,0 clause@1000
         WITH d AS (SELECT * FROM $FIRST WHERE rn = 1) SELECT COUNT(*) FROM TABLE(TUMBLE(TABLE d, DESCRIPTOR(ROWTIME), $SECOND)) $GROUP => first@0 windows@0
         SELECT v FROM s JOIN $FIRST e ON $NEAR WHERE rn = 1 AND e.x > 1 => first@0 filter [0,1000]@0,0
         SELECT MAX(n) FROM (SELECT * FROM $COUNTS UNION ALL SELECT * FROM $COUNTS) GROUP BY u, f => windows@0 windows@0 bounds@-1
         SELECT k FROM $TOP WHERE rn < 3 => windows@0 top@-1",
    );
}

#[test]
fn aggregate_assigns_windows_only_if_nothing_else_depends_on_them() {
    check_operations(
        STORED,
        "SELECT SUM(x + 1) FROM $TUMBLE WHERE x > 1 $GROUP, x % 2 => filter windows@0
         SELECT SUM(y) FROM (SELECT *, x + 1 y FROM $TUMBLE) $GROUP => windows@0
         SELECT COUNT(*) FROM $TUMBLE WHERE t > window_start $GROUP => assign@0 filter bounds@-1
         SELECT MAX(window_end) FROM $TUMBLE $GROUP => assign@0 bounds@-1
         SELECT COUNT(*) FILTER (WHERE t > window_start) FROM $TUMBLE $GROUP => assign@0 bounds@-1
         SELECT SUM(w) FROM $TUMBLE JOIN b ON e.x = id $GROUP => assign@0 lookup bounds@-1
         SELECT COUNT(*) FROM $SESSION WHERE k > 'a' $GROUP, k => filter windows@0
         SELECT COUNT(*) FROM $SESSION WHERE x > 1 $GROUP, k => assign@0 filter bounds@0
         SELECT COUNT(*) FROM $SESSION $GROUP, k, x => assign@0 bounds@0
         SELECT COUNT(*) FROM $SESSION $GROUP => assign@0 bounds@0",
    );
}

#[test]
fn keys_depend_on_the_kind_that_is_created() {
    let describe = |text: &str| {
        let query = query(&expand(text)).expect(text);
        let mut results = [SourceKind::Stream, SourceKind::Table]
            .map(|kind| {
                with_planner(|planner| plan_stored(&query, planner, kind))
                    .map_or("rejected".to_owned(), |plan| describe_result(&plan))
            })
            .to_vec();
        results.dedup();
        results.join(", ")
    };
    check(
        "WITH c AS $COUNTS SELECT * FROM c WHERE n > 1 => stream K* F U N, table K* F* U* N
         SELECT k, n FROM $COUNTS => stream K* N, rejected
         SELECT * FROM $COUNTS PARTITION BY n => stream K F U N*, rejected
         SELECT f, u, MAX(n) m FROM $COUNTS GROUP BY 1, 2 => stream F U M, table F* U* M
         SELECT u, MAX(n) m FROM $COUNTS GROUP BY u => table U* M
         SELECT * FROM $TOP WHERE rn <= 2 => stream K F U N RN, table K F* U* N RN*
         SELECT k, f, u FROM $TOP WHERE rn <= 2 => stream K F U, table K* F* U*
         SELECT l.f, l.u, r.n FROM $COUNTS l JOIN $COUNTS r ON $SAME => stream L_F* L_U* R_N
         SELECT k, x FROM $FIRST WHERE rn = 1 => stream K* X, table K* X
         SELECT k, rn FROM $FIRST WHERE rn <= 2 => table K* RN*
         SELECT k, EXPLODE(ARRAY[x]) y FROM $FIRST WHERE rn = 1 => stream K* Y
         SELECT e.k, s.k FROM s LEFT JOIN e ON $NEAR => stream E_K S_K*
         SELECT e.k, s.k FROM s RIGHT JOIN e ON $NEAR => stream E_K S_K
         SELECT k, x % 2 m, LAG(v) OVER (PARTITION BY x % 2 ORDER BY ROWTIME) p FROM s => stream K M* P
         SELECT k, x FROM s WHERE x NOT IN (SELECT id FROM a) => stream K* X
         SELECT * FROM a WHERE EXISTS (SELECT DISTINCT k FROM s WHERE x = a.x) => table ID* X V",
        describe,
        str::eq,
    );
}

#[test]
fn invalid_arithmetic_with_an_interval_names_the_types() {
    check(
        "SELECT $SECOND - t FROM e => types. INTERVAL TIMESTAMP
         SELECT x + $SECOND FROM e => types. INTEGER INTERVAL",
        |text| plan(&expand(text), STORED).err().expect(text).message,
        |message, expected| message.ends_with(expected),
    );
}

#[test]
fn errors_name_the_construct_and_its_location() {
    check(
        "SELECT * FROM TABLE(CUMULATE(TABLE e)) => 2:15: TABLE(CUMULATE
         SELECT * FROM $TUMBLE => 2:15: TUMBLE without GROUP BY
         SELECT window_time FROM $TUMBLE $GROUP => Use window_end
         SELECT COUNT(*) FROM $SESSION WINDOW TUMBLING (SIZE 1 DAY) => on the rows of SESSION
         SELECT 1 FROM $SESSION GROUP BY window_end => SESSION without GROUP BY
         SELECT * FROM TABLE(TUMBLE(TABLE s, DESCRIPTOR(v), $SECOND)) => V, which is not a time column
         SELECT * FROM TABLE(TUMBLE(TABLE a, DESCRIPTOR(ROWTIME), $SECOND)) => TUMBLE on a table
         SELECT * FROM TABLE(TUMBLE(TABLE e, DESCRIPTOR(t), INTERVAL '0' DAY)) => zero
         SELECT * FROM TABLE(TUMBLE(TABLE e, DESCRIPTOR(t), $SECOND, $SECOND)) => offset
         SELECT * FROM TABLE(HOP(TABLE e, DESCRIPTOR(t), $SECOND, INTERVAL '1' DAY)) => windows per row
         SELECT * FROM TABLE(HOP(TABLE e, DESCRIPTOR(t), INTERVAL '1' DAY, $SECOND)) => exceeds its size
         SELECT v FROM s JOIN e ON s.k = e.k AND t > s.ROWTIME => JOIN without time bounds
         SELECT v FROM s LEFT JOIN e ON s.k = e.k WHERE $NEAR => JOIN without time bounds
         SELECT v FROM s JOIN (SELECT k, ROWTIME + 1 t FROM e) e ON $NEAR => JOIN without time bounds
         SELECT SUM(v) OVER (ORDER BY t) FROM s LEFT JOIN e ON $NEAR => can set to NULL
         SELECT SUM(v) OVER (ORDER BY ROWTIME) FROM a => 2:8: OVER on a table
         SELECT SUM(x) OVER (ORDER BY t DESC) FROM e => DESC
         SELECT SUM(x) OVER (ORDER BY t), LAG(x) OVER (PARTITION BY k ORDER BY t) FROM e => 2:34: OVER with a different
         SELECT SUM(x) OVER (ORDER BY t ROWS BETWEEN 1 PRECEDING AND 1 FOLLOWING) FROM e => 1 FOLLOWING in a continuous query
         SELECT LEAD(x) OVER (ORDER BY t) FROM e => 2:8: LEAD
         SELECT LAG(x, x) OVER (ORDER BY t) FROM e => 2:8: This form of LAG
         SELECT LAG(x, 1, 'a') OVER (ORDER BY t) FROM e => default of type INTEGER
         SELECT x IN (SELECT id FROM a) FROM s => 2:10: IN with a subquery outside WHERE
         SELECT x FROM s WHERE x = 1 OR x IN (SELECT id FROM a) => 2:34: IN with a subquery inside OR
         SELECT x FROM s WHERE (x, v) IN (SELECT x, v FROM a) => 2:23: IN with several columns
         SELECT x FROM s WHERE x IN (SELECT * FROM a) => of 3 columns
         SELECT x FROM s WHERE x IN (SELECT x FROM e) => IN with a subquery without time bounds
         SELECT x FROM s WHERE x NOT IN (SELECT x FROM a) => 2:29: NOT IN
         SELECT x FROM s WHERE x NOT IN (SELECT b.id FROM a LEFT JOIN b ON a.x = b.id) => NOT IN
         SELECT x FROM s WHERE EXISTS (SELECT 1 FROM a WHERE x = v) => 2:23: EXISTS without an equality
         SELECT x FROM s WHERE EXISTS (SELECT MAX(v) FROM a WHERE x = s.x) => MAX in a correlated",
        |text| plan(&expand(text), STORED).err().expect(text).to_string(),
        |message, expected| message.starts_with("line 2:") && message.contains(expected),
    );
}

#[test]
fn new_syntax_is_standard_and_lists_its_sources() {
    let describe = |text: &str| {
        let query = query(&expand(text)).expect(text);
        let (name, _) = query.standard_syntax().expect(text);
        format!("{name}: {}", query.sources().collect::<Vec<_>>().join(" "))
    };
    check(
        "SELECT t + $SECOND FROM e => INTERVAL: E
         SELECT LAG(x) OVER (ORDER BY t) FROM e => OVER: E
         SELECT * FROM s JOIN $SESSION ON TRUE => SESSION: S E
         WITH e AS (SELECT * FROM s) SELECT * FROM $TUMBLE => TUMBLE: S
         SELECT * FROM s WHERE NOT EXISTS (SELECT 1 FROM a WHERE x IN (SELECT x FROM b)) => EXISTS: S A B",
        describe,
        str::eq,
    );
}
