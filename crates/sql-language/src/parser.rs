//! The SQL parser.
//!
//! Each statement is parsed in one of the two languages, which differ in the case of names, in
//! their types and in some notations. `language` has the statements that can be in either.
//!
//! Error messages start with the line and column of the unexpected token, relative to the entire
//! input.

mod ambiguity;
mod call;
mod compound;
mod cursor;
mod expression;
mod from;
mod grouping;
mod index;
mod inspect;
mod label;
mod language;
mod lexer;
mod over;
mod parameter;
mod predicate;
mod print;
pub mod query;
mod relation;
pub mod request;
mod row;
mod script;
mod statement;
mod strings;
pub mod syntax;
mod table;
mod time;
mod types;
mod unsupported;
mod view;

use std::collections::HashMap;

use crate::error::{Error, Result};
use crate::types::SqlType;
pub use ambiguity::Names;
use cursor::Parser;
pub use grouping::Grouping;
pub use lexer::{Token, TokenKind, tokenize};
pub use parameter::{Parameter, Placeholder};
pub use print::{quoted, without_needless_quotes};
pub use relation::{Context, Relations};
pub use script::{
    check_size, is_query, parse_expression, parse_script, parse_script_in, parse_script_verbatim,
    parse_verbatim_in, statement_heads, statement_ranges,
};
pub use statement::{STATEMENTS, property};
pub use strings::read_string;
use syntax::Parsed;

/// Maximum number of bytes that variable substitution may insert. Without a limit, each `DEFINE`
/// could double a variable's size.
const SUBSTITUTED_BYTES_MAX: usize = 1 << 20;

/// Maximum total size of the expressions that named windows, aliases, positions or `->*` expand to.
pub const COPIED_TERMS_MAX: usize = 100_000;

/// Custom types defined by `CREATE TYPE`, by name.
pub type CustomTypes = HashMap<String, SqlType>;

/// Reserved words, which must be quoted when used as identifiers.
pub const RESERVED: &[&str] = &[
    "AND", "AS", "BETWEEN", "BY", "CASE", "CAST", "CREATE", "DELETE", "DESCRIBE", "DISTINCT",
    "DROP", "ELSE", "END", "EXISTS", "FALSE", "FROM", "FULL", "GROUP", "HAVING", "IN", "INNER",
    "INSERT", "INTO", "IS", "JOIN", "LEFT", "LIKE", "LIMIT", "NOT", "NULL", "ON", "OR", "OUTER",
    "RIGHT", "SELECT", "STREAM", "STREAMS", "TABLE", "THEN", "TRUE", "VALUES", "WHEN", "WHERE",
    "WINDOW", "WITH", "WITHIN",
];

/// Parses semicolon-terminated statements. Each `CREATE TYPE` adds to `types`.
pub fn parse(text: &str, types: &mut CustomTypes) -> Result<Vec<Parsed>> {
    parse_in(text, types, Context::default())
}

/// Like [`parse`], for statements whose names can differ in case from those of the catalog.
pub fn parse_in(text: &str, types: &mut CustomTypes, context: Context<'_>) -> Result<Vec<Parsed>> {
    let mut parser = Parser::new(text, types, context)?;
    let mut statements = Vec::new();
    while parser.peek().kind != TokenKind::End {
        statements.push(parser.statement()?);
    }
    Ok(statements)
}

/// Replaces each `${name}` with the variable's value.
pub fn substitute(text: &str, variables: &HashMap<String, String>) -> Result<String> {
    substitute_within(text, variables, &mut 0)
}

/// Substitutes variables and adds the number of inserted bytes to `substituted_bytes`.
fn substitute_within(
    text: &str,
    variables: &HashMap<String, String>,
    substituted_bytes: &mut usize,
) -> Result<String> {
    let mut replaced = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(start) = rest.find("${") {
        let Some(length) = rest[start..].find('}') else { break };
        let name = &rest[start + 2..start + length];
        replaced.push_str(&rest[..start]);
        let value =
            variables.get(name).ok_or_else(|| Error::new(format!("Undefined variable: {name}")))?;
        *substituted_bytes += value.len();
        if *substituted_bytes > SUBSTITUTED_BYTES_MAX {
            return Err(Error::new(format!(
                "The variables of a request may expand to at most {SUBSTITUTED_BYTES_MAX} bytes. Send fewer statements at once."
            )));
        }
        replaced.push_str(value);
        rest = &rest[start + length + 1..];
    }
    Ok(replaced + rest)
}

/// Returns true if an identifier needs no quotes.
pub fn is_plain_name(name: &str) -> bool {
    let is_word = |c: char| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_' || c == '@';
    name.starts_with(|c: char| c.is_ascii_uppercase() || c == '_')
        && name.chars().all(is_word)
        && !RESERVED.contains(&name)
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use super::{parse, substitute};

    fn parse_error(text: &str) -> String {
        parse(text, &mut HashMap::new()).expect_err(text).to_string()
    }

    #[test]
    fn syntax_errors_report_the_location_and_expected_tokens() {
        let message = parse_error("CREATE STREAM A (K STRING (KEY)) WITH (x=1);");
        assert!(
            message.starts_with("line 1:28: Syntax Error\nExpecting {'STRING', INTEGER_VALUE}"),
            "{message}"
        );
        let message = parse_error("DROP STREAM a;\nSELEC * FROM a;");
        assert!(message.contains("line 2:1") && message.contains("SELECT"), "{message}");
        let message = parse_error("CREATE STREAM A (K STRNG) WITH (x=1);");
        assert!(message.contains("Did you mean STRING?"), "{message}");
    }

    #[test]
    fn deep_statements_are_rejected_on_a_small_stack() {
        for statement in [
            format!("SELECT {} FROM a;", "(".repeat(100_000)),
            format!("CREATE TYPE a AS INT{};", " ARRAY".repeat(100_000)),
        ] {
            let thread = std::thread::Builder::new().stack_size(512 * 1024);
            let parsing = thread.spawn(move || parse_error(&statement)).expect("a thread");
            assert!(parsing.join().expect("no panic").contains("too deeply"));
        }
    }

    #[test]
    fn variables_are_replaced_before_parsing() {
        let variables = HashMap::from([("x".to_owned(), "'a'".to_owned())]);
        assert_eq!(substitute("a ${x} b", &variables).as_deref(), Ok("a 'a' b"));
        assert!(substitute("${y}", &variables).is_err());
    }
}
