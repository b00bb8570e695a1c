//! Writes the lines of an export.

use super::CopyOptions;

/// Formats a line. `None` is NULL.
pub(crate) fn encode_line(fields: &[Option<impl AsRef<str>>], options: &CopyOptions) -> String {
    let mut line = String::new();
    for (index, field) in fields.iter().enumerate() {
        if index > 0 {
            line.push(options.delimiter.into());
        }
        match field {
            None => line += &options.null,
            Some(text) if options.is_csv => append_csv(text.as_ref(), options, &mut line),
            Some(text) => append_escaped(text.as_ref(), options, &mut line),
        }
    }
    line + "\n"
}

fn append_csv(text: &str, options: &CopyOptions, line: &mut String) {
    let quote = char::from(options.quote);
    let special = [options.delimiter.into(), quote, '\r', '\n'];
    // Without quotes, these would mean NULL or the end of the data, or be a byte order mark.
    if text == options.null
        || text == "\\."
        || text.starts_with('\u{feff}')
        || text.contains(special)
    {
        *line += &format!("{quote}{}{quote}", text.replace(quote, &format!("{quote}{quote}")));
    } else {
        *line += text;
    }
}

fn append_escaped(text: &str, options: &CopyOptions, line: &mut String) {
    for character in text.chars() {
        match character {
            '\u{8}' => *line += "\\b",
            '\t' => *line += "\\t",
            '\n' => *line += "\\n",
            '\u{b}' => *line += "\\v",
            '\u{c}' => *line += "\\f",
            '\r' => *line += "\\r",
            _ if character == '\\' || character == options.delimiter.into() => {
                line.extend(['\\', character]);
            }
            _ => line.push(character),
        }
    }
}
