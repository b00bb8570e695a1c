//! Parses and formats offsets as CSV: `topic,partition,offset`, with a leading group column if
//! there are several groups. Performs no I/O.

use ottla_client::TopicPartition;
use ottla_tool_options::files::SyntaxError;

/// Longer fields are always quoted.
const UNQUOTED_MAX: usize = 24;

/// A line in an offsets file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Line {
    /// The group, if the line has a group column.
    pub group: Option<String>,
    /// The partition.
    pub partition: TopicPartition,
    /// The target offset.
    pub offset: i64,
}

impl Line {
    /// Formats the line, including the trailing newline.
    pub(super) fn text(&self) -> String {
        let group = self.group.as_deref().map(|group| format!("{},", quoted(group)));
        format!(
            "{}{},{},{}\n",
            group.unwrap_or_default(),
            quoted(&self.partition.topic),
            self.partition.partition,
            self.offset
        )
    }
}

fn quoted(text: &str) -> String {
    // The Apache tool's CSV writer quotes fields that contain a comma or any character with a lower
    // code point.
    let is_long = text.encode_utf16().count() > UNQUOTED_MAX;
    if is_long || text.chars().any(|character| character <= ',') {
        format!("\"{}\"", text.replace('"', "\"\""))
    } else {
        text.to_owned()
    }
}

/// Parses a file. Lines start with a group column, unless `single_group` is true and the first line
/// has none. Empty lines are skipped, including the comma-only lines that spreadsheets export.
pub(super) fn read(text: &str, single_group: bool) -> Result<Vec<Line>, SyntaxError> {
    let rows: Vec<Row<'_>> = text
        .split('\n')
        .enumerate()
        .map(|(index, text)| Row { number: index + 1, text })
        .filter(|row| !row.text.trim_matches([',', ' ', '\t']).is_empty())
        .collect();
    let Some(first) = rows.first() else {
        return Err(Row { number: 1, text: "" }.error_at("", "the file has no offsets"));
    };
    let has_group_column = !(single_group && first.fields().is_ok_and(|fields| fields.len() == 3));
    let lines: Result<Vec<Line>, SyntaxError> =
        rows.iter().map(|row| parse_line(row, has_group_column)).collect();
    lines.map_err(|error| {
        if first.is_header() && error.line == first.number {
            first.error_at(first.text, "remove the header row")
        } else {
            error
        }
    })
}

/// A line of the file with its 1-based line number.
#[derive(Clone, Copy)]
struct Row<'a> {
    number: usize,
    text: &'a str,
}

impl<'a> Row<'a> {
    /// Creates an error located at the start of `rest`, which is a suffix of the line.
    fn error_at(&self, rest: &str, cause: impl Into<String>) -> SyntaxError {
        let before = &self.text[..self.text.len() - rest.len()];
        SyntaxError { line: self.number, column: before.chars().count() + 1, cause: cause.into() }
    }

    /// Returns true if the line looks like a header, meaning that no field is a number.
    fn is_header(&self) -> bool {
        let mut fields = self.text.split([',', ';', '\t']);
        !fields.any(|field| is_number(field.trim_matches([' ', '"'])))
    }

    /// Returns each field together with the rest of the line from that field onward.
    fn fields(&self) -> Result<Vec<(String, &'a str)>, SyntaxError> {
        let mut fields = Vec::new();
        let mut rest = self.text;
        loop {
            let (field, after) = match rest.strip_prefix('"') {
                Some(inside) => quoted_field(inside)
                    .ok_or_else(|| self.error_at(rest, "the quote is not closed"))?,
                None => {
                    let end = rest.find(',').unwrap_or(rest.len());
                    (rest[..end].to_owned(), &rest[end..])
                }
            };
            fields.push((field, rest));
            match after.strip_prefix(',') {
                Some(next) => rest = next,
                None if after.is_empty() => return Ok(fields),
                None => return Err(self.error_at(after, "expected a comma")),
            }
        }
    }
}

/// Returns true for a number in any notation that a spreadsheet exports, such as `1.0` or `1E+06`.
fn is_number(text: &str) -> bool {
    text.parse::<f64>().is_ok_and(f64::is_finite)
}

fn parse_line(row: &Row<'_>, has_group_column: bool) -> Result<Line, SyntaxError> {
    let fields = row.fields()?;
    let (group, rest) = match (has_group_column, fields.as_slice()) {
        (true, [(group, _), rest @ ..]) => (Some(group.clone()), rest),
        (_, rest) => (None, rest),
    };
    let [(topic, _), partition, offset] = rest else {
        return Err(row.error_at(row.text, columns_expected(row.text, has_group_column)));
    };
    let number = |(text, suffix): &(String, &str), what: &str| {
        let number = text.trim().parse::<i64>();
        let hint =
            if is_number(text.trim()) { "; write a whole number, with digits only" } else { "" };
        number.map_err(|_| row.error_at(suffix, format!("\"{text}\" is not {what}{hint}")))
    };
    let number_of_partition = i32::try_from(number(partition, "a partition")?)
        .map_err(|_| row.error_at(partition.1, format!("{} is not a partition", partition.0)))?;
    Ok(Line {
        group,
        partition: TopicPartition::new(topic.trim(), number_of_partition),
        offset: number(offset, "an offset")?,
    })
}

