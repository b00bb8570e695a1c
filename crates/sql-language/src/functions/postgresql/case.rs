//! Case conversion. Each character maps to one character, as in the locale `C.UTF-8`.

use crate::datum::Datum;
use crate::functions::text::convert_case;
use crate::functions::{FunctionRegistry, string_arg};

pub(super) fn register(functions: &mut FunctionRegistry) {
    functions.add_strict("LOWER", "STRING", "STRING", |a| {
        let convert = |text: &str| text.chars().map(lowercase).collect::<String>();
        Ok(convert_case(string_arg(a, 0), str::make_ascii_lowercase, convert))
    });
    functions.add_strict("UPPER", "STRING", "STRING", |a| {
        let convert = |text: &str| text.chars().map(uppercase).collect::<String>();
        Ok(convert_case(string_arg(a, 0), str::make_ascii_uppercase, convert))
    });
    functions.add_strict("INITCAP", "STRING", "STRING", |a| {
        let mut text = String::new();
        let mut is_in_word = false;
        for character in string_arg(a, 0).chars() {
            text.push(if is_in_word { lowercase(character) } else { uppercase(character) });
            is_in_word = is_letter_or_digit(character);
        }
        Ok(Datum::string(text))
    });
}

pub(super) fn lowercase(character: char) -> char {
    character.to_lowercase().next().unwrap_or(character)
}

pub(super) fn uppercase(character: char) -> char {
    let mut full = character.to_uppercase();
    if full.len() == 1 {
        return full.next().unwrap_or(character);
    }
    // Of the letters that expand, only those with an iota subscript have a capital of their own.
    let distance = match character {
        '\u{1f80}'..='\u{1f87}' | '\u{1f90}'..='\u{1f97}' | '\u{1fa0}'..='\u{1fa7}' => 8,
        '\u{1fb3}' | '\u{1fc3}' | '\u{1ff3}' => 9,
        _ => 0,
    };
    char::from_u32(u32::from(character) + distance).unwrap_or(character)
}

fn is_letter_or_digit(character: char) -> bool {
    // Superscripts, fractions and circled numbers are numeric, but are not digits.
    let is_symbol = matches!(character, '\u{b2}'..='\u{be}' | '\u{2070}'..='\u{33ff}');
    character.is_alphabetic() || character.is_numeric() && !is_symbol
}
