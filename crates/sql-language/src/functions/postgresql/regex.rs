//! The functions that take a regular expression in PostgreSQL's syntax.

mod class;
mod fragment;
mod similar;
mod translate;

use std::iter;
use std::rc::Rc;

use fancy_regex::{Captures, Regex};

use crate::datum::{Datum, ELEMENT_BYTES};
use crate::functions::growth::SMALL_BYTES;
use crate::functions::pattern_cache::translated_regex;
use crate::functions::strings::{count, length, slice};
use crate::functions::{CallResult, FunctionRegistry, string_arg};
use crate::parser::syntax::ALL_MATCHES;
use crate::types::SqlType;
use translate::{Options, translate};

/// The functions whose second argument is a pattern if it is a string. Their flags are the first
/// string after the required arguments.
pub(super) const FUNCTIONS: [&str; 9] = [
    ALL_MATCHES,
    "REGEXP_COUNT",
    "REGEXP_LIKE",
    "REGEXP_MATCH",
    "REGEXP_REPLACE",
    "REGEXP_SPLIT_TO_ARRAY",
    "REGEXP_SUBSTR",
    "SUBSTR",
    "SUBSTRING",
];

type Groups<'t> = Captures<'t, str>;
type Body = fn(&Regex, &[Datum]) -> CallResult;

pub(super) fn register(functions: &mut FunctionRegistry) {
    // Each function has a name, optional parameters, a return type and a body.
    let all: [(&str, &[&str], &str, Body); 8] = [
        (ALL_MATCHES, &["STRING"], "ARRAY<ARRAY<STRING>>", all_groups),
        ("REGEXP_COUNT", &["INTEGER", "STRING"], "INTEGER", count_matches),
        ("REGEXP_LIKE", &["STRING"], "BOOLEAN", is_match),
        ("REGEXP_MATCH", &["STRING"], "ARRAY<STRING>", first_groups),
        ("REGEXP_REPLACE", &["INTEGER", "INTEGER", "STRING"], "STRING", replace),
        ("REGEXP_SPLIT_TO_ARRAY", &["STRING"], "ARRAY<STRING>", split),
        ("REGEXP_SUBSTR", &["INTEGER", "INTEGER", "STRING", "INTEGER"], "STRING", nth_match),
        ("SUBSTR", &[], "STRING", first_group),
    ];
    for (name, optional, result, body) in all {
        let required = vec!["STRING"; required_count(name)];
        for taken in 0..=optional.len() {
            let params = [&required[..], &optional[..taken]].concat().join(", ");
            functions.add_strict(name, &params, result, move |a| body(&*pattern(name, a)?, a));
        }
    }
    functions.add_strict("REGEXP_REPLACE", "STRING, STRING, STRING, STRING", "STRING", |a| {
        replace(&*pattern("REGEXP_REPLACE", a)?, a)
    });
    similar::register(functions);
}

/// Checks a constant pattern or constant flags.
pub(super) fn check(
    function: &str,
    index: usize,
    constants: &[Option<&Datum>],
    kinds: &[Option<SqlType>],
) -> Result<(), String> {
    let text = |index: usize| constants[index].and_then(Datum::as_str);
    let flags_index = (required_count(function)..kinds.len())
        .find(|index| kinds[*index] == Some(SqlType::String));
    match (text(index), flags_index.map_or(Some(""), text)) {
        (Some(flags), _) if Some(index) == flags_index => options(function, flags).map(drop),
        (Some(pattern), Some(flags)) if index == 1 && options(function, flags).is_ok() => {
            compile(function, pattern, flags).map(drop)
        }
        _ => Ok(()),
    }
}

pub(super) fn replace_growth(arguments: &[Datum]) -> usize {
    let new = string_arg(arguments, 2);
    // Matches do not overlap, so each reference copies the text at most once.
    let copies = string_arg(arguments, 0).len().saturating_mul(new.matches('\\').count());
    copies.saturating_add(growth("REGEXP_REPLACE", arguments, new.len()))
}

pub(super) fn split_growth(arguments: &[Datum]) -> usize {
    growth("REGEXP_SPLIT_TO_ARRAY", arguments, ELEMENT_BYTES)
}

