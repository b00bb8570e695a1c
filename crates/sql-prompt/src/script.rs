//! Splits a script into statements, and locates their errors in the script.

use ottla_sql_language::parser::statement_ranges;

use crate::error::ShellError;

/// The server's notations for a position: `line 1:2` and `Line: 1, Col: 2`.
const NOTATIONS: [Notation; 2] = [
    Notation { prefix: " line ", separator: ":" },
    Notation { prefix: " Line: ", separator: ", Col: " },
];

/// The statements of a file, of the command line or of one entry at the prompt.
pub(crate) struct Script {
    file: Option<String>,
    statements: Vec<ScriptStatement>,
}

/// A statement without its leading comments. It always ends with a semicolon.
pub(crate) struct ScriptStatement {
    pub text: String,
    start: Position,
}

/// A line and a column, both counted from 1.
#[derive(Clone, Copy)]
struct Position {
    line: usize,
    column: usize,
}

/// The text before a line number, and between the line and the column.
#[derive(Clone, Copy)]
struct Notation {
    prefix: &'static str,
    separator: &'static str,
}

impl Script {
    pub fn new(text: &str, file: Option<&str>) -> Self {
        let text = with_last_semicolon(text);
        let mut statements = Vec::new();
        let mut position = Position { line: 1, column: 1 };
        for (start, end) in statement_ranges(&text) {
            let statement = skip_comments(&text[start..end]);
            position.advance(&text[start..end - statement.len()]);
            if statement != ";" {
                statements.push(ScriptStatement { text: statement.to_owned(), start: position });
            }
            position.advance(statement);
        }
        Self { file: file.map(str::to_owned), statements }
    }

    pub fn statements(&self) -> &[ScriptStatement] {
        &self.statements
    }

    /// Makes an error's positions relative to the script, and adds where its statement starts.
    pub fn locate(&self, statement: &ScriptStatement, error: ShellError) -> ShellError {
        let message = match error {
            ShellError::Located(_) => return error,
            ShellError::Request(_) => shift_positions(&error.to_string(), statement.start),
            _ => error.to_string(),
        };
        let line = statement.start.line;
        let has_other_lines = self.statements.iter().any(|other| other.start.line != line);
        ShellError::Located(match &self.file {
            Some(file) => format!("{message}\n  in the statement at {file}:{line}"),
            None if has_other_lines => format!("{message}\n  in the statement at line {line}"),
            None => message,
        })
    }
}

/// Returns the file name in `RUN SCRIPT 'file';`. This statement is handled only by the client.
pub(crate) fn script_file(statement: &str) -> Option<&str> {
    let mut rest = statement;
    for word in ["run", "script"] {
        let (first, remainder) = rest.split_once(char::is_whitespace)?;
        rest = first.eq_ignore_ascii_case(word).then(|| remainder.trim_start())?;
    }
    let quoted = rest.strip_prefix('\'').and_then(|rest| rest.split_once('\''));
    match quoted {
        Some((file, after)) if skip_comments(after) == ";" => Some(file),
        _ => Some(rest.trim_end_matches(';').trim_end().trim_matches('\'')),
    }
}

impl Position {
    fn advance(&mut self, text: &str) {
        for character in text.chars() {
            if character == '\n' {
                self.line += 1;
                self.column = 1;
            } else {
                self.column += 1;
            }
        }
    }

    /// Parses the line and column at the start of `text`, and returns the rest too.
    fn parse<'a>(text: &'a str, separator: &str) -> Option<(Self, &'a str)> {
        let (line, rest) = text.split_once(separator)?;
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        let (column, rest) = rest.split_at(digits);
        Some((Self { line: line.parse().ok()?, column: column.parse().ok()? }, rest))
    }

    /// Converts a position in a statement that starts at `start` to a position in the script.
    fn in_script(self, start: Self) -> Self {
        let columns_before = if self.line == 1 { start.column - 1 } else { 0 };
        Self {
            line: self.line.saturating_add(start.line - 1),
            column: self.column.saturating_add(columns_before),
        }
    }
}

/// Appends a semicolon, which is an empty statement if the text already ends with one.
fn with_last_semicolon(text: &str) -> String {
    let text = text.trim_end();
    let may_end_in_comment = text.lines().next_back().is_some_and(|line| line.contains("--"));
    if may_end_in_comment { format!("{text}\n;") } else { format!("{text};") }
}

/// Skips leading whitespace and comments. An unterminated comment is left for the server to reject.
fn skip_comments(text: &str) -> &str {
    let mut rest = text.trim_start();
    loop {
        let after_line_comment = || rest.strip_prefix("--")?.split_once('\n');
        let after_block_comment = || rest.strip_prefix("/*")?.split_once("*/");
        match after_line_comment().or_else(after_block_comment) {
            Some((_, after)) => rest = after.trim_start(),
            None => return rest,
        }
    }
}

/// Rewrites each position in a server's message, except in the statement that the message quotes.
fn shift_positions(message: &str, start: Position) -> String {
    let (reason, quoted) = message.split_at(message.find("\nStatement: ").unwrap_or(message.len()));
    let mut reason = reason.to_owned();
    for notation in NOTATIONS {
        reason = shift_notation(&reason, notation, start);
    }
    reason + quoted
}

fn shift_notation(text: &str, notation: Notation, start: Position) -> String {
    let mut shifted = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once(notation.prefix) {
        shifted += before;
        shifted += notation.prefix;
        rest = after;
        if let Some((position, after)) = Position::parse(after, notation.separator) {
            let Position { line, column } = position.in_script(start);
            shifted += &format!("{line}{}{column}", notation.separator);
            rest = after;
        }
    }
    shifted + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(script: &str) -> Vec<String> {
        Script::new(script, None).statements.into_iter().map(|statement| statement.text).collect()
    }

    fn last_error(text: &str, file: Option<&str>, message: &str) -> String {
        let script = Script::new(text, file);
        let statement = script.statements().last().expect("a statement");
        script.locate(statement, ShellError::Request(message.to_owned())).to_string()
    }

    #[test]
    fn the_last_semicolon_is_optional() {
        assert_eq!(texts("SHOW TABLES; SELECT ';'\n"), ["SHOW TABLES;", "SELECT ';';"]);
        assert_eq!(texts("SELECT 1 -- one;"), ["SELECT 1 -- one;\n;"]);
        assert_eq!(texts("/* a; */ SELECT 1; -- the end"), ["SELECT 1;"]);
        assert!(texts(" ").is_empty());
    }

    #[test]
    fn a_comment_can_follow_the_name_of_a_script() {
        for text in ["RUN SCRIPT 'a.sql'", "run script 'a.sql' -- it's", "RUN SCRIPT 'a.sql' /**/;"]
        {
            assert_eq!(script_file(&texts(text)[0]), Some("a.sql"), "{text}");
        }
    }

    #[test]
    fn positions_are_relative_to_the_script() {
        let text = "SHOW TABLES;\r\n-- é\r\n/* é */ SELECT a\r\nFROM;";
        assert_eq!(
            last_error(text, Some("a.sql"), "line 1:8: at line 2:5\nStatement: ' line 1:1'"),
            "error: line 3:16: at line 4:5\nStatement: ' line 1:1'\n  in the statement at a.sql:3"
        );
        assert_eq!(last_error(text, None, "no"), "error: no\n  in the statement at line 3");
        assert_eq!(last_error("SELECT a", None, "line 1:8: no"), "error: line 1:8: no");
    }
}
