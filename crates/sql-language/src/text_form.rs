//! PostgreSQL's text forms of values, which casts and PostgreSQL's protocol share.

use std::borrow::Cow;
use std::fmt::{LowerExp, Write as _};
use std::str::FromStr;

use ottla_java::decimal::Decimal;

use crate::datetime::{self, Zone};
use crate::datum::Datum;

/// Maximum number of elements in an array that is read.
pub const ELEMENTS_MAX: usize = 100_000;

/// Returns the text of a value that is not NULL, in UTC. A map or a struct has ksqlDB's form.
pub fn text(value: &Datum) -> Cow<'_, str> {
    text_in(value, &Zone::UTC)
}

/// Like [`text`], in a time zone.
pub fn text_in<'v>(value: &'v Datum, zone: &Zone) -> Cow<'v, str> {
    match value {
        Datum::String(text) | Datum::Char(text) => Cow::Borrowed(text),
        Datum::Boolean(value) => if *value { "t" } else { "f" }.into(),
        Datum::Real(number) => floating(f64::from(*number), &shortest_real(*number), 6).into(),
        Datum::Double(number) => floating(*number, &shortest_digits(*number), 15).into(),
        Datum::Bytes(bytes) => hexadecimal(bytes).into(),
        Datum::Time(ms) => text(&Datum::LocalTime(i64::from(*ms) * 1000)).into_owned().into(),
        Datum::Timestamp(ms) => {
            text_in(&Datum::Timestamptz(ms.saturating_mul(1000)), zone).into_owned().into()
        }
        Datum::Array(elements) => array(elements, |element| text_in(element, zone)).into(),
        _ => datetime::text(value, zone).unwrap_or_else(|| value.to_string()).into(),
    }
}

/// Replaces each instant in a value with the string that `text` gives.
pub fn with_instants_as_text(value: &Datum, text: &dyn Fn(&Datum) -> Option<String>) -> Datum {
    let part = |value: &Datum| with_instants_as_text(value, text);
    match value {
        Datum::Timestamptz(_) => text(value).map_or(Datum::Null, Datum::string),
        Datum::Array(elements) => Datum::array(elements.iter().map(part)),
        Datum::Map(entries) => {
            Datum::map(entries.iter().map(|(key, value)| (part(key), part(value))))
        }
        Datum::Struct(fields) => {
            Datum::Struct(fields.iter().map(|(name, value)| (name.clone(), part(value))).collect())
        }
        other => other.clone(),
    }
}

/// Returns the text of an array, whose elements `text` writes.
pub fn array(elements: &[Datum], text: impl Fn(&Datum) -> Cow<'_, str>) -> String {
    let element = |value: &Datum| {
        if value.is_null() {
            return "NULL".to_owned();
        }
        let text = text(value);
        let is_special = |next: char| next.is_ascii_whitespace() || "{},\"\\\u{b}".contains(next);
        let is_dimension = matches!(value, Datum::Array(_)) && text.starts_with('{');
        let is_plain = !text.is_empty() && !text.eq_ignore_ascii_case("null");
        if is_dimension || is_plain && !text.contains(is_special) {
            text.into_owned()
        } else {
            format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
        }
    };
    format!("{{{}}}", elements.iter().map(element).collect::<Vec<_>>().join(","))
}

/// Reads a boolean.
pub fn parse_boolean(text: &str) -> Option<bool> {
    let text = text.to_ascii_lowercase();
    match &text[..] {
        "" => None,
        "1" | "on" => Some(true),
        "0" | "of" | "off" => Some(false),
        _ if "true".starts_with(&text) || "yes".starts_with(&text) => Some(true),
        _ if "false".starts_with(&text) || "no".starts_with(&text) => Some(false),
        _ => None,
    }
}

/// Reads a double. A number that overflows or underflows is invalid.
pub fn parse_double(text: &str) -> Option<f64> {
    let number: f64 = text.parse().ok()?;
    let digits = text.split(['e', 'E']).next().unwrap_or_default();
    let is_nonzero = digits.contains(|next| matches!(next, '1'..='9'));
    (!is_nonzero || number.is_finite() && number != 0.0).then_some(number)
}