fn columns_expected(row: &str, has_group_column: bool) -> String {
    let expected =
        if has_group_column { "group,topic,partition,offset" } else { "topic,partition,offset" };
    let separator = [(';', "semicolons"), ('\t', "tabs")];
    match separator.iter().find(|(separator, _)| !row.contains(',') && row.contains(*separator)) {
        Some((_, name)) => format!("{name} separate the columns; save the file with commas"),
        None => format!("expected {expected}, found {row}"),
    }
}

/// Parses a field that follows an opening quote. Returns the field and the text after the closing
/// quote, or `None` if the quote is not closed.
fn quoted_field(text: &str) -> Option<(String, &str)> {
    let mut field = String::new();
    let mut rest = text;
    loop {
        let (before, after) = rest.split_once('"')?;
        field.push_str(before);
        match after.strip_prefix('"') {
            Some(next) => {
                field.push('"');
                rest = next;
            }
            None => return Some((field, after)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(group: Option<&str>, topic: &str, partition: i32, offset: i64) -> Line {
        let partition = TopicPartition::new(topic, partition);
        Line { group: group.map(str::to_owned), partition, offset }
    }

    #[test]
    fn lines_are_quoted_where_kafka_quotes() {
        // The expected values come from `kafka-consumer-groups.sh --export` in Apache Kafka 4.3.1.
        for (group, expected) in [
            ("x", "x"),
            ("a b", "\"a b\""),
            ("a,b", "\"a,b\""),
            ("a\"b", "\"a\"\"b\""),
            ("a+b", "\"a+b\""),
            ("a'b", "\"a'b\""),
            ("$x", "\"$x\""),
            ("a;b", "a;b"),
            ("é", "é"),
            ("aaaaaaaaaaaaaaaaaaaaaaaa", "aaaaaaaaaaaaaaaaaaaaaaaa"),
            ("aaaaaaaaaaaaaaaaaaaaaaaaa", "\"aaaaaaaaaaaaaaaaaaaaaaaaa\""),
        ] {
            let text = entry(Some(group), "beta", 0, 7).text();
            assert_eq!(text, format!("{expected},beta,0,7\n"));
            assert_eq!(read(&text, true), Ok(vec![entry(Some(group), "beta", 0, 7)]), "{group}");
        }
        assert_eq!(entry(None, "beta", 3, -1).text(), "beta,3,-1\n");
    }

    #[test]
    fn group_column_is_optional_for_a_single_group() {
        let old = "alpha,0,3\nbeta,1,5\n";
        let lines = vec![entry(None, "alpha", 0, 3), entry(None, "beta", 1, 5)];
        assert_eq!(read(old, true), Ok(lines));
        assert!(read(old, false).is_err());
        let named = vec![entry(Some("g"), "alpha", 0, 3)];
        assert_eq!(read("g,alpha,0,3", true), Ok(named.clone()));
        assert_eq!(read("g,alpha,0,3", false), Ok(named));
    }

    #[test]
    fn empty_lines_are_skipped() {
        let lines = vec![entry(None, "alpha", 0, 3), entry(None, "beta", 1, 5)];
        assert_eq!(read("\nalpha,0,3\n  \n,,\nbeta,1,5\n\n", true), Ok(lines));
    }

    #[test]
    fn malformed_lines_are_rejected_with_position_and_cause() {
        for (text, expected) in [
            (
                "alpha,0,3\n\nbeta,0",
                "line 3, column 1: expected topic,partition,offset, found beta,0",
            ),
            ("g,alpha,x,3", "line 1, column 9: \"x\" is not a partition"),
            (
                "alpha,0.0,1.0",
                "line 1, column 7: \"0.0\" is not a partition; write a whole number, with digits only",
            ),
            (
                "alpha,0,1E+06",
                "line 1, column 9: \"1E+06\" is not an offset; write a whole number, with digits only",
            ),
            ("g,alpha,0,", "line 1, column 11: \"\" is not an offset"),
            ("g,\"alpha,0,3", "line 1, column 3: the quote is not closed"),
            ("", "line 1, column 1: the file has no offsets"),
            ("topic,partition,offset\nalpha,0,3", "line 1, column 1: remove the header row"),
            ("Offsets of May\nalpha,0,3", "line 1, column 1: remove the header row"),
            (
                "alpha;0;3",
                "line 1, column 1: semicolons separate the columns; save the file with commas",
            ),
            (
                "alpha\t0\t3",
                "line 1, column 1: tabs separate the columns; save the file with commas",
            ),
        ] {
            let error = read(text, true).expect_err("malformed").to_string();
            assert_eq!(error, expected, "{text}");
        }
    }
}
