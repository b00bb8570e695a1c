//! Functions that operate on JSON strings.

use ottla_registry::decoding::Budget;

use super::{FunctionRegistry, string_arg};
use crate::datum::Datum;
use crate::json::Json;
use crate::rules::Rules;

pub(super) fn register_extract(functions: &mut FunctionRegistry, rules: Rules) {
    functions.add_strict("EXTRACTJSONFIELD", "STRING, STRING", "STRING", move |a| {
        let steps = parse_path(string_arg(a, 1))?;
        let whole = string_arg(a, 0);
        let first = || first_value(whole).filter(|_| rules != Rules::Legacy);
        let document = parse_document(whole).or_else(|| parse_document(first()?));
        let mut found = document.as_ref();
        for step in &steps {
            found = found.and_then(|value| match step {
                PathSegment::Member(name) => value.get(name),
                PathSegment::Element(index) => value.elements().get(*index),
            });
        }
        Ok(found.map_or(Datum::Null, text))
    });
}

pub(super) fn register(functions: &mut FunctionRegistry) {
    fn read(arguments: &[Datum]) -> Option<Json> {
        parse_document(string_arg(arguments, 0))
    }
    register_extract(functions, Rules::Ksqldb);
    functions.add_lenient("IS_JSON_STRING", "STRING", "BOOLEAN", |a| {
        Ok(Datum::Boolean(!a[0].is_null() && read(a).is_some()))
    });
    functions.add_lenient("JSON_ARRAY_CONTAINS", "STRING, ANY", "BOOLEAN", |a| {
        let document = if a[0].is_null() { None } else { read(a) };
        let elements = document.as_ref().map_or(&[][..], Json::elements);
        Ok(Datum::Boolean(elements.iter().any(|element| is_same(element, &a[1]))))
    });
    functions.add_strict("JSON_ARRAY_LENGTH", "STRING", "INTEGER", |a| {
        Ok(match read(a).ok_or("the text is not JSON")? {
            Json::Array(elements) => {
                Datum::Integer(i32::try_from(elements.len()).unwrap_or(i32::MAX))
            }
            _ => Datum::Null,
        })
    });
    functions.add_strict("JSON_KEYS", "STRING", "ARRAY<STRING>", |a| {
        Ok(match read(a).ok_or("the text is not JSON")? {
            Json::Object(members) => {
                Datum::array(members.iter().map(|(name, _)| Datum::string(name)))
            }
            _ => Datum::Null,
        })
    });
    functions.add_strict("JSON_RECORDS", "STRING", "MAP<STRING, STRING>", |a| {
        Ok(match read(a).ok_or("the text is not JSON")? {
            Json::Object(members) => {
                Datum::map(members.iter().map(|(name, value)| (Datum::string(name), text(value))))
            }
            _ => Datum::Null,
        })
    });
    functions.add_strict("JSON_ITEMS", "STRING", "ARRAY<STRING>", |a| {
        Ok(match read(a).ok_or("the text is not JSON")? {
            Json::Array(elements) => {
                Datum::array(elements.iter().map(|value| Datum::string(format!("{value:#}"))))
            }
            _ => Datum::Null,
        })
    });
    functions.add_strict("JSON_CONCAT", "STRING...", "STRING", |a| {
        let documents: Option<Vec<_>> =
            a.iter().map(|text| parse_document(text.as_str().unwrap_or_default())).collect();
        let Some(documents) = documents else { return Ok(Datum::Null) };
        Ok(Datum::string(format!("{:#}", concat(documents))))
    });
    functions.add_lenient("TO_JSON_STRING", "ANY", "STRING", |a| {
        Ok(Datum::string(format!("{:#}", to_json(&a[0]))))
    });
}

/// Parses a JSON string. Returns `None` if it is malformed or exceeds the decoding limit.
pub(super) fn parse_document(text: &str) -> Option<Json> {
    Budget::for_json(text.as_bytes()).ok()?;
    Json::parse_exact(text).ok()
}

/// Returns the start of a text, up to the end of its first JSON value.
fn first_value(text: &str) -> Option<&str> {
    let text = text.trim_start();
    let mut depth = 0_usize;
    let mut is_in_string = false;
    let mut bytes = text.bytes().enumerate();
    while let Some((index, byte)) = bytes.next() {
        match byte {
            b'\\' if is_in_string => drop(bytes.next()),
            b'"' => is_in_string = !is_in_string,
            _ if is_in_string => {}
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth = depth.checked_sub(1)?,
            _ if depth == 0 && byte.is_ascii_whitespace() => return Some(&text[..index]),
            _ => continue,
        }
        if depth == 0 && !is_in_string {
            return Some(&text[..=index]);
        }
    }
    None
}

