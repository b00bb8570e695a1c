//! Rewrites the notations of PostgreSQL's tools that the SQL server does not know, so that it can
//! store and forward the statement like any other.

use std::ops::Range;

use ottla_sql::parser::{Token, TokenKind};
use ottla_sql::text_form::array_elements;

use super::Cursor;
use crate::catalog;

/// The functions that SQL calls without parentheses.
const BARE_FUNCTIONS: [&str; 4] =
    ["CURRENT_CATALOG", "CURRENT_SCHEMA", "CURRENT_USER", "SESSION_USER"];
/// The collations that compare strings by code point.
const COLLATIONS: [&str; 3] = ["default", "C", "POSIX"];
/// The tokens of the operator `~~`, which is `LIKE`.
const LIKE_OPERATOR: &str = "OPERATOR ( PG_CATALOG . ~ ~ )";

/// A range of bytes and its replacement.
pub(super) type Edit = (Range<usize>, String);

/// Returns the text of consecutive tokens, in the SQL server's notations.
pub(crate) fn translate(text: &str, tokens: &[Token]) -> String {
    let (Some(first), Some(last)) = (tokens.first(), tokens.last()) else { return String::new() };
    let mut rewriter = Rewriter {
        tokens,
        reads_catalog: catalog::is_mentioned(tokens),
        levels: vec![Level::default()],
        edits: Vec::new(),
    };
    // The topics in these statements are not in a schema.
    let mut index = if rewriter.at(0).eat_any(&["ASSERT", "PRINT"]) { tokens.len() } else { 0 };
    while index < tokens.len() {
        rewriter.track_level(index);
        index += rewriter.rewrite(index);
    }
    apply(text, first.bytes.0..last.bytes.1, rewriter.edits)
}

/// Returns a part of the text after edits that do not overlap.
pub(super) fn apply(text: &str, part: Range<usize>, mut edits: Vec<Edit>) -> String {
    edits.sort_by_key(|(range, _)| (range.start, range.end));
    let mut edited = String::with_capacity(part.len());
    let mut position = part.start;
    for (range, replacement) in edits {
        edited += &text[position..range.start];
        edited += &replacement;
        position = range.end;
    }
    edited + &text[position..part.end]
}

/// The context inside one pair of parentheses.
#[derive(Default)]
struct Level {
    is_cast: bool,
    is_in_from: bool,
    /// The text to insert after the closing parenthesis.
    suffix: &'static str,
}

struct Rewriter<'t> {
    tokens: &'t [Token],
    reads_catalog: bool,
    levels: Vec<Level>,
    edits: Vec<Edit>,
}

