//! The output, messages and exit status of `ottla sql`.
#![cfg(unix)]

mod server;

use std::fs;
use std::process::Command;

use server::shell;

const HEADER: &str = r#"[{"header":{"schema":"`KSQL_COL_0` BIGINT"}}"#;
const ROW: &str = r#"{"row":{"columns":[7]}}"#;
const COMPLETED: &str = r#"{"finalMessage":"Query Completed"}]"#;
const TERMINATED: &str = r#"{"finalMessage":"Query Terminated"}]"#;
const CREATED: &str = r#"[{"@type":"currentStatus","commandStatus":{"message":"Stream created"},
    "warnings":[{"message":"It may omit rows."}]}]"#;
const COUNT: &str = "SELECT COUNT(*) FROM s";

struct Outcome {
    status: Option<i32>,
    out: String,
    err: String,
}

fn run(command: &mut Command) -> Outcome {
    let output = command.output().expect("the shell starts");
    let text = |bytes| String::from_utf8(bytes).expect("valid UTF-8");
    Outcome { status: output.status.code(), out: text(output.stdout), err: text(output.stderr) }
}

fn result(items: &[&str]) -> String {
    items.join(",\n")
}

#[test]
fn numbers_after_the_first_rows_stay_whole() {
    let rows = (1..=20_000).map(|number| format!(r#"{{"row":{{"columns":[{number}]}}}}"#));
    let rows = rows.collect::<Vec<_>>().join(",\n");
    let response = result(&[r#"[{"header":{"schema":"`N` INTEGER"}}"#, &rows, COMPLETED]);
    let outcome = run(shell(&[(200, &response)]).args(["-e", "SELECT n FROM s"]));
    let numbers = outcome.out.lines().filter_map(|line| line.parse::<u32>().ok());
    assert!(numbers.eq(1..=20_000));
}

#[test]
fn a_pipe_gets_the_servers_column_names() {
    let response = result(&[HEADER, ROW, COMPLETED]);
    let outcome = run(shell(&[(200, &response)]).args(["-e", COUNT]));
    assert_eq!(outcome.out, "KSQL_COL_0\n----------\n7\nQuery Completed\n");
}

#[test]
fn csv_has_only_rows_and_everything_else_goes_to_standard_error() {
    let response = result(&[
        HEADER,
        r#"{"warning":{"message":"Inferred.","notices":["Inferred."]}}"#,
        r#"{"warning":{"message":"Inferred.\n1 record","notices":["Inferred."]}}"#,
        ROW,
        r#"{"warning":{"message":"Inferred.\n2 records","notices":["Inferred."]}}"#,
        COMPLETED,
    ]);
    let script = format!("SET 'a'='b'; CREATE STREAM s AS SELECT * FROM t; {COUNT}");
    for (format, expected) in
        [("csv", "KSQL_COL_0\n7\n"), ("spreadsheet", "\u{feff}\"KSQL_COL_0\"\r\n7\r\n")]
    {
        let mut shell = shell(&[(200, "true"), (200, CREATED), (200, &response)]);
        let outcome = run(shell.args(["-o", format, "-e", &script]));
        assert_eq!(outcome.status, Some(0));
        assert_eq!(outcome.out, expected);
        assert_eq!(
            outcome.err,
            "a is now set to b.\nStream created\nwarning: It may omit rows.\n\
             warning: Inferred.\nwarning: 2 records\n"
        );
    }
}

#[test]
fn every_line_of_json_output_is_json() {
    let response = result(&[HEADER, ROW, COMPLETED]);
    let mut shell = shell(&[(200, "true"), (200, CREATED), (200, &response)]);
    let script = format!("SET 'a'='b'; CREATE STREAM s AS SELECT * FROM t; {COUNT}");
    let outcome = run(shell.args(["-o", "json", "-e", &script]));
    let parse = |line| serde_json::from_str(line).expect(line);
    let lines: Vec<serde_json::Value> = outcome.out.lines().map(parse).collect();
    assert_eq!(lines[0]["commandStatus"]["message"], "Stream created");
    assert_eq!(lines[1..], [serde_json::json!({"KSQL_COL_0": 7})]);
    assert!(outcome.err.ends_with("warning: It may omit rows.\n"), "{}", outcome.err);
}

#[test]
fn a_spreadsheet_gets_no_formula_from_a_printed_topic() {
    let mut shell = shell(&[(200, "value: a,=1+1\n=2+2\n")]);
    let outcome = run(shell.args(["-o", "spreadsheet", "-e", "PRINT t LIMIT 1"]));
    assert_eq!(outcome.out, "\u{feff}\"value: a,=1+1\"\r\n\"'=2+2\"\r\n");
}

#[test]
fn a_result_that_ends_early_is_an_error() {
    for (end, reason) in [
        (TERMINATED, "terminated before its result was complete"),
        ("", "ended before the result was complete"),
        (r#"{"errorMessage":{"message":"Out of memory."}}]"#, "error: Out of memory."),
    ] {
        let response = result(&[HEADER, ROW, end]);
        let outcome = run(shell(&[(200, &response)]).args(["-o", "csv", "-e", COUNT]));
        assert_eq!(outcome.status, Some(1));
        assert_eq!(outcome.out, "KSQL_COL_0\n7\n");
        assert!(outcome.err.contains(reason), "{}", outcome.err);
    }
}

#[test]
fn a_push_query_prints_its_notices_at_once_and_may_be_terminated() {
    let notice = r#"{"warning":{"message":"Inferred.","notices":["Inferred."]}}"#;
    let problem = r#"{"warning":{"message":"Inferred.\n1 record","notices":["Inferred."]}}"#;
    let response = result(&[HEADER, notice, ROW, problem, TERMINATED]);
    let query = "SELECT n + 1 FROM s EMIT CHANGES";
    let outcome = run(shell(&[(200, &response)]).args(["-o", "csv", "-e", query]));
    assert_eq!(outcome.status, Some(0));
    assert_eq!(outcome.err, "warning: Inferred.\nQuery Terminated\nwarning: 1 record\n");
}

#[cfg(target_os = "linux")]
#[test]
fn a_failed_write_is_an_error() {
    let rows = result(&[HEADER, ROW, COMPLETED]);
    let list = r#"[{"@type":"streams","streams":[{"name":"S"}]}]"#;
    for format in ["table", "json", "csv", "spreadsheet"] {
        for (statement, response) in [(COUNT, &*rows), ("SHOW STREAMS", list), ("PRINT t", "a\n")] {
            let full = fs::File::options().write(true).open("/dev/full").expect("Linux has it");
            let mut shell = shell(&[(200, response)]);
            let outcome = run(shell.args(["-o", format, "-e", statement]).stdout(full));
            assert_eq!(outcome.status, Some(1), "{format}: {statement}");
            assert!(outcome.err.starts_with("error: cannot write the output"), "{}", outcome.err);
        }
    }
}

#[test]
fn a_closed_pipe_is_not_an_error_and_later_statements_still_run() {
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    let response = result(&[HEADER, ROW, COMPLETED]);
    let script = format!("{COUNT}; CREATE STREAM s AS SELECT * FROM t");
    let mut shell = shell(&[(200, &response), (200, CREATED)]);
    let outcome = run(shell.args(["-e", &script]).stdout(writer));
    assert_eq!(outcome.status, Some(0));
    assert_eq!(outcome.err, "warning: It may omit rows.\n");
}

#[test]
fn an_error_names_the_line_of_the_innermost_file() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let write = |name, text| fs::write(directory.path().join(name), text).expect("a file");
    write("outer.sql", "\n\n\n\n\nRUN SCRIPT 'inner.sql'");
    write("inner.sql", "SHOW STREAMS;\n-- A comment.\nSELECT n\n  FORM s;\n");
    for (message, expected) in [
        ("line 2:8: Syntax Error", "line 4:8: Syntax Error"),
        ("Line: 1, Col: 8: No such column.", "Line: 3, Col: 8: No such column."),
    ] {
        let response = format!(r#"{{"message":"{message}"}}"#);
        let mut shell = shell(&[(200, "[]"), (400, &response)]);
        let outcome = run(shell.args(["-f", "outer.sql"]).current_dir(directory.path()));
        assert_eq!(outcome.status, Some(1));
        assert_eq!(outcome.err, format!("error: {expected}\n  in the statement at inner.sql:3\n"));
    }
}
