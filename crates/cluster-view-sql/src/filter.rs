//! Record filters: either search terms or a SQL condition. Performs no I/O.
//!
//! Input that looks like a condition is parsed as a condition, so that syntax errors are reported.
//! Double quotes force a text search.

use std::sync::Arc;

use ottla_cluster_view::format::{count, pluralize};
use ottla_cluster_view::records::{Content, Record, RecordFilter};
use ottla_sql_language::budget::MemoryBudget;

use crate::condition::Condition;
use crate::path::{self, Path};

/// Maximum length of a filter.
const BYTES_MAX: usize = 4000;
/// Characters that make up comparison operators.
const OPERATOR_CHARACTERS: [char; 4] = ['=', '<', '>', '!'];

/// A record predicate. The default matches all records.
#[derive(Default)]
pub struct Filter {
    /// Lowercase search terms.
    words: Vec<String>,
    condition: Option<Condition>,
}

impl Filter {
    /// Parses search terms or a condition. `now_ms` is the current time for SQL functions.
    ///
    /// # Errors
    /// Fails if the text is too long, or looks like a condition but is invalid.
    pub fn parse(text: &str, now_ms: i64) -> Result<Self, String> {
        if text.len() > BYTES_MAX {
            return Err(format!("the filter is longer than {} bytes", count(BYTES_MAX)));
        }
        let text = text.trim();
        if !is_condition(text) {
            return Ok(Self { words: words(text), condition: None });
        }
        let after_where =
            path::split_identifier(text).filter(|(word, _)| word.eq_ignore_ascii_case("where"));
        let condition = Condition::parse(after_where.map_or(text, |(_, rest)| rest), now_ms)
            .map_err(|reason| format!("invalid condition: {reason}"))?;
        Ok(Self { words: Vec::new(), condition: Some(condition) })
    }

    /// Makes a condition reserve the memory for its large values from a budget.
    #[must_use]
    pub fn with_budget(mut self, budget: &Arc<MemoryBudget>) -> Self {
        if let Some(condition) = &mut self.condition {
            condition.budget = Arc::clone(budget);
        }
        self
    }
}

impl RecordFilter for Filter {
    fn is_empty(&self) -> bool {
        self.words.is_empty() && self.condition.is_none()
    }

    fn matches(&mut self, record: &Record) -> Result<bool, String> {
        match &mut self.condition {
            Some(condition) => condition.matches(record),
            None if self.words.is_empty() => Ok(true),
            None => {
                let text = searched_text(record);
                Ok(self.words.iter().all(|word| text.contains(word)))
            }
        }
    }

    fn warnings(&self, tested: u64) -> Vec<String> {
        let Some(condition) = self.condition.as_ref().filter(|_| tested > 0) else {
            return Vec::new();
        };
        let missing = condition
            .missing()
            .map(|path| format!("{path} was not found in {}.", pluralize(tested, "record")));
        let problem =
            condition.error().map(|problem| format!("Part of the condition failed: {problem}"));
        missing.chain(problem).collect()
    }
}

fn is_condition(text: &str) -> bool {
    // JSON and markup fragments are searched for literally.
    if text.starts_with(['"', '{', '[', '<']) {
        return false;
    }
    let mut starts =
        text.match_indices([' ', '(']).map(|(index, _)| &text[index + 1..]).chain([text]);
    starts.any(|rest| starts_with_path_predicate(rest) || starts_with_comparison(rest))
}

/// Returns true for `value.paid`, `key like …` and `offset>…`, but not for `value of …`.
fn starts_with_path_predicate(text: &str) -> bool {
    let Some(path) = Path::parse_prefix(text) else { return false };
    let rest = text[path.text.len()..].trim_start();
    let is_keyword =
        |word: &str| ["like", "in", "is", "not", "between"].contains(&word.to_lowercase().as_str());
    path.has_segments()
        || rest.starts_with(OPERATOR_CHARACTERS)
        || path::split_identifier(rest).is_some_and(|(word, _)| is_keyword(word))
}

