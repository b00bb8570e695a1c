//! The row order and the limits of one-time queries.

use super::*;

/// Returns the first column of a query that has no sources.
fn first_column(select: &str) -> Vec<i64> {
    let mut numbers = Vec::new();
    let mut collect = |rows: Vec<ResultRow>| {
        numbers.extend(rows.iter().filter_map(|row| row.columns[0].as_i64()));
        Ok(())
    };
    start(&engine(), select).expect(select).finish(&mut collect).expect(select);
    numbers
}

#[test]
fn projections_and_filters_keep_the_order_of_a_subquery() {
    const SORTED: &str = "SELECT 1 n UNION ALL SELECT 3 UNION ALL SELECT 2 ORDER BY -n";
    for (select, expected) in [
        ("SELECT n * 10 FROM (SORTED) LIMIT 2;", &[30, 20][..]),
        ("WITH s AS (SORTED) SELECT n FROM s WHERE n <> 2;", &[3, 1]),
        ("SELECT SUM(n) FROM (SELECT n FROM (SORTED) LIMIT 2);", &[5]),
        ("SELECT DISTINCT n / 9 FROM (SORTED);", &[0]),
        ("SELECT n FROM (SORTED) ORDER BY n OFFSET 1 ROW;", &[2, 3]),
    ] {
        assert_eq!(first_column(&select.replace("SORTED", SORTED)), expected, "{select}");
    }
}

#[test]
fn subquery_tests_treat_null_and_duplicates_as_in_standard_sql() {
    const WITH: &str = "WITH t AS (SELECT 1 n, 1 x UNION ALL SELECT 2, 2 UNION ALL SELECT 3, NULL),
        u AS (SELECT * FROM (SELECT EXPLODE(ARRAY[1.0, 1.0, NULL]) y) WHERE y IS NOT NULL)";
    for (condition, expected) in [
        ("x IN (SELECT y FROM u)", &[1][..]),
        ("1 IN (SELECT y FROM u)", &[1, 2, 3]),
        ("x NOT IN (SELECT y FROM u)", &[2]),
        ("x NOT IN (SELECT y FROM u WHERE y > 5)", &[1, 2, 3]),
        ("x NOT IN (SELECT y FROM u WHERE y >= n)", &[2, 3]),
        ("NOT EXISTS (SELECT * FROM u WHERE y = x)", &[2, 3]),
        ("NOT EXISTS (SELECT * FROM u WHERE y = x AND n > 1)", &[1, 2, 3]),
        ("EXISTS (SELECT 1 FROM t i WHERE x = t.n - 1 AND x IN (SELECT y FROM u))", &[2]),
    ] {
        for from in ["t", "(SELECT DISTINCT * FROM t) t"] {
            let select = format!("{WITH} SELECT n FROM {from} WHERE {condition} ORDER BY n;");
            assert_eq!(first_column(&select), expected, "{select}");
        }
    }
}

#[test]
fn sign_of_zero_and_nan_does_not_affect_the_order() {
    let select = "WITH d AS (SELECT 1 n, 0e0 x UNION ALL SELECT 3, CAST('NaN' AS DOUBLE))
        SELECT n, x FROM d UNION ALL SELECT n + 1, -x FROM d ORDER BY x, n;";
    assert_eq!(first_column(select), [1, 2, 3, 4]);
}

#[test]
fn pull_query_with_a_disabled_limit_clause_is_rejected() {
    const SETTING: &str = "ksql.query.pull.limit.clause.enabled";
    let mut engine = engine();
    engine.settings.insert(SETTING.to_owned(), "false".to_owned());
    run(&mut engine, "CREATE TABLE copy AS SELECT * FROM users;");
    for select in ["SELECT * FROM clicks LIMIT 1;", "SELECT * FROM copy LIMIT 1;"] {
        let planned = plan_select(&engine, select, Language::Ksqldb);
        assert!(planned.is_err_and(|error| error.message.contains(SETTING)), "{select}");
    }
    let sorted = "SELECT * FROM clicks ORDER BY 1 LIMIT 1;";
    assert!(plan_select(&engine, sorted, Language::Ksqldb).is_ok());
}

#[test]
fn type_that_grows_with_each_subquery_is_rejected() {
    for expression in ["ARRAY[ARRAY[ARRAY[x]]]", "STRUCT(a := x, b := x)"] {
        let levels: Vec<_> =
            (0..40).map(|n| format!("q{} AS (SELECT {expression} x FROM q{n})", n + 1)).collect();
        let select = format!("WITH q0 AS (SELECT 1.5 x), {} SELECT x FROM q40;", levels.join(", "));
        let error = start(&engine(), &select).err().expect(expression);
        assert!(error.contains("is too large"), "{error}");
    }
}

