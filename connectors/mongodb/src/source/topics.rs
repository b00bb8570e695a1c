//! Maps a database and collection to a topic name. Performs no I/O.

use fancy_regex::Regex;
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::Settings;
use ottla_connectors_common::keys::non_empty_text;
use ottla_connectors_common::regex::anchored_pattern;

use crate::bson::Document;
use crate::keys::{invalid_value, object};

const MAP: &str = "topic.namespace.map";

/// Topic naming rules.
pub struct TopicMapper {
    prefix: String,
    suffix: String,
    separator: String,
    /// Topic names, keyed by `DATABASE.COLLECTION`, `DATABASE` or `*`.
    map: Document,
    /// Regular expressions that match an entire namespace, each with its topic template.
    templates: Vec<(Regex, String)>,
}

impl TopicMapper {
    /// Reads the settings.
    ///
    /// # Errors
    /// The map is invalid.
    pub fn new(settings: &Settings) -> Result<TopicMapper, ConnectError> {
        let map = object(settings, MAP)?;
        let mut templates = Vec::new();
        for (pattern, topic) in &map.0 {
            let topic = topic
                .as_str()
                .ok_or_else(|| invalid_value(settings, MAP, "Topics must be strings"))?;
            let Some(expression) = pattern.strip_prefix('/') else { continue };
            if render(topic, "", "", "").contains(['{', '}']) {
                let reason =
                    "Variables are {db}, {sep}, {coll}, {sep_coll}, {coll_sep} and {sep_coll_sep}";
                return Err(invalid_value(settings, MAP, reason));
            }
            let regex = Regex::new(&anchored_pattern(expression))
                .map_err(|error| invalid_value(settings, MAP, &error.to_string()))?;
            templates.extend((!topic.is_empty()).then(|| (regex, topic.to_owned())));
        }
        let part = |key: &str| non_empty_text(settings, key).unwrap_or_default().to_owned();
        let prefix = part("topic.prefix");
        let suffix = part("topic.suffix");
        Ok(TopicMapper { prefix, suffix, separator: part("topic.separator"), map, templates })
    }

    /// Returns the topic name. `collection` is empty for a database-level event.
    pub fn topic_for(&self, database: &str, collection: &str) -> String {
        let separator = self.separator.as_str();
        let namespace = joined(&[database, collection], ".");
        let mapped = |name: &str| self.map.text(name).filter(|topic| !topic.is_empty());
        let by_template = || {
            let mut templates = self.templates.iter();
            let found =
                templates.find(|(regex, _)| regex.is_match(namespace.as_str()).unwrap_or(false));
            found.map(|(_, template)| render(template, database, separator, collection))
        };
        let name = (mapped(&namespace).map(str::to_owned))
            .or_else(|| mapped(database).map(|topic| joined(&[topic, collection], separator)))
            .or_else(by_template)
            .or_else(|| mapped("*").map(str::to_owned))
            .unwrap_or_else(|| joined(&[database, collection], separator));
        joined(&[&self.prefix, &name, &self.suffix], separator)
    }
}

/// Joins the non-empty parts with the separator.
fn joined(parts: &[&str], separator: &str) -> String {
    parts.iter().copied().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(separator)
}

fn render(template: &str, database: &str, separator: &str, collection: &str) -> String {
    let beside = if collection.is_empty() { "" } else { separator };
    template
        .replace("{sep_coll_sep}", &format!("{beside}{collection}{beside}"))
        .replace("{sep_coll}", &format!("{beside}{collection}"))
        .replace("{coll_sep}", &format!("{collection}{beside}"))
        .replace("{coll}", collection)
        .replace("{sep}", separator)
        .replace("{db}", database)
}