/// Returns true for `> 200`, `total>200` and `country='AT'`, but not for `user=bob`.
fn starts_with_comparison(text: &str) -> bool {
    let rest = text.trim_start_matches(|character: char| {
        character.is_alphanumeric() || "_.".contains(character)
    });
    let remainder = rest.trim_start_matches(OPERATOR_CHARACTERS);
    let is_order = match &rest[..rest.len() - remainder.len()] {
        "=" | "==" | "!=" | "<>" => false,
        "<" | "<=" | ">" | ">=" => true,
        _ => return false,
    };
    remainder.starts_with([' ', '\''])
        || is_order && remainder.starts_with(|character: char| character.is_ascii_digit())
}

/// Splits on whitespace, except inside double quotes.
fn words(text: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut rest = text;
    while !rest.is_empty() {
        let phrase = rest
            .strip_prefix('"')
            .and_then(|inner| inner.split_once('"'))
            .filter(|(_, remainder)| remainder.chars().next().is_none_or(char::is_whitespace));
        let (word, remainder) =
            phrase.or_else(|| rest.split_once(char::is_whitespace)).unwrap_or((rest, ""));
        words.push(word.to_lowercase());
        rest = remainder.trim_start();
    }
    words
}

/// Returns the key, value and headers as lowercase text. Binary data is included both as hex and as
/// text.
fn searched_text(record: &Record) -> String {
    let mut text = String::new();
    let headers = record.headers.iter().map(|header| (Some(&header.name), &header.value));
    for (name, content) in
        [(None, &record.key.content), (None, &record.value.content)].into_iter().chain(headers)
    {
        text.extend(name.iter().flat_map(|name| [name.as_str(), "="]));
        text.extend([&*content.text(), "\n"]);
        if let Content::Bytes(bytes) = content {
            text.extend([&*String::from_utf8_lossy(bytes), "\n"]);
        }
    }
    text.to_lowercase()
}

#[cfg(test)]
mod tests {
    use ottla_cluster_view::records::{Header, Payload};
    use ottla_java::json::Json;

    use super::*;

