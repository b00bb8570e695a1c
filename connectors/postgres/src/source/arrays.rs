//! Parses PostgreSQL's array literals and the quoted strings inside other values. Performs no I/O.

/// Splits an array such as `{1,NULL,"b c"}` into its elements. Nested arrays are returned unparsed.
/// The separator is a comma for all but a few types.
pub fn parse(text: &str, separator: char) -> Option<Vec<Option<String>>> {
    // The array may be prefixed with its bounds: `[0:1]={1,2}`.
    let text = if text.starts_with('[') { text.split_once('=')?.1 } else { text };
    let mut rest = text.strip_prefix('{')?.strip_suffix('}')?;
    let mut items = Vec::new();
    while !rest.is_empty() {
        let (item, remainder) = match rest.as_bytes()[0] {
            b'"' => {
                let (item, remainder) = quoted_text(rest)?;
                (Some(item), remainder)
            }
            b'{' => {
                let end = end_of_inner(rest)?;
                (Some(rest[..end].to_owned()), &rest[end..])
            }
            _ => {
                let end = rest.find(separator).unwrap_or(rest.len());
                let item = Some(&rest[..end]).filter(|item| *item != "NULL");
                (item.map(str::to_owned), &rest[end..])
            }
        };
        items.push(item);
        rest = match remainder {
            "" => "",
            _ => remainder.strip_prefix(separator)?,
        };
    }
    Some(items)
}

/// Returns true if an array has more than one dimension.
pub fn is_nested(text: &str) -> bool {
    text.split_once('{').is_some_and(|(_, elements)| elements.starts_with('{'))
}

/// Parses a leading quoted string, and returns it along with the remaining input.
pub fn quoted_text(text: &str) -> Option<(String, &str)> {
    let mut characters = text.strip_prefix('"')?.char_indices();
    let mut item = String::new();
    while let Some((index, character)) = characters.next() {
        match character {
            '"' => return Some((item, &text[index + 2..])),
            '\\' => item.push(characters.next()?.1),
            other => item.push(other),
        }
    }
    None
}

/// Returns the position just after the array at the start of `text`.
fn end_of_inner(text: &str) -> Option<usize> {
    let mut depth = 0;
    let mut is_quoted = false;
    let mut is_escaped = false;
    for (index, byte) in text.bytes().enumerate() {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => is_quoted = !is_quoted,
            b'{' if !is_quoted => depth += 1,
            b'}' if !is_quoted => {
                depth -= 1;
                if depth == 0 {
                    return Some(index + 1);
                }
            }
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arrays_have_nulls_quotes_and_dimensions() {
        let items = |text| parse(text, ',').expect("an array");
        let text = |text: &str| Some(text.to_owned());
        assert_eq!(items("{}"), []);
        assert_eq!(items("{1,NULL,3}"), [text("1"), None, text("3")]);
        assert_eq!(
            items(r#"{"b c","NULL","a\"b\\c",é}"#),
            [text("b c"), text("NULL"), text("a\"b\\c"), text("é")]
        );
        assert_eq!(items("{{a,b},{\"}\",d}}"), [text("{a,b}"), text("{\"}\",d}")]);
        assert_eq!(items("[0:1]={1,2}"), [text("1"), text("2")]);
        assert_eq!(parse("{0a:NULL}", ':'), Some(vec![text("0a"), None]));
        for broken in ["", "1", "{\"a}", "{{a}", "{\"a\"b}"] {
            assert_eq!(parse(broken, ','), None, "{broken}");
        }
    }
}
