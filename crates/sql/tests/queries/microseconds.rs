//! Views with `EMIT FINAL` tell times within one millisecond apart, although a watermark does not.

use super::*;

/// Returns the sorted values that a view writes. A row has an ID, and a time in microseconds.
fn final_rows(select: &str, rows: &[(i32, u32)]) -> Vec<String> {
    let mut engine = engine();
    let statements = format!(
        "CREATE STREAM e (k INT, id INT, t TIMESTAMP, WATERMARK FOR t AS t - INTERVAL '1' MINUTE)
            WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');
         CREATE MATERIALIZED VIEW r AS {select} EMIT FINAL;"
    );
    let view = run(&mut engine, &statements).expect("a query");
    let record = |(id, time_us): &(i32, u32)| {
        let time =
            format!("1970-01-01T00:00:{:02}.{:06}Z", time_us / 1_000_000, time_us % 1_000_000);
        format!(r#"{{"k":0,"id":{id},"t":"{time}"}}"#)
    };
    let closing = r#"{"k":1,"id":0,"t":"1970-01-01T01:00:00Z"}"#.to_owned();
    let values = rows.iter().map(record).chain([closing]);
    let inputs = Vec::from_iter(values.map(|value| test_record(&("clicks", b"", &value, 0))));
    let written = view_output(&view, &inputs).into_iter().filter_map(|(_, (_, value, _))| value);
    let mut values =
        Vec::from_iter(written.map(|value| String::from_utf8_lossy(&value).into_owned()));
    values.sort();
    values
}

#[test]
fn window_ends_before_its_first_microsecond_outside() {
    let select = "SELECT window_end, COUNT(*), MAX(t) FROM TABLE(TUMBLE(TABLE e, DESCRIPTOR(t), INTERVAL '1' SECOND))
        GROUP BY window_start, window_end";
    assert_eq!(
        final_rows(select, &[(1, 1), (2, 1_000_000), (3, 999_999), (4, 1_000_001)]),
        [
            r#"{"window_end":"1970-01-01T00:00:01.000Z","count":2,"max":"1970-01-01T00:00:00.999999Z"}"#,
            r#"{"window_end":"1970-01-01T00:00:02.000Z","count":2,"max":"1970-01-01T00:00:01.000001Z"}"#,
        ]
    );
}

#[test]
fn interval_join_compares_microseconds() {
    let rows =
        [(1, 500), (2, 499), (3, 500), (4, 501), (5, 1_000_499), (6, 1_000_500), (7, 1_000_501)];
    for (condition, expected) in [
        ("b.t > a.t AND b.t < a.t + INTERVAL '1' SECOND", &[4, 5][..]),
        ("b.t BETWEEN a.t AND a.t + INTERVAL '1' SECOND", &[1, 3, 4, 5, 6]),
        ("b.t < a.t AND b.t > a.t - INTERVAL '1' SECOND", &[2]),
        ("b.t = a.t", &[1, 3]),
    ] {
        let select =
            format!("SELECT b.id FROM e a JOIN e b ON a.k = b.k AND {condition} WHERE a.id = 1");
        let expected = Vec::from_iter(expected.iter().map(|id| format!(r#"{{"id":{id}}}"#)));
        assert_eq!(final_rows(&select, &rows), expected, "{condition}");
    }
}

#[test]
fn over_orders_and_frames_rows_by_microseconds() {
    let select = "SELECT id, LAG(id) OVER (PARTITION BY k ORDER BY t),
        SUM(id) OVER (PARTITION BY k ORDER BY t RANGE INTERVAL '1' SECOND PRECEDING) FROM e";
    assert_eq!(
        final_rows(select, &[(1, 900), (2, 100), (4, 500), (8, 1_000_500)]),
        [
            r#"{"id":1,"lag":4,"sum":7}"#,
            r#"{"id":2,"lag":null,"sum":2}"#,
            r#"{"id":4,"lag":2,"sum":6}"#,
            r#"{"id":8,"lag":1,"sum":13}"#,
        ]
    );
}

#[test]
fn deduplication_keeps_the_earliest_microsecond() {
    let select = "SELECT id FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY t) AS n FROM e) x WHERE n = 1";
    assert_eq!(
        final_rows(select, &[(1, 5_000_900), (2, 5_000_100), (3, 5_000_500)]),
        [r#"{"id":2}"#]
    );
}
