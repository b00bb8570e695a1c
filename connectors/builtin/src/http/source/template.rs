//! The subset of FreeMarker that inserts offset fields into a request. Any other syntax is
//! rejected. Performs no I/O.
//!
//! A variable is `${offset.NAME}` or `${NAME}`, optionally with a default (`!'text'`) or built-ins
//! such as `?datetime.iso?long`.

use ottla_connectors_common::instants::parse_instant;
use ottla_java::date_pattern::{Pattern, ZonedTime};

use super::offset::Offset;
use crate::http::text::percent_encode;

const SUPPORTED_SYNTAX: &str = "the supported FreeMarker syntax is ${offset.NAME}, optionally with a default as !'TEXT' or \
     with ?url, ?number, ?c, ?datetime.iso?long or ?datetime.iso?string['PATTERN']";

/// A parsed template.
#[derive(Debug)]
pub struct Template(Vec<Segment>);

#[derive(Debug)]
enum Segment {
    Text(String),
    Variable { name: String, form: Form },
}

#[derive(Debug)]
enum Form {
    Plain,
    OrElse(String),
    Encoded,
    Milliseconds,
    Time(Pattern),
}

impl Template {
    /// Creates a literal template with no variables.
    pub fn fixed(text: &str) -> Template {
        Template(vec![Segment::Text(text.to_owned())])
    }

    /// Parses a template.
    ///
    /// # Errors
    /// Fails on a directive or an unsupported expression.
    pub fn parse(mut rest: &str) -> Result<Template, String> {
        if rest.contains("<#") || rest.contains("<@") {
            return Err(format!("Directives are not supported; {SUPPORTED_SYNTAX}"));
        }
        let mut segments = Vec::new();
        while let Some((before, remainder)) = rest.split_once("${") {
            let (expression, remainder) = remainder.split_once('}').ok_or("A ${ has no }")?;
            let variable = variable(expression.trim());
            segments.push(Segment::Text(before.to_owned()));
            segments.push(variable.ok_or_else(|| {
                format!("${{{expression}}} is not supported; {SUPPORTED_SYNTAX}")
            })?);
            rest = remainder;
        }
        segments.push(Segment::Text(rest.to_owned()));
        Ok(Template(segments))
    }

    /// Renders the template for an offset.
    ///
    /// # Errors
    /// Fails if the offset lacks a field, or a field used as a timestamp is invalid.
    pub fn render(&self, offset: &Offset) -> Result<String, String> {
        let text = |segment: &Segment| match segment {
            Segment::Text(text) => Ok(text.clone()),
            Segment::Variable { name, form } => form.text(name, offset.0.get(name)),
        };
        self.0.iter().map(text).collect()
    }
}

impl Form {
    fn text(&self, name: &str, value: Option<&String>) -> Result<String, String> {
        let value = match (value, self) {
            (Some(value), _) | (None, Form::OrElse(value)) => value,
            (None, _) => {
                return Err(format!(
                    "The offset has no {name}; hint: add it to http.offset.initial and \
                     http.response.record.offset.pointer"
                ));
            }
        };
        let ms = || {
            parse_instant(value)
                .ok_or_else(|| format!("The offset's {name} is not a valid timestamp"))
        };
        Ok(match self {
            Form::Plain | Form::OrElse(_) => value.clone(),
            Form::Encoded => percent_encode(value),
            Form::Milliseconds => ms()?.to_string(),
            Form::Time(pattern) => pattern.format(&ZonedTime::utc(ms()?)),
        })
    }
}

fn variable(expression: &str) -> Option<Segment> {
    let expression = expression.strip_prefix("offset.").unwrap_or(expression);
    let steps = expression.trim_start_matches(|next: char| next.is_alphanumeric() || next == '_');
    let name = &expression[..expression.len() - steps.len()];
    let form = match steps.strip_suffix("?c").unwrap_or(steps) {
        "" | "?number" => Form::Plain,
        "?url" => Form::Encoded,
        "?datetime.iso?long" => Form::Milliseconds,
        "!" => Form::OrElse(String::new()),
        _ => match steps.strip_prefix('!') {
            Some(number) if number.parse::<i64>().is_ok() => Form::OrElse(number.to_owned()),
            Some(text) => Form::OrElse(unquoted(text)?.to_owned()),
            None => {
                let pattern = steps.strip_prefix("?datetime.iso?string")?;
                let pattern = pattern.strip_prefix(['[', '('])?.strip_suffix([']', ')'])?;
                // FreeMarker's named formats are rejected here because they contain invalid pattern
                // letters.
                Form::Time(Pattern::simple(unquoted(pattern)?).ok()?)
            }
        },
    };
    (!name.is_empty()).then(|| Segment::Variable { name: name.to_owned(), form })
}

/// Returns the contents of a single string literal that has no escapes.
fn unquoted(text: &str) -> Option<&str> {
    let quote = text.chars().next().filter(|quote| ['\'', '"'].contains(quote))?;
    let content = text.strip_prefix(quote)?.strip_suffix(quote)?;
    (!content.contains([quote, '\\'])).then_some(content)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expressions_are_rendered_or_rejected() {
        let members = [("key", "a+b"), ("timestamp", "2020-05-08T07:55:44Z")];
        let offset = Offset(members.map(|(name, text)| (name.to_owned(), text.to_owned())).into());
        let render =
            |text: &str| Template::parse(text).and_then(|template| template.render(&offset));
        for (template, expected) in [
            ("{\"a\":[${offset.timestamp?datetime.iso?long}]}", "{\"a\":[1588924544000]}"),
            ("${timestamp?datetime.iso?string['yyyy/MM/dd HH:mm']}", "2020/05/08 07:55"),
            ("${timestamp?datetime.iso?string(\"yyyy-MM-dd'T'HH\")}", "2020-05-08T07"),
            ("${offset.key} ${key?url} ${offset.page!1} ${page!'x'}", "a+b a%2Bb 1 x"),
        ] {
            assert_eq!(render(template).as_deref(), Ok(expected));
        }
        for invalid in
            ["${offset.page}", "${key?number + 1}", "<#if a>", "${key", "${key?datetime.iso?long}"]
        {
            assert!(render(invalid).is_err(), "{invalid}");
        }
    }
}