/// Like [`parse_double`], for a `REAL`.
pub fn parse_real(text: &str) -> Option<f32> {
    let exact = parse_double(text)?;
    let number: f32 = text.parse().ok()?;
    (number.is_finite() == exact.is_finite() && (number == 0.0) == (exact == 0.0)).then_some(number)
}

/// Reads `\x0aff`, or text in which `\\` and `\012` are bytes.
pub fn parse_bytes(text: &str) -> Option<Vec<u8>> {
    let number = |digits: &[u8], radix| {
        let digit =
            |number: u32, digit: &u8| Some(number * radix + char::from(*digit).to_digit(radix)?);
        u8::try_from(digits.iter().try_fold(0, digit)?).ok()
    };
    if let Some(digits) = text.strip_prefix("\\x") {
        let pairs = digits.as_bytes().chunks(2);
        return pairs.map(|pair| number(pair, 16).filter(|_| pair.len() == 2)).collect();
    }
    let mut bytes = Vec::new();
    let mut rest = text.as_bytes();
    loop {
        let (byte, length) = match rest {
            [] => return Some(bytes),
            [b'\\', b'\\', ..] => (b'\\', 2),
            [b'\\', ..] => (number(rest.get(1..4)?, 8)?, 4),
            [byte, ..] => (*byte, 1),
        };
        bytes.push(byte);
        rest = &rest[length..];
    }
}

/// Reads a UUID, which may have braces, and a hyphen after any group of four digits.
pub fn parse_uuid(text: &str) -> Option<String> {
    let text = text.strip_prefix('{').map_or(Some(text), |rest| rest.strip_suffix('}'))?;
    let is_valid = |group: &str| {
        !group.is_empty()
            && group.len().is_multiple_of(4)
            && group.bytes().all(|digit| digit.is_ascii_hexdigit())
    };
    let digits = text.split('-').all(is_valid).then(|| text.replace('-', ""))?;
    u128::from_str_radix(&digits, 16).ok().filter(|_| digits.len() == 32).map(uuid)
}

/// Returns the text of a UUID.
pub fn uuid(bits: u128) -> String {
    let mut text = format!("{bits:032x}");
    [8, 13, 18, 23].into_iter().for_each(|index| text.insert(index, '-'));
    text
}

/// Splits an array of arrays, such as `{{1,2},{3,4}}`.
pub(crate) fn inner_arrays(text: &str) -> Option<Vec<Option<String>>> {
    let content = text.trim().strip_prefix('{')?.strip_suffix('}')?.trim();
    let (mut depth, mut is_quoted, mut is_escaped) = (0, false, false);
    let is_separator = |next: char| {
        match next {
            _ if std::mem::take(&mut is_escaped) => {}
            '\\' => is_escaped = true,
            '"' => is_quoted = !is_quoted,
            '{' if !is_quoted => depth += 1,
            '}' if !is_quoted => depth -= 1,
            ',' => return !is_quoted && depth == 0,
            _ => {}
        }
        false
    };
    let arrays = content.split(is_separator).filter(|_| !content.is_empty()).map(str::trim);
    let arrays: Vec<_> = arrays
        .take(ELEMENTS_MAX + 1)
        .map(|array| (!array.eq_ignore_ascii_case("null")).then(|| array.to_owned()))
        .collect();
    (arrays.len() <= ELEMENTS_MAX).then_some(arrays)
}

/// Returns the length of each dimension, or `None` unless the inner arrays all have one shape.
pub fn dimensions(elements: &[Datum]) -> Option<Vec<usize>> {
    let shape = |element: &Datum| match element {
        Datum::Array(inner) => dimensions(inner),
        _ => Some(Vec::new()),
    };
    let inner = elements.first().map_or(Some(Vec::new()), shape)?;
    let is_rectangular = elements.iter().all(|element| shape(element).as_ref() == Some(&inner));
    is_rectangular.then(|| [&[elements.len()][..], &inner].concat())
}

