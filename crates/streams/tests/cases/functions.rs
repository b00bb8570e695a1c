//! Evaluates a case's expressions and combiners, which are built from variables and a fixed set of
//! functions.

use std::collections::BTreeMap;

use ottla_streams::value::Value;
use ottla_streams::windows::WindowedKey;
use ottla_streams::{Error, ErrorKind, Result};

/// Variables by name. `None` is null.
pub type Scope = BTreeMap<String, Option<Value>>;

pub fn scope(key: Option<&Value>, value: Option<&Value>) -> Scope {
    Scope::from([("key".to_owned(), key.cloned()), ("value".to_owned(), value.cloned())])
}

/// A name and the literal text between its parentheses.
type Call<'a> = (&'a str, Option<&'a str>);

fn parse(expression: &str) -> Vec<Call<'_>> {
    let mut calls = Vec::new();
    let mut rest = expression;
    while !rest.is_empty() {
        let end = rest.find(['.', '(']).unwrap_or(rest.len());
        let name = &rest[..end];
        rest = &rest[end..];
        let mut argument = None;
        if let Some(inner) = rest.strip_prefix('(') {
            let close = inner.find(')').expect("expected a closing parenthesis");
            argument = Some(&inner[..close]);
            rest = &inner[close + 1..];
        }
        calls.push((name, argument));
        rest = rest.strip_prefix('.').unwrap_or(rest);
    }
    calls
}

pub fn evaluate(expression: &str, scope: &Scope) -> Result<Option<Value>> {
    let calls = parse(expression);
    let mut current = subject(calls[0], scope);
    for call in &calls[1..] {
        current = apply(*call, current, scope)?;
    }
    Ok(current)
}

pub fn test(expression: &str, scope: &Scope) -> Result<bool> {
    let result = evaluate(expression, scope)?;
    let missing = || Error::new(ErrorKind::NullPointer, "a test gave null");
    Ok(*result.ok_or_else(missing)?.cast::<bool>()?)
}

fn subject((name, argument): Call<'_>, scope: &Scope) -> Option<Value> {
    match (name, argument) {
        ("null", _) => None,
        ("true", _) => Some(Value::new(true)),
        ("text", Some(text)) => string(text),
        ("number", Some(number)) => long(parse_long(number).expect("a number")),
        _ => scope.get(name).unwrap_or_else(|| panic!("no such variable: {name}")).clone(),
    }
}

fn string(text: impl Into<String>) -> Option<Value> {
    Some(Value::new(text.into()))
}

fn long(number: i64) -> Option<Value> {
    Some(Value::new(number))
}

fn boolean(boolean: bool) -> Option<Value> {
    Some(Value::new(boolean))
}

fn parse_long(text: &str) -> Result<i64> {
    text.parse().map_err(|_| {
        Error::new(ErrorKind::IllegalArgument, format!("For input string: \"{text}\""))
    })
}

/// Formats a value as Java's `toString` does.
pub fn text(current: Option<&Value>) -> String {
    let Some(current) = current else { return "null".to_owned() };
    if let Some(text) = current.get::<String>() {
        text.clone()
    } else if let Some(number) = current.get::<i64>() {
        number.to_string()
    } else if let Some(number) = current.get::<i32>() {
        number.to_string()
    } else if let Some(number) = current.get::<f64>() {
        format!("{number:?}")
    } else if let Some(boolean) = current.get::<bool>() {
        boolean.to_string()
    } else if let Some(windowed) = current.get::<WindowedKey>() {
        let window = windowed.window;
        format!("{}@{}/{}", text(Some(&windowed.key)), window.start, window.end)
    } else {
        format!("{current:?}")
    }
}

fn number(current: Option<&Value>) -> Result<i64> {
    let Some(current) = current else { return Ok(0) };
    if let Some(number) = current.get::<i64>() {
        return Ok(*number);
    }
    if let Some(number) = current.get::<i32>() {
        return Ok(i64::from(*number));
    }
    if let Some(number) = current.get::<f64>() {
        return Ok(*number as i64);
    }
    parse_long(&text(Some(current)))
}

/// Parses an integer of at most 18 digits.
fn parse_integer(text: &str) -> Option<i64> {
    let digits = text.strip_prefix('-').unwrap_or(text);
    let fits = (1..=18).contains(&digits.len()) && digits.bytes().all(|byte| byte.is_ascii_digit());
    if fits { text.parse().ok() } else { None }
}