pub(super) fn matches_growth(arguments: &[Datum]) -> usize {
    let groups = string_arg(arguments, 1).matches('(').count() + 1;
    let copies = string_arg(arguments, 0).len().saturating_mul(groups);
    copies.saturating_add(growth(ALL_MATCHES, arguments, (groups + 1) * ELEMENT_BYTES))
}

fn growth(function: &str, arguments: &[Datum], bytes_per_match: usize) -> usize {
    let text = string_arg(arguments, 0);
    if text.len().saturating_mul(bytes_per_match) <= SMALL_BYTES {
        return 0;
    }
    let found = pattern(function, arguments).map_or(0, |regex| matches(&regex, text, 1).count());
    found.saturating_mul(bytes_per_match)
}

fn required_count(function: &str) -> usize {
    if function == "REGEXP_REPLACE" { 3 } else { 2 }
}

fn flags<'a>(function: &str, arguments: &'a [Datum]) -> &'a str {
    arguments[required_count(function)..].iter().find_map(Datum::as_str).unwrap_or_default()
}

fn options(function: &str, flags: &str) -> Result<Options, String> {
    let mut options = Options::default();
    for flag in flags
        .chars()
        .filter(|flag| *flag != 'g' || !matches!(function, "REGEXP_REPLACE" | ALL_MATCHES))
    {
        options.set(flag)?;
    }
    Ok(options)
}

fn pattern(function: &str, arguments: &[Datum]) -> Result<Rc<Regex>, String> {
    compile(function, string_arg(arguments, 1), flags(function, arguments))
}

fn compile(function: &str, pattern: &str, flags: &str) -> Result<Rc<Regex>, String> {
    let options = options(function, flags)?;
    let needs_extent = function != "REGEXP_LIKE";
    let key = [if needs_extent { "+" } else { "-" }, flags, "/", pattern].concat();
    translated_regex(&key, pattern, || translate(pattern, options, needs_extent))
}

/// Returns an optional integer argument, which must be at least `minimum`.
fn bounded_arg(arguments: &[Datum], index: usize, minimum: i64) -> Result<Option<usize>, String> {
    match arguments.get(index).and_then(Datum::as_i64) {
        Some(number) if number < minimum => {
            Err(format!("Argument {} must be at least {minimum}, but is {number}", index + 1))
        }
        number => Ok(number.and_then(|number| usize::try_from(number).ok())),
    }
}

/// Returns the matches from a position, which counts from 1. Unlike in the library's iterator, an
/// empty match can directly follow another match.
fn matches<'t>(
    regex: &Regex,
    text: &'t str,
    position: usize,
) -> impl Iterator<Item = Result<Groups<'t>, String>> {
    let skipped = i64::try_from(position - 1).unwrap_or(i64::MAX);
    let mut next = (skipped <= length(text)).then(|| slice(text, 0, skipped).len());
    iter::from_fn(move || {
        let found = regex.captures_from_pos(text, next.take()?).transpose()?;
        if let Ok(groups) = &found {
            let (start, end) = extent(groups);
            let following = text[end..].chars().next().map(|next| end + next.len_utf8());
            next = if start < end { Some(end) } else { following };
        }
        Some(found.map_err(|error| error.to_string()))
    })
}

fn extent(groups: &Groups<'_>) -> (usize, usize) {
    let whole = groups.get(0).expect("group 0 is the match");
    (whole.start(), whole.end())
}

fn group(groups: &Groups<'_>, index: usize) -> Datum {
    groups.get(index).map_or(Datum::Null, |found| Datum::string(found.as_str()))
}

fn is_match(regex: &Regex, arguments: &[Datum]) -> CallResult {
    regex.is_match(string_arg(arguments, 0)).map(Datum::Boolean).map_err(|error| error.to_string())
}

fn count_matches(regex: &Regex, arguments: &[Datum]) -> CallResult {
    let position = bounded_arg(arguments, 2, 1)?.unwrap_or(1);
    let mut all = matches(regex, string_arg(arguments, 0), position);
    all.try_fold(0, |total, found| found.map(|_| total + 1)).map(count)
}

