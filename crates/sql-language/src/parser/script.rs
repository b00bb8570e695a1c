//! Parses scripts: sequences of statements that may define and use variables.

use std::collections::HashMap;

use super::lexer::scan;
use super::request::Command;
use super::strings::{read_string, starts_string};
use super::syntax::{Expr, Statement};
use super::{Context, CustomTypes, Parser, TokenKind, substitute_within};
use crate::error::{Error, Result};

/// Maximum number of tokens in a request. A parsed token takes more than 100 bytes.
const TOKENS_MAX: usize = 250_000;

/// Rejects a request that would take too much memory to parse. Stored statements are not checked.
pub fn check_size(text: &str) -> Result<()> {
    if text.len() > TOKENS_MAX && scan(text).nth(TOKENS_MAX).is_some() {
        return Err(Error::new(format!(
            "A request may have at most {TOKENS_MAX} words, literals and symbols. Send fewer statements at once."
        )));
    }
    Ok(())
}

/// Returns true if a statement starts like a query, even if it does not parse.
pub fn is_query(text: &str) -> bool {
    const KEYWORDS: [&str; 4] = ["SELECT", "SUBSCRIBE", "VALUES", "WITH"];
    scan(text).find(|token| token.kind != TokenKind::Symbol("(")).is_some_and(
        |token| matches!(&token.kind, TokenKind::Word(word) if KEYWORDS.contains(&&word[..])),
    )
}

/// Yields the first keywords and names of each statement, such as `DROP STREAM orders`, for logs. It stops before the first
/// literal or symbol, so passwords and data are never included.
pub fn statement_heads(text: &str) -> impl Iterator<Item = String> {
    const WORDS_MAX: usize = 8;
    let heads = statement_ranges(text).into_iter().map(|(start, end)| {
        let words = scan(&text[start..end])
            .take_while(|token| matches!(token.kind, TokenKind::Word(_) | TokenKind::Quoted(_)));
        words.take(WORDS_MAX).map(|token| token.text).collect::<Vec<_>>().join(" ")
    });
    heads.filter(|head| !head.is_empty())
}

/// Parses statements of any kind. Each `${name}` is replaced with the value of a variable, which
/// may be defined earlier in the script. Each `CREATE TYPE` adds to `types`.
pub fn parse_script(
    text: &str,
    variables: &HashMap<String, String>,
    types: &mut CustomTypes,
) -> Result<Vec<Command>> {
    parse_script_in(text, variables, types, Context::default())
}

/// Like [`parse_script`], with a catalog and a requested language.
pub fn parse_script_in(
    text: &str,
    variables: &HashMap<String, String>,
    types: &mut CustomTypes,
    mut context: Context<'_>,
) -> Result<Vec<Command>> {
    check_size(text)?;
    if !text.contains("${") {
        return parse_verbatim_in(text, types, context);
    }
    let mut variables = variables.clone();
    let mut parsed = Vec::new();
    let mut substituted_bytes = 0;
    let mut created = Default::default();
    for (start, end) in statement_ranges(text) {
        // Pad the statement so that error locations are relative to the whole script.
        let before = &text[..start];
        let column = before.chars().rev().take_while(|character| *character != '\n').count();
        let mut padded = "\n".repeat(before.matches('\n').count()) + &" ".repeat(column);
        padded += &substitute_within(&text[start..end], &variables, &mut substituted_bytes)?;
        check_size(&padded)?;
        let mut parser = Parser { created, ..Parser::new(&padded, types, context)? };
        let commands = parser.commands()?;
        (context.language, created) = (parser.context.language, parser.created);
        for command in commands {
            match &command {
                Command::Statement(parsed) => match &parsed.statement {
                    Statement::Define(name, value) => {
                        variables.insert(name.clone(), value.clone());
                    }
                    Statement::Undefine(name) => drop(variables.remove(name)),
                    _ => {}
                },
                Command::Request(..) => {}
            }
            parsed.push(command);
        }
    }
    Ok(parsed)
}

/// Parses statements of any kind without substituting variables, as required for stored statements.
pub fn parse_script_verbatim(text: &str, types: &mut CustomTypes) -> Result<Vec<Command>> {
    parse_verbatim_in(text, types, Context::default())
}

/// Like [`parse_script_verbatim`], with a catalog, a requested language and parameters.
pub fn parse_verbatim_in(
    text: &str,
    types: &mut CustomTypes,
    context: Context<'_>,
) -> Result<Vec<Command>> {
    Parser::new(text, types, context)?.commands()
}

