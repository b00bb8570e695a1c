//! Reports syntax errors in user-written JSON, with line and column numbers.

use ottla_connect_api::json::Json;
use ottla_text_files::SyntaxError;

/// A function that parses JSON, such as [`Json::parse`].
pub type Parser = fn(&[u8]) -> Result<Json, String>;

/// Parses `text`.
///
/// # Errors
/// Fails if the text is not valid JSON. The message uses the same wording as the command-line
/// tools.
pub fn parse(text: &[u8], parser: Parser) -> Result<Json, String> {
    parser(text).map_err(|message| match locate(text) {
        Some(error) => format!("Invalid JSON at {error}"),
        None => message,
    })
}

fn locate(text: &[u8]) -> Option<SyntaxError> {
    let error = serde_json::from_slice::<serde_json::Value>(text).err()?;
    let line = text.split(|byte| *byte == b'\n').nth(error.line().checked_sub(1)?)?;
    // The library counts bytes, but editors count characters.
    let before = String::from_utf8_lossy(line.get(..error.column()).unwrap_or(line));
    let message = error.to_string();
    let cause = message.split(" at line ").next()?.to_owned();
    Some(SyntaxError { line: error.line(), column: before.chars().count().max(1), cause })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn syntax_errors_name_line_column_and_cause() {
        for (text, expected) in [
            ("{\n\"ä\": \"b\",}", "line 2, column 10: trailing comma"),
            ("{\"a\": 1\n \"b\": 2}", "line 2, column 2: expected `,` or `}`"),
            ("{\"a\": 1\n", "line 2, column 1: EOF while parsing an object"),
        ] {
            let message = parse(text.as_bytes(), Json::parse).expect_err("malformed");
            assert_eq!(message, format!("Invalid JSON at {expected}"));
        }
    }
}