#[test]
fn memory_limit_applies_to_the_hopping_windows_of_one_row() {
    const SETTING: &str = "ottla.sql.query.memory.max.bytes";
    let mut engine = engine();
    engine.settings.insert(SETTING.to_owned(), "1000000".to_owned());
    let select =
        "SELECT COUNT(*) FROM clicks WINDOW HOPPING (SIZE 1 DAY, ADVANCE BY 1 MILLISECOND);";
    let mut query = start(&engine, select).expect(select);
    query.set_partitions("clicks", 1);
    let record = InputRecord {
        topic: "clicks".into(),
        partition: 0,
        offset: 0,
        timestamp: 100_000_000,
        key: None,
        value: Some(Bytes::from("{}")),
        headers: Vec::new(),
    };
    let error = query.process(&[record], None, 0, &mut |_| Ok(())).unwrap_err();
    assert!(error.message().contains(SETTING), "{error}");
}

#[test]
fn size_limit_applies_to_each_row() {
    let doubled = |value: &str, levels: usize| {
        let outer = format!("(SELECT {value} AS x FROM ").repeat(levels);
        let rows = "(SELECT EXPLODE(ARRAY['a', 'b', 'c']) AS x)";
        format!("SELECT LEN(x) FROM {outer}{rows}{};", ")".repeat(levels))
    };
    assert_eq!(first_column(&doubled("x || x", 23)), [1 << 23; 3]);
    for value in ["x || x", "x + x"] {
        let query = start(&engine(), &doubled(value, 25)).expect(value);
        let error = query.finish(&mut |_| Ok(())).expect_err(value);
        assert!(error.message().contains("larger than the limit of 16 MiB"), "{error}");
    }
}

/// An expression for a string of 1 MiB.
const LARGE: &str = "REPLACE(LPAD('', 1024, 'x'), 'x', LPAD('', 1024, 'x'))";

#[test]
fn expression_that_exceeds_the_memory_limit_fails_its_row() {
    for expression in [
        "LPAD('', 100000000, 'x')",
        "REPLACE(LARGE, 'x', LARGE)",
        "REGEXP_REPLACE(LPAD('', 10000, 'x'), 'x', LARGE)",
        "ARRAY_JOIN(ARRAY_SERIES(1, 10000), LARGE)",
        "ARRAY_SERIES(1, 9000000)",
        "SPLIT(LARGE + LARGE, '')",
        "TRANSFORM(ARRAY_SERIES(1, 10000), n => LARGE)",
        "REDUCE(ARRAY_SERIES(1, 40), 'x', (s, n) => s + s)",
        "REDUCE(ARRAY_SERIES(1, 40), ARRAY[LARGE], (s, n) => ARRAY_CONCAT(s, s))",
        "REDUCE(ARRAY_SERIES(1, 100000), ARRAY[1], (s, n) => ARRAY[s])",
        &format!("ELT(1{})", ", LARGE".repeat(70)),
    ] {
        let select = format!("SELECT {};", expression.replace("LARGE", LARGE));
        let query = start(&engine(), &select).expect(expression);
        let error = query.finish(&mut |_| Ok(())).expect_err(expression);
        let error = ottla_sql::executor::statement_error(&error).expect(expression);
        assert_eq!(error.state.code(), "54000", "{expression}: {error}");
        assert!(error.message.contains("limit of 64 MiB"), "{expression}: {error}");
    }
}

#[test]
fn values_of_other_rows_and_earlier_lambda_calls_do_not_count_toward_the_memory_limit() {
    for select in [
        "SELECT SUM(LEN(LARGE)) FROM (SELECT GENERATE_SERIES(1, 70) n);",
        "SELECT LEN(MAX(LARGE)) * COUNT(*) FROM (SELECT GENERATE_SERIES(1, 70) n);",
        "SELECT REDUCE(ARRAY_SERIES(1, 70), 0, (s, n) => s + LEN(LARGE));",
    ] {
        assert_eq!(first_column(&select.replace("LARGE", LARGE)), [70 << 20], "{select}");
    }
}

#[test]
fn ksqldb_query_can_exceed_the_memory_limit_of_standard_expressions() {
    let create = "CREATE STREAM r AS SELECT page, ARRAY_LENGTH(GENERATE_SERIES(1, 2000000)) AS n FROM clicks;";
    assert_eq!(results(create, &[("clicks", b"a", "{}", 1)]), [r#"1 a {"N":2000000}"#]);
}

#[test]
fn memory_limit_applies_to_the_columns_and_table_functions_of_one_row() {
    const SETTING: &str = "ottla.sql.query.memory.max.bytes";
    let mut engine = engine();
    engine.settings.insert(SETTING.to_owned(), "1000000".to_owned());
    let columns: Vec<_> = (0..40).map(|n| format!("{LARGE} + '{n}'")).collect();
    for items in [&columns.join(", ")[..], "CUBE_EXPLODE(ARRAY_SERIES(1, 16))"] {
        let query = start(&engine, &format!("SELECT {items};")).expect(items);
        let error = query.finish(&mut |_| Ok(())).expect_err(items);
        assert!(error.message().contains(SETTING), "{error}");
    }
}