impl Parser<'_> {
    fn commands(&mut self) -> Result<Vec<Command>> {
        let mut commands = Vec::new();
        while self.peek().kind != TokenKind::End {
            commands.push(self.command()?);
        }
        Ok(commands)
    }
}

/// Parses the stored text of an expression in PostgreSQL's language.
pub fn parse_expression(text: &str) -> Result<Expr> {
    let mut types = CustomTypes::new();
    Parser { is_ksqldb: false, ..Parser::new(text, &mut types, Context::default())? }.expression()
}

/// Returns the byte range of each statement, including its semicolon. The last statement may have
/// no semicolon.
pub fn statement_ranges(text: &str) -> Vec<(usize, usize)> {
    let mut start = 0;
    let mut position = 0;
    let mut found = Vec::new();
    while let Some(index) = text[position..].find([';', '\'', '"', '`', '-', '/', '$', 'E', 'e']) {
        position += index;
        let rest = &text[position..];
        let end_of = |end: &str, first: usize| {
            rest[first..].find(end).map_or(rest.len(), |index| first + index + end.len())
        };
        position += match rest.as_bytes()[0] {
            b';' => {
                found.push((start, position + 1));
                start = position + 1;
                1
            }
            quote @ (b'\'' | b'"' | b'`') => end_of(char::from(quote).encode_utf8(&mut [0]), 1),
            b'E' | b'e'
                if text[..position].ends_with(|c: char| c.is_alphanumeric() || c == '_') =>
            {
                1
            }
            _ if starts_string(rest) => read_string(rest).map_or(rest.len(), |(_, length)| length),
            _ if rest.starts_with("--") => end_of("\n", 2),
            _ if rest.starts_with("/*") => end_of("*/", 2),
            _ => 1,
        };
    }
    if !text[start..].trim().is_empty() {
        found.push((start, text.len()));
    }
    found
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use super::{Command, TOKENS_MAX, parse_script, statement_heads, statement_ranges};
    use crate::parser::request::{Print, Request};

    #[test]
    fn statements_end_at_semicolons_outside_of_quotes_and_comments() {
        let text =
            "SELECT ';' FROM a; -- no; end\n/* ; */ SHOW `a;b`; E'\\';' $$;$$ DATE'\\'; rest";
        let parts: Vec<_> = statement_ranges(text)
            .into_iter()
            .map(|(start, end)| text[start..end].trim())
            .collect();
        let expected = [
            "SELECT ';' FROM a;",
            "-- no; end\n/* ; */ SHOW `a;b`;",
            r"E'\';' $$;$$ DATE'\';",
            "rest",
        ];
        assert_eq!(parts, expected);
    }

    #[test]
    fn heads_of_statements_have_no_literals_and_no_comments() {
        let text = "-- don't\nCREATE SINK CONNECTOR c WITH ('password'='a;b');\nDROP\n STREAM `s`; SET 'x'='y';";
        let heads: Vec<_> = statement_heads(text).collect();
        assert_eq!(heads, ["CREATE SINK CONNECTOR c WITH", "DROP STREAM `s`", "SET"]);
    }

    #[test]
    fn requests_that_grow_when_parsed_are_rejected() {
        let error = |text: &str| {
            parse_script(text, &HashMap::new(), &mut HashMap::new())
                .map(drop)
                .expect_err("too large")
                .message
        };
        let list = format!("SELECT ARRAY[{}1] FROM a;", "1,".repeat(TOKENS_MAX / 2));
        assert!(error(&list).contains("at most 250000 words"));
        let doubling = format!("DEFINE a = 'x';{}", "DEFINE a = '${a}${a}';".repeat(24));
        assert!(error(&doubling).contains("may expand to at most"));
    }

    #[test]
    fn script_variables_apply_to_later_statements() {
        let text = "DEFINE t = 'a-b.c';\nPRINT ${t} FROM BEGINNING LIMIT 3;";
        let parsed = parse_script(text, &HashMap::new(), &mut HashMap::new()).expect("valid");
        let Some(Command::Request(Request::Print(print), text)) = parsed.last() else {
            panic!("{parsed:?}")
        };
        assert_eq!(text, "PRINT a-b.c FROM BEGINNING LIMIT 3");
        let expected = Print {
            topic: "a-b.c".to_owned(),
            is_from_beginning: true,
            interval: 1,
            limit: Some(3),
        };
        assert_eq!(*print, expected);
        let error =
            parse_script("DEFINE a = 'b';\n  SHOW ${a};", &HashMap::new(), &mut HashMap::new());
        let message = error.expect_err("a syntax error").message;
        assert!(message.starts_with("line 2:8: Syntax Error\nExpecting"), "{message}");
    }
}
