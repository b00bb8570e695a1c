//! `FORMAT`, with the specifiers `%s`, `%I` and `%L`, argument positions and constant widths.

use std::borrow::Cow;

use crate::datum::{Datum, heap_bytes};
use crate::functions::{CallResult, FunctionRegistry, string_arg};
use crate::names::quote_identifier;
use crate::text_form;

/// A specifier such as `%2$-10s`.
struct Specifier {
    /// The index among the call's arguments, of which the template is the first.
    argument: usize,
    width: usize,
    is_left_aligned: bool,
    /// `s`, `I` or `L`
    kind: char,
}

enum Piece<'a> {
    Text(&'a str),
    Value(Specifier),
}

pub(super) fn register(functions: &mut FunctionRegistry) {
    functions.add_lenient("FORMAT", "STRING, ANY...", "STRING", format);
}

pub(super) fn check_template(template: &str) -> Result<(), String> {
    visit_pieces(template, |_| Ok(()))
}

/// Estimates the bytes of a call's result.
pub(super) fn growth(arguments: &[Datum]) -> usize {
    let sizes: Vec<_> = arguments.iter().map(heap_bytes).collect();
    let mut total = 0_usize;
    let outcome = visit_pieces(string_arg(arguments, 0), |piece| {
        if let Piece::Value(specifier) = piece {
            let bytes = sizes.get(specifier.argument).copied().unwrap_or(0);
            total = total.saturating_add(bytes.max(specifier.width));
        }
        Ok(())
    });
    outcome.map_or(0, |()| total)
}

fn format(arguments: &[Datum]) -> CallResult {
    let Some(template) = arguments[0].as_str() else { return Ok(Datum::Null) };
    // An invalid template has no estimate, so nothing may be written for it.
    check_template(template)?;
    let mut result = String::new();
    visit_pieces(template, |piece| {
        match piece {
            Piece::Text(text) => result.push_str(text),
            Piece::Value(specifier) => {
                let value = arguments.get(specifier.argument);
                let value = value.ok_or("Too few arguments for FORMAT")?;
                if specifier.kind == 'I' && value.is_null() {
                    return Err("NULL cannot be formatted as an identifier".to_owned());
                }
                specifier.write(value, &mut result);
            }
        }
        Ok(())
    })?;
    Ok(Datum::string(result))
}

fn visit_pieces(
    mut template: &str,
    mut visit: impl FnMut(Piece<'_>) -> Result<(), String>,
) -> Result<(), String> {
    let mut argument = 0;
    while let Some((text, rest)) = template.split_once('%') {
        visit(Piece::Text(text))?;
        if let Some(rest) = rest.strip_prefix('%') {
            visit(Piece::Text("%"))?;
            template = rest;
            continue;
        }
        let (specifier, rest) = Specifier::parse(rest, argument + 1)
            .ok_or("A specifier must be %%, or %[position$][-][width] followed by s, I or L")?;
        argument = specifier.argument;
        template = rest;
        visit(Piece::Value(specifier))?;
    }
    visit(Piece::Text(template))
}

impl Specifier {
    /// Parses the text after `%`, and returns the specifier and the remaining text.
    fn parse(text: &str, next_argument: usize) -> Option<(Self, &str)> {
        let number = |digits: &str| usize::try_from(digits.parse::<i32>().ok()?).ok();
        let (options, rest) = text.split_at(text.find(|next| !"0123456789$-".contains(next))?);
        let (argument, layout) = match options.split_once('$') {
            Some((position, layout)) => (number(position).filter(|index| *index > 0)?, layout),
            None => (next_argument, options),
        };
        let digits = layout.trim_start_matches('-');
        let specifier = Self {
            argument,
            width: if digits.is_empty() { 0 } else { number(digits)? },
            is_left_aligned: layout.starts_with('-'),
            kind: rest.chars().next()?,
        };
        Some((specifier, rest.strip_prefix(['s', 'I', 'L'])?))
    }

    fn write(&self, value: &Datum, result: &mut String) {
        let text = match value {
            Datum::Null => Cow::Borrowed(if self.kind == 'L' { "NULL" } else { "" }),
            _ if self.kind == 'I' => Cow::Owned(quote_identifier(&text_form::text(value))),
            _ if self.kind == 'L' => Cow::Owned(quote(&text_form::text(value))),
            _ => text_form::text(value),
        };
        let padding = " ".repeat(self.width.saturating_sub(text.chars().count()));
        let parts: [&str; 2] =
            if self.is_left_aligned { [&text, &padding] } else { [&padding, &text] };
        result.extend(parts);
    }
}

fn quote(text: &str) -> String {
    let prefix = if text.contains('\\') { "E" } else { "" };
    format!("{prefix}'{}'", text.replace('\\', r"\\").replace('\'', "''"))
}
