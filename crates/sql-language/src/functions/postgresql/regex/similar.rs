//! Converts a pattern of `SIMILAR TO` to a regular expression.

use crate::datum::Datum;
use crate::functions::{CallResult, FunctionRegistry, string_arg};

pub(super) fn register(functions: &mut FunctionRegistry) {
    for params in ["STRING", "STRING, STRING"] {
        functions.add_strict("SIMILAR_TO_ESCAPE", params, "STRING", convert);
    }
}

fn convert(arguments: &[Datum]) -> CallResult {
    let mut escapes = arguments.get(1).and_then(Datum::as_str).unwrap_or("\\").chars();
    let escape = escapes.next();
    if escapes.next().is_some() {
        return Err("The escape string must be empty or one character".to_owned());
    }
    let mut regex = "^(?:".to_owned();
    // The depth of brackets, and the offset at which `]` is a member of the class.
    let mut depth = 0_usize;
    let mut first_member = 0;
    let mut characters = string_arg(arguments, 0).chars();
    while let Some(character) = characters.next() {
        match character {
            _ if Some(character) == escape => match characters.next() {
                Some('"') if depth == 0 => {
                    return Err("An escaped double quote is not supported".to_owned());
                }
                Some(escaped) => regex.extend(['\\', escaped]),
                None => {}
            },
            '\\' => regex.push_str(r"\\"),
            '[' => {
                regex.push('[');
                if depth == 0 {
                    first_member = regex.len() + usize::from(characters.as_str().starts_with('^'));
                }
                depth += 1;
            }
            ']' if depth > 0 && regex.len() > first_member => {
                regex.push(']');
                depth -= 1;
            }
            _ if depth > 0 => regex.push(character),
            '%' => regex.push_str(".*"),
            '_' => regex.push('.'),
            '(' => regex.push_str("(?:"),
            '.' | '^' | '$' => regex.extend(['\\', character]),
            _ => regex.push(character),
        }
    }
    Ok(Datum::string(regex + ")$"))
}
