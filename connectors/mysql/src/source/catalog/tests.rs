//! Tests the table definitions that result from DDL statements.

use super::*;
use crate::source::ddl::Dialect;

/// Describes table `d.t` after these statements: its columns, with `!` marking `NOT NULL`, and its
/// key.
fn after(statements: &[&str], dialect: Dialect) -> String {
    let mut catalog = Catalog { server_charset: Some("latin1".to_owned()), ..Catalog::default() };
    for sql in statements {
        catalog.apply(Statement::parse(sql, "d", dialect), sql);
    }
    let Some(table) = catalog.table(&TableName::new("d", "t")) else { return "unknown".to_owned() };
    let columns = table.columns.iter().map(|column| {
        let mut text = format!("{} {}", column.name, column.type_name);
        text.extend(column.labels.iter().map(|label| format!("'{label}")));
        text.extend(column.charset.iter().map(|charset| format!("/{charset}")));
        text.extend((!column.is_optional).then_some('!'));
        text.extend(column.default.iter().map(|default| format!("={default}")));
        text
    });
    format!("{} [{}]", columns.collect::<Vec<_>>().join(", "), table.key().join(","))
}

#[test]
fn a_converted_partition_has_the_definition_of_its_table() {
    let statements =
        ["CREATE TABLE u (a INT PRIMARY KEY)", "ALTER TABLE u CONVERT PARTITION p0 TO TABLE t"];
    assert_eq!(after(&statements, Dialect::default()), "a INT! [a]");
}

#[test]
fn created_tables_have_their_columns_and_keys() {
    for (sql, expected) in [
        (
            "/* x */ create table if not exists `d`.`t` (a int(5) zerofill key, -- c, d\n `b``` double precision default -1.5e-3 # e\n)",
            "a INT UNSIGNED ZEROFILL!, b` DOUBLE PRECISION=-1.5e-3 [a]",
        ),
        (
            "CREATE TABLE t (a ENUM('x''y ', \"z\\\\\") COMMENT 'not null', b CHAR(2) /*!50100 COLLATE utf8mb4_bin */ /* 99999 NOT NULL */) CHARSET=ascii",
            "a ENUM'x'y'z\\/ascii, b CHAR/utf8mb4 []",
        ),
        (
            "CREATE TABLE t (a INT UNIQUE, b BIT(4) NOT NULL DEFAULT 5 REFERENCES first (x) ON DELETE SET DEFAULT, \
             CONSTRAINT c UNIQUE (B), FOREIGN KEY (a) REFERENCES u (a), INDEX (a), CHECK (a IS NOT NULL)) PARTITION BY KEY (a)",
            "a INT, b BIT!=101 [b]",
        ),
        (
            "CREATE TABLE t (period SERIAL, b LONG VARBINARY, c NATIONAL CHAR VARYING(3) DEFAULT _utf8'x', d TEXT DEFAULT (1))",
            "period BIGINT UNSIGNED!, b LONG VARBINARY, c NATIONAL CHAR VARYING/utf8=x, d TEXT/latin1 [period]",
        ),
        ("CREATE TEMPORARY TABLE t (a INT)", "unknown"),
        ("CREATE TABLE t (a VARCHAR2(3))", "unknown"),
        ("CREATE TABLE t (a INT, (((", "unknown"),
    ] {
        assert_eq!(after(&[sql], Dialect::default()), expected, "{sql}");
    }
    let dialect = Dialect {
        is_mariadb: true,
        has_ansi_quotes: true,
        has_plain_backslashes: true,
        coerces: false,
    };
    let sql = r#"CREATE TABLE "t" ("a" CHAR DEFAULT '\' /*M!100100 NOT NULL */)"#;
    assert_eq!(after(&[sql], dialect), r"a CHAR/latin1!=\ []");
}

#[test]
fn altered_tables_have_their_columns_and_keys() {
    let create = "CREATE TABLE t (a INT PRIMARY KEY, b TEXT, c DATE NOT NULL, UNIQUE (c))";
    let same = "a INT!, b TEXT/latin1, c DATE! [a]";
    for (statements, expected) in [
        (
            "ALTER TABLE t CHANGE a b INT, RENAME COLUMN b TO a",
            "b INT!, a TEXT/latin1, c DATE! [b]",
        ),
        (
            "ALTER TABLE t ADD x INT AFTER y, CHANGE c y TIME FIRST, ADD (p INT, q INT), DROP b",
            "y TIME, a INT!, x INT, p INT, q INT [a]",
        ),
        (
            "ALTER TABLE t CHANGE b x INT, ADD b INT FIRST, MODIFY b TIME",
            "b TIME, a INT!, x INT, c DATE! [a]",
        ),
        (
            "ALTER TABLE t RENAME COLUMN a TO x, ADD a INT FIRST",
            "a INT!, x INT!, b TEXT/latin1, c DATE! [a]",
        ),
        ("ALTER TABLE t DROP PRIMARY KEY", "a INT!, b TEXT/latin1, c DATE! [c]"),
        ("ALTER TABLE t DROP a; DROP INDEX c ON t", "b TEXT/latin1, c DATE! []"),
        (
            "ALTER TABLE t DROP a, DROP c; CREATE UNIQUE INDEX i USING BTREE ON d.t (b(5))",
            "b TEXT/latin1 [b]",
        ),
        (
            "ALTER TABLE t DEFAULT CHARSET utf8mb4, ADD d CHAR, ALTER a SET DEFAULT 3",
            "a INT!=3, b TEXT/latin1, c DATE!, d CHAR/utf8mb4 [a]",
        ),
        ("ALTER TABLE t CONVERT TO CHARACTER SET utf16", "a INT!, b TEXT/utf16, c DATE! [a]"),
        (
            "SET STATEMENT x=1 FOR ALTER ONLINE TABLE t WAIT 5 ADD IF NOT EXISTS a TEXT, DROP IF EXISTS z, \
             MODIFY IF EXISTS z INT, ADD INDEX (b(3)), DROP FOREIGN KEY f, ALGORITHM=COPY",
            same,
        ),
        ("ALTER TABLE t DROP PARTITION a, b; CREATE TABLE IF NOT EXISTS t (z INT)", same),
        (
            "CREATE TABLE u (LIKE t); DROP TABLE t; ALTER TABLE u RENAME TO e.u; RENAME TABLE e.u TO t",
            same,
        ),
        ("CREATE TABLE u (z INT); RENAME TABLE t TO v, u TO t", "z INT []"),
        (
            "DROP DATABASE d; CREATE DATABASE d COLLATE utf8mb4_bin; CREATE TABLE t (z CHAR)",
            "z CHAR/utf8mb4 []",
        ),
        ("ALTER TABLE t DROP z", "unknown"),
        ("ALTER TABLE t ADD a INT", "unknown"),
        ("RENAME TABLE t TO v, stranger TO t", "unknown"),
    ] {
        let all: Vec<&str> = [create].into_iter().chain(statements.split("; ")).collect();
        assert_eq!(after(&all, Dialect::default()), expected, "{statements}");
    }
}
