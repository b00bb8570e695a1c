//! Tab completion for keywords, sources, columns and functions.

use rustyline::completion::{Completer, Pair};
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::validate::Validator;
use rustyline::{Context, Helper, Result};

const KEYWORDS: [&str; 111] = [
    "ALL",
    "AND",
    "ARRAY",
    "AS",
    "ASSERT",
    "BETWEEN",
    "BIGINT",
    "BOOLEAN",
    "BY",
    "BYTES",
    "CASE",
    "CAST",
    "CHANGES",
    "CONNECTOR",
    "CONNECTORS",
    "CREATE",
    "CURRENT ROW",
    "DATE",
    "DAY",
    "DECIMAL",
    "DEFINE",
    "DELETE",
    "DESCRIBE",
    "DESCRIPTOR",
    "DISTINCT",
    "DOUBLE",
    "DROP",
    "ELSE",
    "EMIT",
    "END",
    "EXISTS",
    "EXPLAIN",
    "EXTENDED",
    "FILTER",
    "FINAL",
    "FLUSH",
    "FOR SYSTEM_TIME AS OF",
    "FROM",
    "FULL",
    "FUNCTIONS",
    "GRACE PERIOD",
    "GROUP BY",
    "HAVING",
    "HOP",
    "HOPPING",
    "HOUR",
    "IF NOT EXISTS",
    "IN",
    "INDEX",
    "INNER",
    "INSERT INTO",
    "INTEGER",
    "INTERVAL",
    "IS",
    "JOIN",
    "KEY",
    "LAG",
    "LEFT",
    "LIKE",
    "LIMIT",
    "MAP",
    "MATERIALIZED VIEW",
    "MINUTE",
    "NOT",
    "NULL",
    "OFFSET",
    "ON",
    "OR REPLACE",
    "ORDER BY",
    "OVER",
    "PARTITION BY",
    "PAUSE",
    "PRECEDING",
    "PRIMARY KEY",
    "PRINT",
    "PROPERTIES",
    "QUERIES",
    "RANGE",
    "RESUME",
    "RIGHT",
    "ROWS",
    "ROW_NUMBER",
    "SECOND",
    "SELECT",
    "SESSION",
    "SHOW",
    "SIZE",
    "STREAM",
    "STREAMS",
    "STRING",
    "STRUCT",
    "SUBSCRIBE",
    "TABLE",
    "TABLES",
    "TERMINATE",
    "TIMESTAMP",
    "TOPICS",
    "TUMBLE",
    "TUMBLING",
    "UNBOUNDED PRECEDING",
    "UNION ALL",
    "VALUES",
    "VIEW",
    "VIEWS",
    "WATERMARK FOR",
    "WHERE",
    "WINDOW",
    "WINDOW_END",
    "WINDOW_START",
    "WITH",
    "WITHIN",
];

/// Completes the last word.
#[derive(Default)]
pub(crate) struct WordCompleter {
    /// Source, column and function names from the server.
    pub names: Vec<String>,
}

impl Helper for WordCompleter {}
impl Highlighter for WordCompleter {}
impl Validator for WordCompleter {}
impl Hinter for WordCompleter {
    type Hint = String;
}

impl Completer for WordCompleter {
    type Candidate = Pair;

    fn complete(&self, line: &str, position: usize, _: &Context<'_>) -> Result<(usize, Vec<Pair>)> {
        Ok(candidates(&self.names, line, position))
    }
}

fn candidates(names: &[String], line: &str, position: usize) -> (usize, Vec<Pair>) {
    let before = &line[..position];
    let is_word = |character: char| character.is_alphanumeric() || character == '_';
    let start = before
        .rfind(|character| !is_word(character))
        .map_or(0, |end| end + before[end..].chars().next().map_or(1, char::len_utf8));
    let prefix = &before[start..];
    if prefix.is_empty() {
        return (start, Vec::new());
    }
    let is_lower = prefix.chars().all(|character| !character.is_uppercase());
    let known = KEYWORDS.iter().copied().chain(names.iter().map(String::as_str));
    let has_prefix = |word: &&str| {
        word.get(..prefix.len()).is_some_and(|head| head.eq_ignore_ascii_case(prefix))
    };
    let mut found: Vec<String> = known
        .filter(has_prefix)
        .map(|word| if is_lower { word.to_lowercase() } else { word.to_owned() })
        .collect();
    found.sort();
    found.dedup();
    let pair = |word: String| Pair { display: word.clone(), replacement: word };
    (start, found.into_iter().map(pair).collect())
}

#[cfg(test)]
mod tests {
    use super::candidates;

    #[test]
    fn completions_match_the_case_of_the_prefix() {
        let names = ["CLICKS".to_owned(), "CLICK_COUNT".to_owned()];
        let (start, found) = candidates(&names, "select * from cli", 17);
        let found: Vec<_> = found.into_iter().map(|pair| pair.replacement).collect();
        assert_eq!((start, found), (14, vec!["click_count".to_owned(), "clicks".to_owned()]));
        assert_eq!(candidates(&names, "SEL", 3).1[0].replacement, "SELECT");
        assert!(candidates(&names, "SELECT ", 7).1.is_empty());
    }
}
