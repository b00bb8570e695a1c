//! Exports records as JSON Lines or CSV. Performs no I/O.

use ottla_java::json::Json;
use ottla_rows::csv::untyped_field;

use super::record::{Content, Payload, Record};
use crate::format::format_timestamp;

/// The header row for [`csv_line`].
pub const CSV_HEADER: &str = "partition,offset,time,key,value,headers\r\n";

/// Formats a record as one line of JSON, escaping characters that could control a terminal.
///
/// Binary data is written as hex. In that case `key_format` or `value_format` says so, and
/// `key_problem` or `value_problem` gives the reason.
#[must_use]
pub fn json_line(record: &Record) -> String {
    let mut members = vec![
        ("partition".to_owned(), Json::Integer(record.partition.into())),
        ("offset".to_owned(), Json::Integer(record.offset)),
        ("timestamp".to_owned(), Json::Integer(record.timestamp_ms)),
    ];
    add_part("key", &record.key, &mut members);
    add_part("value", &record.value, &mut members);
    members.push(("headers".to_owned(), headers(record)));
    ottla_rows::json::line(&Json::Object(members))
}

/// Formats a record as a CSV row (RFC 4180).
#[must_use]
pub fn csv_line(record: &Record) -> String {
    let time =
        format_timestamp(record.timestamp_ms).unwrap_or_else(|| record.timestamp_ms.to_string());
    let [key, value] = [&record.key, &record.value].map(|part| match part.content {
        Content::Null => String::new(),
        _ => untyped_field(&part.content.text()),
    });
    let headers = untyped_field(&format!("{:#}", headers(record)));
    format!("{},{},{time},{key},{value},{headers}\r\n", record.partition, record.offset)
}

fn add_part(name: &str, part: &Payload, members: &mut Vec<(String, Json)>) {
    members.push((name.to_owned(), json(&part.content)));
    if matches!(part.content, Content::Bytes(_) | Content::Hidden) {
        members.push((format!("{name}_format"), part.format().into()));
    }
    members
        .extend(part.error.as_deref().map(|problem| (format!("{name}_problem"), problem.into())));
}

/// Returns the headers as an array, because header names can repeat.
fn headers(record: &Record) -> Json {
    let headers = record.headers.iter().map(|header| {
        let members = [("key", header.name.as_str().into()), ("value", json(&header.value))];
        let is_binary = matches!(header.value, Content::Bytes(_));
        Json::object(members.into_iter().chain(is_binary.then(|| ("value_format", "hex".into()))))
    });
    Json::Array(headers.collect())
}

fn json(content: &Content) -> Json {
    match content {
        Content::Null => Json::Null,
        Content::Json(json) => json.clone(),
        other => Json::String(other.text().into_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_lines_are_exact_and_escape_control_characters() {
        let line = json_line(&Record::sample("\u{1b}\u{9b}é", br#"{"id": 88213441870912315}"#));
        let expected = r#"{"partition":2,"offset":7,"timestamp":1500,"key":"\u001B\u009Bé","value":{"id":88213441870912315},"headers":[{"key":"source","value":"web"}]}"#;
        assert_eq!(line.trim_end(), expected);
        assert!(
            json_line(&Record::sample("", &[255])).contains(r#""value":"ff","value_format":"hex""#)
        );
    }

    #[test]
    fn cells_are_quoted_and_formulas_escaped() {
        let line = csv_line(&Record::sample("-1", b"=A1,\"b\""));
        assert!(
            line.starts_with(r#"2,7,1970-01-01T00:00:01.500Z,"-1","'=A1,""b""","[{"#),
            "{line}"
        );
    }
}