/// Returns the first group of the first match, or the match if the pattern has no groups.
fn first_group(regex: &Regex, arguments: &[Datum]) -> CallResult {
    let found = matches(regex, string_arg(arguments, 0), 1).next().transpose()?;
    Ok(found.map_or(Datum::Null, |groups| group(&groups, usize::from(groups.len() > 1))))
}

/// Returns all groups of the first match, or the match if the pattern has no groups.
fn first_groups(regex: &Regex, arguments: &[Datum]) -> CallResult {
    let found = matches(regex, string_arg(arguments, 0), 1).next().transpose()?;
    Ok(found.as_ref().map_or(Datum::Null, group_array))
}

/// Returns the rows of `REGEXP_MATCHES`. Without the flag `g`, only the first match has one.
fn all_groups(regex: &Regex, arguments: &[Datum]) -> CallResult {
    let limit = if flags(ALL_MATCHES, arguments).contains('g') { usize::MAX } else { 1 };
    let found = matches(regex, string_arg(arguments, 0), 1).take(limit);
    found.map(|groups| Ok(group_array(&groups?))).collect::<Result<_, _>>().map(Datum::Array)
}

fn group_array(groups: &Groups<'_>) -> Datum {
    let indexes = usize::from(groups.len() > 1)..groups.len();
    Datum::array(indexes.map(|index| group(groups, index)))
}

fn nth_match(regex: &Regex, arguments: &[Datum]) -> CallResult {
    let position = bounded_arg(arguments, 2, 1)?.unwrap_or(1);
    let wanted = bounded_arg(arguments, 3, 1)?.unwrap_or(1);
    let index = match bounded_arg(arguments, 5, 0)? {
        Some(1) if regex.captures_len() == 1 => 0,
        index => index.unwrap_or(0),
    };
    for (found, number) in matches(regex, string_arg(arguments, 0), position).zip(1..) {
        let groups = found?;
        if number == wanted {
            return Ok(group(&groups, index));
        }
    }
    Ok(Datum::Null)
}

fn replace(regex: &Regex, arguments: &[Datum]) -> CallResult {
    let text = string_arg(arguments, 0);
    let position = bounded_arg(arguments, 3, 1)?.unwrap_or(1);
    let is_global = flags("REGEXP_REPLACE", arguments).contains('g');
    // The number 0 selects every match.
    let wanted = bounded_arg(arguments, 4, 0)?.unwrap_or(usize::from(!is_global));
    let mut result = String::with_capacity(text.len());
    let mut copied = 0;
    for (found, number) in matches(regex, text, position).zip(1..) {
        let groups = found?;
        if number >= wanted {
            let (start, end) = extent(&groups);
            result.push_str(&text[copied..start]);
            expand(string_arg(arguments, 2), &groups, &mut result);
            copied = end;
        }
        if number == wanted {
            break;
        }
    }
    result.push_str(&text[copied..]);
    Ok(Datum::string(result))
}

/// Appends a replacement, in which `\1` to `\9` are groups and `\&` is the match.
fn expand(mut replacement: &str, groups: &Groups<'_>, result: &mut String) {
    let text = |index: u8| groups.get(index.into()).map_or("", |found| found.as_str());
    while let Some((literal, rest)) = replacement.split_once('\\') {
        let (inserted, skipped) = match rest.bytes().next() {
            Some(digit @ b'1'..=b'9') => (text(digit - b'0'), 1),
            Some(b'&') => (text(0), 1),
            next => ("\\", usize::from(next == Some(b'\\'))),
        };
        result.push_str(literal);
        result.push_str(inserted);
        replacement = &rest[skipped..];
    }
    result.push_str(replacement);
}

fn split(regex: &Regex, arguments: &[Datum]) -> CallResult {
    let text = string_arg(arguments, 0);
    let mut parts = Vec::new();
    let mut part_start = 0;
    for found in matches(regex, text, 1) {
        let (start, end) = extent(&found?);
        // An empty match separates nothing at either end of the text, or after another match.
        if start < text.len() && end > part_start {
            parts.push(Datum::string(&text[part_start..start]));
            part_start = end;
        }
    }
    parts.push(Datum::string(&text[part_start..]));
    Ok(Datum::array(parts))
}
