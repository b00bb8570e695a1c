//! Functions that mask characters in a string.

use super::{FunctionRegistry, integer_arg, string_arg};
use crate::datum::Datum;

/// Mask characters for uppercase letters, lowercase letters, digits and all other characters.
/// `None` leaves that class unmasked.
type Masks = [Option<char>; 4];

const DEFAULT: Masks = [Some('X'), Some('x'), Some('n'), Some('-')];

fn mask_args(arguments: &[Datum]) -> Masks {
    let mask = |number: usize| arguments.get(number).and_then(Datum::as_str)?.chars().next();
    if arguments.is_empty() { DEFAULT } else { std::array::from_fn(mask) }
}

fn mask(masks: &Masks, character: char) -> char {
    let class = match character {
        _ if character.is_uppercase() => 0,
        _ if character.is_lowercase() => 1,
        _ if character.is_numeric() => 2,
        _ => 3,
    };
    masks[class].unwrap_or(character)
}

/// Masks the characters whose index satisfies `is_masked`.
fn masked(text: &str, masks: &Masks, is_masked: impl Fn(usize) -> bool) -> Datum {
    let characters = text.chars().enumerate();
    let hide =
        |(index, character)| if is_masked(index) { mask(masks, character) } else { character };
    Datum::string(characters.map(hide).collect::<String>())
}

/// Decides whether to mask a character, given its index, the string's length and the requested
/// count.
type MaskPredicate = fn(usize, usize, usize) -> bool;

pub(super) fn register(functions: &mut FunctionRegistry) {
    for params in ["STRING", "STRING, STRING, STRING, STRING, STRING"] {
        functions.add_lenient("MASK", params, "STRING", |a| match a[0].as_str() {
            Some(text) => Ok(masked(text, &mask_args(&a[1..]), |_| true)),
            None => Ok(Datum::Null),
        });
    }
    let parts: [(&str, MaskPredicate); 4] = [
        ("MASK_LEFT", |index, _, count| index < count),
        ("MASK_RIGHT", |index, all, count| index + count >= all),
        ("MASK_KEEP_LEFT", |index, _, count| index >= count),
        ("MASK_KEEP_RIGHT", |index, all, count| index + count < all),
    ];
    for (name, should_mask) in parts {
        for params in ["STRING, INTEGER", "STRING, INTEGER, STRING, STRING, STRING, STRING"] {
            functions.add_lenient(name, params, "STRING", move |a| {
                if a[0].is_null() {
                    return Ok(Datum::Null);
                }
                let count = usize::try_from(integer_arg(a, 1)).map_err(|_| {
                    format!("function {name} requires a non-negative number of characters to mask or skip")
                })?;
                let text = string_arg(a, 0);
                let all = text.chars().count();
                Ok(masked(text, &mask_args(&a[2..]), |index| should_mask(index, all, count)))
            });
        }
    }
}