pub(super) enum PathSegment {
    Member(String),
    Element(usize),
}

/// Parses a path such as `$.a.b[0]` or `$['a b']`.
pub(super) fn parse_path(text: &str) -> Result<Vec<PathSegment>, String> {
    let invalid = || format!("Invalid JSON path: {text}");
    let mut rest = text.strip_prefix('$').ok_or_else(invalid)?;
    let mut steps = Vec::new();
    while !rest.is_empty() {
        if let Some(member) = rest.strip_prefix('.') {
            let end = member.find(['.', '[']).unwrap_or(member.len());
            if end == 0 {
                return Err(invalid());
            }
            steps.push(PathSegment::Member(member[..end].to_owned()));
            rest = &member[end..];
            continue;
        }
        let inner = rest.strip_prefix('[').ok_or_else(invalid)?;
        let end = inner.find(']').ok_or_else(invalid)?;
        let step = inner[..end].trim();
        let quoted =
            ['\'', '"'].iter().find_map(|quote| step.strip_prefix(*quote)?.strip_suffix(*quote));
        steps.push(match quoted {
            Some(name) => PathSegment::Member(name.to_owned()),
            None => PathSegment::Element(step.parse().map_err(|_| invalid())?),
        });
        rest = &inner[end + 1..];
    }
    Ok(steps)
}

/// Converts a JSON value to a string. Strings lose their quotes, and other values are formatted as
/// JSON.
fn text(value: &Json) -> Datum {
    match value {
        Json::Null => Datum::Null,
        Json::String(text) => Datum::string(text),
        other => Datum::string(format!("{other:#}")),
    }
}

/// Returns true if a JSON value has the same type and value as a datum.
fn is_same(value: &Json, datum: &Datum) -> bool {
    match (value, datum) {
        (Json::Null, Datum::Null) => true,
        (Json::Boolean(left), Datum::Boolean(right)) => left == right,
        (Json::String(left), Datum::String(right)) => **left == **right,
        (Json::Number(left), right) => {
            let is_integer = !left.contains(['.', 'e', 'E']);
            let expects_integer = matches!(right, Datum::Integer(_) | Datum::Bigint(_));
            is_integer == expects_integer && left.parse().ok() == right.as_f64()
        }
        _ => false,
    }
}

/// Merges the documents into one object if all are objects, and otherwise into one array.
fn concat(documents: Vec<Json>) -> Json {
    if documents.iter().all(|document| matches!(document, Json::Object(_))) {
        let mut members: Vec<(String, Json)> = Vec::new();
        for (name, value) in documents.iter().flat_map(Json::members) {
            match members.iter_mut().find(|(member, _)| member == name) {
                Some((_, replaced)) => *replaced = value.clone(),
                None => members.push((name.clone(), value.clone())),
            }
        }
        return Json::Object(members);
    }
    let elements = documents.into_iter().flat_map(|document| match document {
        Json::Array(elements) => elements,
        other => vec![other],
    });
    Json::Array(elements.collect())
}

fn to_json(value: &Datum) -> Json {
    match value {
        Datum::Null => Json::Null,
        Datum::Boolean(value) => Json::Boolean(*value),
        Datum::Double(number) => Json::Double(*number),
        Datum::Integer(_) | Datum::Bigint(_) | Datum::Decimal(_) => Json::Number(value.to_string()),
        Datum::Array(elements) => Json::Array(elements.iter().map(to_json).collect()),
        Datum::Map(entries) => Json::Object(
            entries.iter().map(|(key, value)| (key.to_string(), to_json(value))).collect(),
        ),
        Datum::Struct(fields) => {
            let mut fields: Vec<_> =
                fields.iter().map(|(name, value)| (name.to_string(), to_json(value))).collect();
            fields.sort_by(|left, right| left.0.cmp(&right.0));
            Json::Object(fields)
        }
        Datum::Json(text) => Json::parse_exact(&**text).unwrap_or(Json::Null),
        Datum::Jsonb(document) => document.to_json(),
        text => Json::String(text.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn document_with_too_many_values_is_not_parsed() {
        assert!(parse_document("[0,0]").is_some());
        assert!(parse_document(&format!("[{}0]", "0,".repeat(3_000_000))).is_none());
    }
}