impl<'t> Rewriter<'t> {
    fn at(&self, index: usize) -> Cursor<'t> {
        Cursor::new(self.tokens.get(index..).unwrap_or_default())
    }

    fn follows(&self, index: usize, words: &str) -> bool {
        let start = index.checked_sub(words.split(' ').count());
        start.is_some_and(|start| self.at(start).is_next(words))
    }

    fn level(&mut self) -> &mut Level {
        self.levels.last_mut().expect("the outermost level stays")
    }

    /// Replaces `count` tokens, and returns that number.
    fn replace(&mut self, index: usize, count: usize, replacement: &str) -> usize {
        let range = self.tokens[index].bytes.0..self.tokens[index + count - 1].bytes.1;
        self.edits.push((range, replacement.to_owned()));
        count
    }

    fn append(&mut self, index: usize, suffix: &str) {
        let end = self.tokens[index].bytes.1;
        self.edits.push((end..end, suffix.to_owned()));
    }

    fn track_level(&mut self, index: usize) {
        let mut cursor = self.at(index);
        if cursor.eat("(") {
            self.levels.push(Level { is_cast: self.follows(index, "CAST"), ..Level::default() });
        } else if cursor.eat(")") && self.levels.len() > 1 {
            let suffix = self.levels.pop().map_or("", |level| level.suffix);
            self.append(index, suffix);
        } else if cursor.eat("FROM") {
            self.level().is_in_from = true;
        } else if cursor.eat_any(&["SELECT", "WHERE", "GROUP", "ORDER"]) {
            self.level().is_in_from = false;
        }
    }

    /// Rewrites a notation that starts at a token. Returns the number of tokens that it has read.
    fn rewrite(&mut self, index: usize) -> usize {
        let cursor = self.at(index);
        let is_type =
            self.follows(index, "::") || self.level().is_cast && self.follows(index, "AS");
        let schema_length = self.schema_length(index);
        if is_type && let Some(alias) = self.type_alias(index + schema_length) {
            return self.replace(index, schema_length + 1, alias);
        }
        if schema_length > 0 {
            return self.replace(index, schema_length, "");
        }
        if cursor.is_next(LIKE_OPERATOR) {
            return self.replace(index, LIKE_OPERATOR.split(' ').count(), " LIKE ");
        }
        if cursor.is_next("OPERATOR ( PG_CATALOG .") && self.at(index + 5).is_next(")") {
            return self.replace(index, 6, &format!(" {} ", self.tokens[index + 4].text));
        }
        if cursor.is_next("COLLATE") {
            let name = index + 1 + self.schema_length(index + 1);
            if self.at(name).value().is_ok_and(|collation| COLLATIONS.contains(&&collation[..])) {
                return self.replace(index, name + 1 - index, "");
            }
        }
        let is_bare = !self.follows(index, "AS")
            && (!self.follows(index, ".") || self.follows(index, "PG_CATALOG ."))
            && !self.at(index + 1).is_next("(");
        if is_bare && BARE_FUNCTIONS.iter().any(|name| cursor.is_next(name)) {
            self.append(index, "()");
        } else if is_bare && self.reads_catalog && cursor.is_next("USER") {
            self.replace(index, 1, "CURRENT_USER()");
        } else if let Some(array) = self.array_literal(index) {
            self.replace(index, 1, &array);
        } else if self.reads_catalog {
            return self.rewrite_in_catalog_query(index);
        }
        1
    }

    /// Returns the number of tokens in a schema qualifier that has no effect.
    fn schema_length(&self, index: usize) -> usize {
        let mut cursor = self.at(index);
        let is_name = cursor.rest.first().is_some_and(|token| !token.text.starts_with(['\'', '`']));
        if !is_name || !self.at(index + 1).is_next(".") || self.follows(index, ".") {
            return 0;
        }
        match cursor.value().as_deref() {
            Ok("public" | "pg_catalog") => 2,
            Ok("information_schema") if self.at(index + 3).is_next("(") => 2,
            _ => 0,
        }
    }

    /// Returns the type that stands for one of PostgreSQL's in a cast.
    fn type_alias(&self, index: usize) -> Option<&'static str> {
        let token = self.tokens.get(index)?;
        match &token.kind {
            TokenKind::Word(name) if name == "OID" => Some("INTEGER"),
            TokenKind::Word(name) if name == "NAME" && self.reads_catalog => Some("TEXT"),
            TokenKind::Quoted(name) if name == "char" => Some("TEXT"),
            // An inserted text is converted to its column's type.
            TokenKind::Word(name) if ["JSON", "JSONB", "UUID"].contains(&&name[..]) => {
                self.at(0).is_next("INSERT").then_some("TEXT")
            }
            _ => None,
        }
    }

    /// Converts a string such as `'{1,2}'` in a catalog query, where it can only be an array.
    fn array_literal(&self, index: usize) -> Option<String> {
        let TokenKind::Text(text) = &self.tokens[index].kind else { return None };
        let is_typed = self.at(index + 1).is_next("::")
            || self.follows(index, "ANY (")
            || self.follows(index, "ALL (");
        if is_typed || !self.reads_catalog {
            return None;
        }
        let element = |element: &Option<String>| match element {
            None => "NULL".to_owned(),
            Some(number) if number.parse::<i32>().is_ok() => number.clone(),
            Some(text) => format!("'{}'", text.replace('\'', "''")),
        };
        let elements: Vec<_> = array_elements(text)?.iter().map(element).collect();
        Some(format!(" ARRAY[{}]", elements.join(", ")))
    }

    /// Rewrites the constructs that are equivalent only for the catalog's data.
    fn rewrite_in_catalog_query(&mut self, index: usize) -> usize {
        let cursor = self.at(index);
        let mut after = cursor;
        // `\d+` joins two arrays of storage options, which no relation has.
        if self.follows(index, "RELOPTIONS")
            && after.eat("|| ARRAY")
            && after.parenthesized().is_some()
        {
            return self.replace(index, cursor.rest.len() - after.rest.len(), "");
        }
        let is_source =
            self.level().is_in_from && (self.follows(index, ",") || self.follows(index, "FROM"));
        let (prefix, suffix) = if is_source && cursor.is_next("STRING_TO_ARRAY (") {
            ("UNNEST(ARRAY[STRING_TO_ARRAY(", "])")
        } else {
            let is_pattern = (self.follows(index, "LIKE") || self.follows(index, LIKE_OPERATOR))
                && matches!(self.tokens[index].kind, TokenKind::Text(_) | TokenKind::Parameter(_));
            if is_pattern && !self.at(index + 1).eat_any(&["ESCAPE", "::", "||"]) {
                self.append(index, " ESCAPE '\\'");
            }
            return 1;
        };
        self.levels.push(Level { suffix, ..Level::default() });
        self.replace(index, 2, prefix)
    }
}

#[cfg(test)]
mod tests {
    use crate::statement::Statement;

    #[test]
    fn notations_are_rewritten_outside_of_strings_and_topic_names() {
        for (text, expected) in [
            ("SELECT public.t.a FROM \"public\".t; -- end", "SELECT t.a FROM t;"),
            ("SELECT 'public.t' FROM server.public.t", "SELECT 'public.t' FROM server.public.t;"),
            ("PRINT public.t", "PRINT public.t;"),
            ("SELECT a OPERATOR(pg_catalog.~) b COLLATE \"C\"", "SELECT a  ~  b ;"),
            (
                "SELECT CAST(a AS oid), (SELECT 1 AS oid)",
                "SELECT CAST(a AS INTEGER), (SELECT 1 AS oid);",
            ),
            ("SELECT current_user AS current_user", "SELECT current_user() AS current_user;"),
            ("SELECT '{a}' FROM t", "SELECT '{a}' FROM t;"),
            ("SELECT '{it''s,1}' FROM pg_class", "SELECT  ARRAY['it''s', 1] FROM pg_class;"),
            ("SELECT user LIKE 'a' FROM t", "SELECT user LIKE 'a' FROM t;"),
            ("SELECT a LIKE $1 FROM pg_class", "SELECT a LIKE $1 ESCAPE '\\' FROM pg_class;"),
            (
                "SELECT a OPERATOR(pg_catalog.~~) $1 FROM pg_class",
                "SELECT a  LIKE  $1 ESCAPE '\\' FROM pg_class;",
            ),
        ] {
            let (Statement::Sql(found), _) = Statement::parse(text).unwrap() else {
                panic!("{text}")
            };
            assert_eq!(found, expected);
        }
    }
}