/// Splits an array with one dimension, such as `{a,"b c",NULL}`.
pub fn array_elements(text: &str) -> Option<Vec<Option<String>>> {
    let content = text.trim().strip_prefix('{')?.strip_suffix('}')?.trim();
    let mut elements = Vec::new();
    if content.is_empty() {
        return Some(elements);
    }
    let mut characters = content.chars().peekable();
    while elements.len() < ELEMENTS_MAX {
        while characters.next_if(char::is_ascii_whitespace).is_some() {}
        let is_quoted = characters.next_if_eq(&'"').is_some();
        let is_content = |next: &char| *next != '"' && (is_quoted || !"{},".contains(*next));
        let mut element = String::new();
        while let Some(next) = characters.next_if(is_content) {
            element.push(if next == '\\' { characters.next()? } else { next });
        }
        if is_quoted {
            characters.next()?;
            while characters.next_if(char::is_ascii_whitespace).is_some() {}
            elements.push(Some(element));
        } else {
            let element = Some(element.trim_ascii_end()).filter(|element| !element.is_empty())?;
            elements.push((!element.eq_ignore_ascii_case("null")).then(|| element.to_owned()));
        }
        match characters.next() {
            None => return Some(elements),
            Some(',') => {}
            Some(_) => return None,
        }
    }
    None
}

/// Returns the text of a number with this scientific notation, which it keeps if its exponent is
/// below -4 or at least `digits`.
fn floating(number: f64, scientific: &str, digits: i32) -> String {
    if number.is_infinite() {
        return if number < 0.0 { "-Infinity" } else { "Infinity" }.to_owned();
    }
    let parts = scientific.split_once('e');
    match parts.and_then(|(mantissa, exponent)| Some((mantissa, exponent.parse::<i32>().ok()?))) {
        Some((mantissa, exponent)) if !(-4..digits).contains(&exponent) => {
            format!("{mantissa}e{exponent:+03}")
        }
        // Formatting the number again could choose other last digits.
        Some((mantissa, _))
            if mantissa.len() > 16
                && let Some(exact) = Decimal::parse(scientific) =>
        {
            exact.plain()
        }
        _ => scientific.parse().unwrap_or(number).to_string(),
    }
}

/// Like [`shortest_digits`]. A double holds the halfway points exactly.
fn shortest_real(number: f32) -> String {
    let halfway = |next: f32| f64::from(next).midpoint(number.into());
    let is_inside = |text: &String| {
        text.parse() == Ok(number)
            && [number.next_up(), number.next_down()]
                .iter()
                .all(|next| text.parse() != Ok(halfway(*next)))
    };
    let shortest = nearest_digits(number, 7);
    let longer = (0..9).map(|digits| format!("{number:.digits$e}"));
    let found = [shortest.clone()].into_iter().chain(longer).find(is_inside);
    found.filter(|_| number.is_normal()).unwrap_or(shortest)
}

/// Returns the scientific notation. Unlike Rust's, it is never halfway to the next double.
fn shortest_digits(number: f64) -> String {
    let shortest = nearest_digits(number, 16);
    // Halfway between two smaller doubles lies a number with more than 17 digits.
    if !number.is_finite() || number.abs() < 9e15 {
        return shortest;
    }
    let exact = |number: f64| Decimal::parse(&format!("{number:.0}"));
    let is_inside = |text: &String| {
        let doubled = Decimal::parse(text).map(|digits| digits.plus(&digits));
        let is_halfway =
            |next: f64| exact(next).zip(exact(number)).map(|(a, b)| a.plus(&b)) == doubled;
        text.parse() == Ok(number)
            && !is_halfway(number.next_up())
            && !is_halfway(number.next_down())
    };
    let longer = (0..17).map(|digits| format!("{number:.digits$e}"));
    [shortest].into_iter().chain(longer).find(is_inside).expect("17 digits identify a double")
}

/// Returns the fewest digits that identify a number. Of two equally near ones, PostgreSQL has the
/// even one. Such a tie needs at least `tie_digits`.
fn nearest_digits<N: LowerExp + FromStr + PartialEq>(number: N, tie_digits: usize) -> String {
    let shortest = format!("{number:e}");
    let digits =
        shortest.bytes().take_while(|byte| *byte != b'e').filter(u8::is_ascii_digit).count();
    let rounded = (digits >= tie_digits).then(|| format!("{number:.*e}", digits - 1));
    rounded.filter(|text| text.parse().ok().as_ref() == Some(&number)).unwrap_or(shortest)
}

fn hexadecimal(bytes: &[u8]) -> String {
    let mut text = "\\x".to_owned();
    for byte in bytes {
        write!(text, "{byte:02x}").expect("writing to a string succeeds");
    }
    text
}
