//! The text of each output format, and the decoding of query responses.

use ottla_java::json::Json;
use ottla_rows::response::{DecodeError, Decoder, Item, Warning};
use ottla_rows::text::{visible, visible_lines};
use ottla_rows::{Format, Row, RowWriter};
use unicode_width::UnicodeWidthStr as _;

fn row(values: &str) -> Row {
    Row::new(Json::parse_exact(values).expect("valid JSON").elements().to_vec())
}

fn deletion(values: &str) -> Row {
    Row { is_deletion: true, ..row(values) }
}

fn writer(format: Format, columns: &[&str], line_width: Option<usize>) -> RowWriter {
    RowWriter::new(format, columns.iter().map(|name| (*name).to_owned()).collect(), line_width)
}

fn decode(response: &str, chunk_bytes: usize) -> Result<Vec<Item>, DecodeError> {
    let mut decoder = Decoder::default();
    let mut items = Vec::new();
    for chunk in response.as_bytes().chunks(chunk_bytes) {
        items.extend(decoder.push(chunk)?);
    }
    items.extend(decoder.finish()?);
    Ok(items)
}

#[test]
fn columns_grow_for_later_rows() {
    for line_width in [None, Some(20)] {
        let mut table = writer(Format::Table, &["N", "S"], line_width);
        assert_eq!(table.format_rows(&[row(r#"[999,"a"]"#)]), "N   | S\n----+--\n999 | a\n");
        assert_eq!(table.format_rows(&[row(r#"[1000,"longer"]"#)]), "1000 | longer\n");
    }
}

#[test]
fn a_large_value_stays_on_one_line_in_a_pipe_and_does_not_pad_later_rows() {
    let mut table = writer(Format::Table, &["S", "N"], None);
    let large = "x".repeat(10_000);
    let text = table.format_rows(&[row(&format!(r#"["{large}",1]"#))]);
    assert!(text.ends_with(&format!("\n{large} | 1\n")));
    assert!(table.format_rows(&[row(r#"["y",2]"#)]).len() < 300);
}

#[test]
fn a_terminal_wraps_text_with_a_mark_but_not_numbers_or_times() {
    let values = format!(r#"[9007199254740993,"2026-03-02T09:00:00.000","{}"]"#, "日本".repeat(20));
    let text = writer(Format::Table, &["N", "T", "S"], Some(52)).format_rows(&[row(&values)]);
    assert!(text.lines().all(|line| line.width() <= 52), "{text}");
    assert!(text.contains("9007199254740993 | 2026-03-02T09:00:00.000 | 日本日…\n"), "{text}");
    assert_eq!(text.matches('日').count(), 20);
}

#[test]
fn spread_columns_give_way_to_a_value_that_fits_the_line() {
    let mut table = writer(Format::Table, &["K", "V"], Some(23));
    table.spread_columns();
    assert_eq!(table.format_rows(&[]), "K          | V\n-----------+-----------\n");
    assert_eq!(table.format_rows(&[row(r#"[1,"short"]"#)]), "1          | short\n");
    assert_eq!(
        table.format_rows(&[row(r#"[2,"a longer value"]"#)]),
        "K | V\n--+---------------\n2 | a longer value\n"
    );
}

#[test]
fn values_cannot_control_a_terminal_or_pass_for_two_rows() {
    let rows = [row(r#"["a\nb\u001b\u009b"]"#)];
    let table = writer(Format::Table, &["S"], None).format_rows(&rows);
    assert_eq!(table.lines().skip(2).collect::<Vec<_>>(), ["a␊b␛<U+009B>"]);
    let json = writer(Format::Json, &["S"], None).format_rows(&rows);
    assert_eq!(json, "{\"S\":\"a\\nb\\u001B\\u009B\"}\n");
    assert_eq!(visible("\u{202e}é"), "<U+202E>é");
    assert_eq!(visible_lines("a\r\n\tb"), "a␍\n\tb");
}

#[test]
fn every_format_tells_a_deletion_from_nulls() {
    let rows = [row("[1,null]"), deletion("[1,null]")];
    for (format, expected) in [
        (Format::Table, "K | V\n--+------------\n1 | null\n1 | <TOMBSTONE>\n"),
        (Format::Csv, "K,V\n1,\n1,<TOMBSTONE>\n"),
        (Format::Spreadsheet, "\"K\",\"V\"\r\n1,\r\n1,<TOMBSTONE>\r\n"),
        (Format::Json, "{\"K\":1,\"V\":null}\n{\"K\":1,\"V\":null,\"@tombstone\":true}\n"),
    ] {
        assert_eq!(writer(format, &["K", "V"], None).format_rows(&rows), expected);
    }
}

#[test]
fn a_deletion_with_only_key_columns_gets_an_extra_cell() {
    let rows = [deletion("[1]")];
    assert_eq!(writer(Format::Csv, &["K"], None).format_rows(&rows), "K\n1,<TOMBSTONE>\n");
    let table = writer(Format::Table, &["K"], Some(80)).format_rows(&rows);
    assert_eq!(table, "K\n-\n1 | <TOMBSTONE>\n");
}

#[test]
fn csv_keeps_values_exact_and_tells_null_from_the_empty_string() {
    let mut csv = writer(Format::Csv, &["a,b"], None);
    assert_eq!(csv.format_rows(&[]), "\"a,b\"\n");
    let values = row(r#"[null,"","=1+1","01234",1.10,"d\"e","f\ng",[1,2],"<TOMBSTONE>"]"#);
    assert_eq!(
        csv.format_rows(&[values]),
        ",\"\",=1+1,01234,1.10,\"d\"\"e\",\"f\ng\",\"[1,2]\",\"<TOMBSTONE>\"\n"
    );
}

#[test]
fn a_spreadsheet_gets_no_formulas_and_loses_no_digits() {
    let mut spreadsheet = writer(Format::Spreadsheet, &["=A1"], None);
    assert_eq!(spreadsheet.format_rows(&[]), "\"'=A1\"\r\n");
    for (value, expected) in [
        (r#""=1+1""#, r#""'=1+1""#),
        (r#"" @SUM(A1)""#, r#""' @SUM(A1)""#),
        (r#""+43 1""#, r#""'+43 1""#),
        (r#""-1""#, r#""'-1""#),
        (r#""01234""#, r#""'01234""#),
        (r#""12E3""#, r#""'12E3""#),
        (r#""a\",=1""#, r#""a"",=1""#),
        (r#""Nan""#, r#""Nan""#),
        ("-1.5", "-1.5"),
        ("0.30000000000000004", "0.30000000000000004"),
        ("999999999999999", "999999999999999"),
        ("-9007199254740993", r#""'-9007199254740993""#),
        ("true", "true"),
    ] {
        let line = spreadsheet.format_rows(&[row(&format!("[{value}]"))]);
        assert_eq!(line, format!("{expected}\r\n"));
    }
}

#[test]
fn responses_are_decoded_wherever_their_chunks_end() {
    let response = r#"[{"header":{"schema":"`S` STRING"}},
{"warning":{"message":"a\nb","lateRows":0,"notices":["a","b"]}},

{"warning":{"message":"a\nb\nlate","lateRows":1,"notices":["a","b"]}},
{"warning":{"message":"skipped","lateRows":0}},
{"row":{"columns":["é]",[1]]}},
{"row":{"columns":[1,null],"tombstone":true}},
{"finalMessage":"Limit Reached"}]"#;
    let notices = vec!["a".to_owned(), "b".to_owned()];
    let expected = vec![
        Item::Header { schema: "`S` STRING".to_owned() },
        Item::Warning(Warning { notices: notices.clone(), ..Warning::default() }),
        Item::Warning(Warning { notices, problems: Some("late".to_owned()), has_late_rows: true }),
        Item::Warning(Warning { problems: Some("skipped".to_owned()), ..Warning::default() }),
        Item::Row(row(r#"["é]",[1]]"#)),
        Item::Row(deletion("[1,null]")),
        Item::End("Limit Reached".to_owned()),
    ];
    for chunk_bytes in [1, 7, response.len()] {
        assert_eq!(decode(response, chunk_bytes).as_ref(), Ok(&expected));
    }
}

#[test]
fn every_proper_prefix_of_a_response_is_incomplete() {
    let response = "[{\"header\":{\"schema\":\"\"}},\n{\"row\":{\"columns\":[[1]]}},\n]";
    assert_eq!(decode(response, 8).map(|items| items.len()), Ok(2));
    for length in 0..response.len() {
        assert_eq!(decode(&response[..length], 8), Err(DecodeError::Incomplete), "{length}");
    }
    assert!(matches!(decode("<html>\n", 8), Err(DecodeError::Malformed { .. })));
}