    const ORDER: &str = r#"{"order": 88213441870912315, "Total": 230.10, "country": "AT", "paid": true, "zip": 1010,
        "note": "Ring twice, user=bob <b>1</b>", "end": {"first-name": "Zoë"}, "gift": null,
        "tags": ["a", "b"], "items": [{"price": 2}, {"price": 3.5}]}"#;

    fn order() -> Record {
        let payload = |content, size| Payload { content, size, schema: None, error: None };
        let header =
            Header { name: "source".to_owned(), value: Content::Text("web".to_owned()), size: 9 };
        let key = payload(Content::Text("42".to_owned()), 2);
        let value = payload(Content::Json(Json::parse_exact(ORDER).unwrap()), ORDER.len());
        Record { partition: 2, offset: 7, timestamp_ms: 1500, key, value, headers: vec![header] }
    }

    fn run(text: &str) -> Result<(bool, String), String> {
        let mut filter = Filter::parse(text, 2000)?;
        let matches = filter.matches(&order())?;
        Ok((matches, filter.warnings(1).join(" ")))
    }

    #[test]
    fn copies_of_a_large_value_are_reserved_from_the_budget() {
        let budget = MemoryBudget::new(5 << 20, "full".to_owned(), None);
        let mut large = order();
        large.key.content = Content::Text("a".repeat(1 << 20));
        let matches = |copies: usize, record: &Record| {
            let text = format!("LEN(CONCAT({})) > 0", vec!["key"; copies].join(", "));
            Filter::parse(&text, 0).unwrap().with_budget(&budget).matches(record)
        };
        assert_eq!(matches(2, &large), Ok(true));
        assert_eq!(matches(8, &large), Err("full".to_owned()));
        assert_eq!(budget.used(), 0);

        // A query that has exhausted the budget does not stop the search of small records.
        let query = budget.reserve();
        query.resize(6 << 20).unwrap_err();
        assert_eq!(matches(8, &order()), Ok(true));
    }

    #[test]
    fn words_are_all_found_in_key_value_or_headers() {
        for words in [
            "",
            "ring 42 WEB",
            "\"ring twice\" zoë",
            r#""country":"AT""#,
            "user=bob",
            "<b>1</b>",
            "source=web",
        ] {
            assert_eq!(run(words), Ok((true, String::new())), "{words}");
        }
        for words in ["ring thrice", "\"twice ring\"", "value of order", "\"value.total > 200\""] {
            assert_eq!(run(words), Ok((false, String::new())), "{words}");
        }
    }

    #[test]
    fn conditions_hold_for_fields_of_any_case_and_depth() {
        for condition in [
            "value.total > 200 and value.country = 'AT'",
            "WHERE VALUE.TOTAL=230.1",
            "value.order = 88213441870912315 and value.order <> 88213441870912316",
            "value.end.`first-name` = 'Zoë' and value->end['first-name'] like 'Z%'",
            "value.items[2].price * 2 = 7 and array_contains(value.tags, 'b') and array_length(value.items) = 2",
            "value.paid and value.gift is null and not value.gift > 1",
            "value.gift like 'a%' or value.gift + 1 > 2 or value.country in ('AT', 'value.x')",
            "key = '42' and key > 41 and value.zip = '1010'",
            "headers.source = 'web' and headers['SOURCE'] = 'web' and value like '%twice%'",
            "partition = 2 and offset between 7 and 8",
            "timestamp = 1500 and timestamp < '1970-01-02' and timestamp < unix_timestamp()",
            "lcase(value.country) = 'at'",
        ] {
            assert_eq!(run(condition), Ok((true, String::new())), "{condition}");
            let opposite = format!("not ({})", condition.trim_start_matches("WHERE"));
            assert_eq!(run(&opposite), Ok((false, String::new())), "{opposite}");
        }
    }

    #[test]
    fn invalid_conditions_are_reported_instead_of_searched_as_words() {
        for (condition, expected) in [
            ("value.total >", "ends too early"),
            ("value.total > 1 value.paid", "near 'value.paid'"),
            ("value.total == 1", "near '='"),
            ("value.country = 'AT", "is not terminated"),
            ("value.country = \"AT\"", "single quotes"),
            ("total > 200", "total is unknown"),
            ("valeu.total>200", "valeu.total is unknown"),
            ("value.gift = null", "IS NULL"),
            ("value.paid limit 1", "after WHERE"),
            ("value.paid; select * from a where b", "semicolon"),
            ("lpad(key, 2000000000, 'a') = 'a'", "no function LPAD"),
            ("cast(key as decimal(2000, 1999)) > 1", "precision"),
        ] {
            let reported = run(condition);
            assert!(
                reported.as_ref().is_err_and(|reason| reason.contains(expected)),
                "{condition}: {reported:?}"
            );
        }
    }

    #[test]
    fn unevaluable_predicates_produce_warnings() {
        for (condition, expected) in [
            ("value.totl > 200", "value.totl was not found in 1 record"),
            ("value.country > 200", "Cannot compare"),
            ("value.country", "neither true nor false"),
            ("timestamp > 'yesterday'", "yesterday"),
        ] {
            let (matches, warnings) = run(condition).expect(condition);
            assert!(!matches && warnings.contains(expected), "{condition}: {warnings}");
        }
    }

    #[test]
    fn oversized_conditions_are_rejected() {
        let nested = |open: &str, close: &str, depth| {
            format!("partition = {}2{}", open.repeat(depth), close.repeat(depth))
        };
        assert_eq!(run(&nested("abs(", ")", 64)), Ok((true, String::new())));
        for (condition, expected) in [
            (nested("(", ")", 1900), "brackets"),
            (nested("case when ", "", 300), "brackets"),
            (format!("concat(key{}) = 'a'", ",value".repeat(600)), "more than 64 fields"),
        ] {
            assert!(run(&condition).is_err_and(|reason| reason.contains(expected)), "{condition}");
        }
    }
}