fn apply(
    (name, argument): Call<'_>,
    current: Option<Value>,
    scope: &Scope,
) -> Result<Option<Value>> {
    let argument = argument.unwrap_or_default();
    let named = || scope.get(argument).and_then(Option::as_ref);
    let own = current.as_ref();
    Ok(match name {
        "is_null" => boolean(current.is_none()),
        "not_null" => boolean(current.is_some()),
        "not" => boolean(!*own.expect("a boolean").cast::<bool>()?),
        "or" => current.or_else(|| string(argument)),
        "or_number" => current.or(long(parse_long(argument)?)),
        "concat" => string(text(own) + &text(named())),
        "plus" => long(number(own)? + number(named())?),
        "is" => boolean(current.is_some() && text(own) == argument),
        "contains" => boolean(current.is_some() && text(own).contains(argument)),
        "gt" => boolean(current.is_some() && number(own)? > parse_long(argument)?),
        "lt" => boolean(current.is_some() && number(own)? < parse_long(argument)?),
        _ => match current {
            Some(current) => apply_to_value(name, argument, &current)?,
            None => None,
        },
    })
}

fn apply_to_value(name: &str, argument: &str, current: &Value) -> Result<Option<Value>> {
    let words = text(Some(current));
    let window = || current.cast::<WindowedKey>();
    Ok(match name {
        "upper" => string(words.to_uppercase()),
        "lower" => string(words.to_lowercase()),
        "append" => string(words + argument),
        "prepend" => string(argument.to_owned() + &words),
        "take" => {
            string(words.chars().take(argument.parse().expect("a number")).collect::<String>())
        }
        "field" => words.split(',').nth(argument.parse().expect("a number")).and_then(string),
        "split" => {
            let pieces = words.split(argument).filter(|piece| !piece.is_empty());
            Some(Value::new(pieces.map(|piece| Value::new(piece.to_owned())).collect::<Vec<_>>()))
        }
        "length" => long(words.encode_utf16().count() as i64),
        "text" => string(words),
        "long" => parse_integer(&words).and_then(long),
        "integer" => parse_integer(&words).map(|number| Value::new(number as i32)),
        "double" => parse_integer(&words).map(|number| Value::new(number as f64)),
        "add" => long(number(Some(current))? + parse_long(argument)?),
        "times" => long(number(Some(current))? * parse_long(argument)?),
        "mod" => long(number(Some(current))? % parse_long(argument)?),
        "null_if" => (words != argument).then(|| current.clone()),
        "fail_if" if words == argument => return Err(failed(format!("failed on {argument}"))),
        "fail_if" => Some(current.clone()),
        "window_key" => Some(window()?.key.clone()),
        "window_start" => long(window()?.window.start),
        "window_end" => long(window()?.window.end),
        _ => panic!("no such function: {name}"),
    })
}

fn failed(message: String) -> Error {
    Error::new(ErrorKind::IllegalState, message)
}

/// Evaluates a combiner: a joiner (left, right), an aggregator (aggregate, value), a reducer or a
/// merger.
pub fn combine(
    name: &str,
    key: Option<&Value>,
    a: Option<&Value>,
    b: Option<&Value>,
) -> Result<Option<Value>> {
    let pair = || format!("{}+{}", text(a), text(b));
    Ok(match name {
        "first" => a.cloned(),
        "second" => b.cloned(),
        "null" => None,
        "sum" => long(number(a)? + number(b)?),
        "minus" => long(number(a)? - number(b)?),
        "sum_or_null" => Some(number(a)? + number(b)?).filter(|sum| *sum != 0).and_then(long),
        "max" | "min" if a.is_none() || b.is_none() => a.or(b).cloned(),
        "max" => long(number(a)?.max(number(b)?)),
        "min" => long(number(a)?.min(number(b)?)),
        "pair" => string(pair()),
        "pair_or_null" if a.is_none() || b.is_none() => None,
        "pair_or_null" => string(pair()),
        "key_pair" => string(format!("{}:{}", text(key), pair())),
        "list" if a.is_none() || text(a).is_empty() => string(text(b)),
        "list" => string(format!("{},{}", text(a), text(b))),
        "unlist" => {
            let list = text(a);
            let gone = text(b);
            let mut pieces: Vec<_> = list.split(',').collect();
            if let Some(at) = pieces.iter().position(|piece| *piece == gone) {
                pieces.remove(at);
            }
            string(pieces.join(","))
        }
        "fail" => return Err(failed(format!("failed on {} and {}", text(a), text(b)))),
        _ => panic!("no such combiner: {name}"),
    })
}
