//! MariaDB and MySQL column types.

use crate::clients::life::{ColumnType, kind};

const TEXT: &str = "cast({} as char)";
const SAME: Option<&str> = Some(TEXT);
const NUMBER: &str = "cast({} + 0 as char)";
const BASE64: Option<&str> = Some(r"replace(to_base64({}), '\n', '')");

pub const KINDS: [ColumnType; 27] = [
    kind("int", "int", &["{n}", "-{n}", "NULL"], TEXT, SAME),
    kind("big", "bigint", &["{n}", "9223372036854775807", "NULL"], TEXT, SAME),
    kind("small", "smallint NOT NULL DEFAULT 7", &["{n} % 9", "-32768"], TEXT, SAME),
    kind("medium", "mediumint", &["-{n}", "8388607", "NULL"], TEXT, SAME),
    kind("tiny", "tinyint unsigned", &["{n}", "255", "NULL"], TEXT, SAME),
    kind("count", "int unsigned", &["{n}", "4294967295", "NULL"], TEXT, SAME),
    kind("double", "double", &["{n} + 0.25", "-1e300", "1e-300", "NULL"], TEXT, None),
    kind(
        "real",
        "float",
        &["{n} / 7", "3.402823466e38", "1e-30", "NULL"],
        "cast({} + 0e0 as char)",
        None,
    ),
    kind("flag", "bit(1)", &["1", "0", "NULL"], NUMBER, Some("elt({} + 1, 'false', 'true')")),
    kind("bits", "bit(10)", &["{n}", "1022", "0", "NULL"], NUMBER, None),
    kind(
        "text",
        "mediumtext",
        &["repeat('long {n} ', 900)", "'it''s \\\\ \"{n}\"\\n\\t\u{e9}\u{1f600} '", "''", "NULL"],
        TEXT,
        SAME,
    ),
    kind("word", "varchar(20) DEFAULT 'it''s new'", &["'w{n}'", "NULL", "''"], TEXT, SAME),
    kind(
        "latin",
        "char(9) CHARACTER SET latin1",
        &["'\u{e9}\u{20ac}{n}'", "''", "NULL"],
        TEXT,
        SAME,
    ),
    kind("note", "text NOT NULL", &["repeat('note {n} ', 900)", "'short {n}'", "''"], TEXT, SAME),
    kind(
        "bytes",
        "mediumblob",
        &["repeat(x'00ff', 600 + {n})", "x'275c'", "''", "NULL"],
        "hex({})",
        BASE64,
    ),
    kind("fixed", "binary(4)", &["'{n}'", "x'00'", "NULL"], "hex({})", BASE64),
    kind(
        "amount",
        "decimal(65,30)",
        &["{n}", "0", "-1234567890123456789.000000000000000000000000000001", "NULL"],
        TEXT,
        SAME,
    ),
    kind("price", "decimal(9,2) DEFAULT 1.5", &["{n}.25", "-0.01", "NULL"], TEXT, None),
    kind(
        "at",
        "datetime(6)",
        &["'2024-02-29 12:34:56.{n}'", "'1000-01-01'", "'9999-12-31 23:59:59.999999'", "NULL"],
        TEXT,
        Some("cast(timestampdiff(microsecond, '1970-01-01', {}) as char)"),
    ),
    kind(
        "short_at",
        "datetime(3) DEFAULT '2020-01-01 00:00:00'",
        &["'2024-02-29 12:34:56.{n}'", "'1969-12-31 23:59:59.999'", "NULL"],
        TEXT,
        Some("cast(timestampdiff(microsecond, '1970-01-01', {}) div 1000 as char)"),
    ),
    kind(
        "zoned_at",
        "timestamp(6) NULL",
        &["'2024-02-29 12:34:56.123456' + interval {n} second", "NULL"],
        TEXT,
        Some("date_format({}, '%Y-%m-%dT%H:%i:%s.%fZ')"),
    ),
    kind(
        "day",
        "date",
        &["date '2024-02-29' + interval {n} day", "'1000-01-01'", "NULL"],
        TEXT,
        Some("cast(datediff({}, '1970-01-01') as char)"),
    ),
    kind(
        "clock",
        "time(6)",
        &["'12:34:56.{n}'", "'-838:59:58.000001'", "'100:00'", "NULL"],
        TEXT,
        Some("cast(cast(time_to_sec({}) * 1000000 as signed) as char)"),
    ),
    kind("year", "year", &["1901 + {n}", "NULL"], TEXT, SAME),
    kind("json", "json", &[r#"'{"a": [{n}, null, "\\u00e9"]}'"#, "'null'", "NULL"], TEXT, None),
    kind(
        "mood",
        "enum('calm','it''s ok') DEFAULT 'calm'",
        &["'calm'", "'it''s ok'", "NULL"],
        TEXT,
        SAME,
    ),
    kind(
        "place",
        "geometry",
        &["point({n}, 0.5)", "st_geomfromtext('LINESTRING(1 2,3 4)', 4326)", "NULL"],
        "hex({})",
        None,
    ),
];
