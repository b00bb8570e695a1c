//! RegexRouter and TimestampRouter, which change a record's topic, and Filter, which drops records.

use fancy_regex::{Captures, Regex};
use ottla_java::regex::anchored_pattern;

use super::Transform;
use super::side::Side;
use crate::config::{ConfigDef, ConfigKey, ConfigType, Importance, Properties, checks};
use crate::data::calendar;
use crate::error::ConnectError;
use crate::record::ConnectRecord;

type CreateResult = Result<Box<dyn Transform>, ConnectError>;

struct Filter;

pub fn create_filter(_side: Side, _properties: &Properties) -> CreateResult {
    Ok(Box::new(Filter))
}

impl Transform for Filter {
    fn apply(&self, _record: ConnectRecord) -> Result<Option<ConnectRecord>, ConnectError> {
        Ok(None)
    }
}

pub fn regex_config() -> ConfigDef {
    ConfigDef::new([
        ConfigKey::new(
            "regex",
            ConfigType::String,
            "Regular expression that must match the entire topic name.",
        )
        .importance(Importance::High)
        .check(checks::regex),
        ConfigKey::new(
            "replacement",
            ConfigType::String,
            "New topic name; $1 is the first capture group.",
        )
        .importance(Importance::High),
    ])
}

struct RegexRouter {
    regex: Regex,
    replacement: String,
}

pub fn create_regex(_side: Side, properties: &Properties) -> CreateResult {
    let settings = regex_config().parse(properties)?;
    let regex = whole_match(&settings.string("regex"))?;
    Ok(Box::new(RegexRouter { regex, replacement: settings.string("replacement") }))
}

/// Compiles a regular expression that must match the entire input.
pub fn whole_match(expression: &str) -> Result<Regex, ConnectError> {
    let whole = Regex::new(&anchored_pattern(expression));
    whole.map_err(|error| ConnectError::config(format!("Invalid regex: {error}")))
}

/// Expands `$1`, `${name}` and escapes in a replacement string. As in Java, a group reference takes
/// as many digits as still form a valid group number.
pub fn expand(replacement: &str, captures: &Captures<'_, str>) -> Result<String, ConnectError> {
    let illegal =
        |message: &str| ConnectError::with_class("java.lang.IllegalArgumentException", message);
    let mut out = String::new();
    let mut rest = replacement.chars().peekable();
    while let Some(character) = rest.next() {
        match character {
            '\\' => {
                out.push(rest.next().ok_or_else(|| illegal("character to be escaped is missing"))?)
            }
            '$' if rest.next_if_eq(&'{').is_some() => {
                let name: String =
                    rest.by_ref().take_while(|character| *character != '}').collect();
                let group = captures.name(&name);
                out.push_str(group.map_or("", |group| group.as_str()));
            }
            '$' => {
                let digit = |character: &char| character.to_digit(10).map(|digit| digit as usize);
                let mut group = rest
                    .next()
                    .as_ref()
                    .and_then(digit)
                    .ok_or_else(|| illegal("Illegal group reference"))?;
                while let Some(longer) = rest.peek().and_then(digit).map(|digit| group * 10 + digit)
                {
                    if longer >= captures.len() {
                        break;
                    }
                    group = longer;
                    rest.next();
                }
                if group >= captures.len() {
                    let message = format!("No group {group}");
                    return Err(ConnectError::with_class(
                        "java.lang.IndexOutOfBoundsException",
                        message,
                    ));
                }
                out.push_str(captures.get(group).map_or("", |group| group.as_str()));
            }
            other => out.push(other),
        }
    }
    Ok(out)
}

impl Transform for RegexRouter {
    fn apply(&self, mut record: ConnectRecord) -> Result<Option<ConnectRecord>, ConnectError> {
        let found = self
            .regex
            .captures(record.topic.as_str())
            .map_err(|error| ConnectError::data(error.to_string()))?;
        let renamed = found.map(|captures| expand(&self.replacement, &captures)).transpose()?;
        if let Some(topic) = renamed {
            record.topic = topic;
        }
        Ok(Some(record))
    }
}

pub fn timestamp_config() -> ConfigDef {
    ConfigDef::new([
        ConfigKey::new(
            "topic.format",
            ConfigType::String,
            "New topic name, which may contain ${topic} and ${timestamp}.",
        )
        .or("${topic}-${timestamp}")
        .importance(Importance::High),
        ConfigKey::new(
            "timestamp.format",
            ConfigType::String,
            "Java SimpleDateFormat pattern for the timestamp, in UTC.",
        )
        .or("yyyyMMdd")
        .importance(Importance::High),
    ])
}

struct TimestampRouter {
    topic_format: String,
    timestamp_format: String,
}

pub fn create_timestamp(_side: Side, properties: &Properties) -> CreateResult {
    let settings = timestamp_config().parse(properties)?;
    let timestamp_format = settings.string("timestamp.format");
    calendar::format(0, &timestamp_format).map_err(ConnectError::config)?;
    Ok(Box::new(TimestampRouter {
        topic_format: settings.string("topic.format"),
        timestamp_format,
    }))
}

impl Transform for TimestampRouter {
    fn apply(&self, mut record: ConnectRecord) -> Result<Option<ConnectRecord>, ConnectError> {
        let missing =
            || ConnectError::data(format!("Timestamp missing on record: {}", record.topic));
        let timestamp = record.timestamp.ok_or_else(missing)?;
        let timestamp =
            calendar::format(timestamp, &self.timestamp_format).map_err(ConnectError::data)?;
        let topic = self.topic_format.replace("${topic}", &record.topic);
        record.topic = topic.replace("${timestamp}", &timestamp);
        Ok(Some(record))
    }
}
