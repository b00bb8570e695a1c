//! Removes from the responses to statements what their caller may not see.
//!
//! A restricted entry keeps only the listed fields, so a new field is hidden until it is listed.

use std::collections::BTreeSet;

use ottla_sql::json::Json;

use super::{Rights, Scope};
use crate::error::ApiError;
use crate::server::{Metastore, Server};

/// Replaces a name or a string that the caller may not see.
const HIDDEN: &str = "[hidden]";

/// The fields of a query or a materialized view that show nothing about its sources.
const QUERY_FIELDS: [&str; 15] = [
    "applicationId",
    "droppedRows",
    "fields",
    "id",
    "ksqlHostQueryStatus",
    "name",
    "queryId",
    "queryType",
    "sinkKafkaTopics",
    "sinks",
    "state",
    "status",
    "statusCount",
    "topic",
    "type",
];

/// The fields of a stream or table that show nothing about the queries that use it. The lists of
/// those queries and the statement are filtered separately.
const SOURCE_FIELDS: [&str; 13] = [
    "fields",
    "indexes",
    "keyFormat",
    "name",
    "readQueries",
    "sourceConstraints",
    "statement",
    "timestamp",
    "topic",
    "type",
    "valueFormat",
    "windowType",
    "writeQueries",
];

/// The server's settings that everyone sees, in addition to those that a session may override.
const PUBLIC_SETTINGS: [&str; 2] = ["ksql.service.id", "ksql.logging.processing.topic.name"];

struct Filter<'a> {
    scope: Scope<'a>,
    metastore: &'a Metastore,
    /// The request's statements in uppercase. Their names are no secret to their author.
    written: String,
}

/// Filters the response to the statements in `written`.
pub(crate) async fn filter_response(
    server: &Server,
    rights: Rights,
    written: &str,
    response: &mut Result<Vec<Json>, ApiError>,
) {
    // A statement can wait for a long time.
    let rights = rights.refreshed().ok().flatten().unwrap_or(rights);
    let metastore = server.metastore();
    let lists_views = |entity: &Json| string(entity, "@type") == "views";
    let topics = if response.as_ref().is_ok_and(|entities| entities.iter().any(lists_views)) {
        Scope::topics_for_listing(server, &metastore.engine).await
    } else {
        None
    };
    let scope = Scope::new(&rights, &metastore.engine).with_topics(topics.as_ref());
    let filter = Filter { scope, metastore: &metastore, written: written.to_uppercase() };
    let entities = match response {
        Ok(entities) => entities,
        Err(error) => {
            filter.hide_names(&mut error.message);
            error.hint.iter_mut().for_each(|hint| filter.hide_names(hint));
            let Some((_, entities)) = &mut error.statement else { return };
            entities
        }
    };
    entities.iter_mut().for_each(|entity| filter.entity(entity));
}

impl Filter<'_> {
    fn entity(&self, entity: &mut Json) {
        let rights = self.scope.rights;
        let Json::Object(members) = entity else { return };
        for (name, value) in members {
            match &name[..] {
                "streams" | "tables" => {
                    retain(value, |entry| rights.may_see(string(entry, "topic")));
                }
                "topics" => retain(value, |entry| {
                    rights.may_see(entry.as_str().unwrap_or_else(|| string(entry, "name")))
                }),
                "sourceDescriptions" => retain(value, |entry| {
                    self.source(entry);
                    rights.may_see(string(entry, "topic"))
                }),
                "sourceDescription" => self.source(value),
                "queries" | "queryDescriptions" => retain(value, |entry| self.query(entry)),
                "views" => retain(value, |entry| self.view(entry)),
                "properties" if !rights.is_administrator() => retain(value, |entry| {
                    entry.get("editable") == Some(&Json::Boolean(true))
                        || PUBLIC_SETTINGS.contains(&string(entry, "name"))
                }),
                "warnings" => retain(value, |warning| {
                    self.hide_names_in(warning, "message");
                    true
                }),
                _ => {}
            }
        }
    }

    /// Filters a query's entry. Returns false if the caller may not see the query.
    fn query(&self, entry: &mut Json) -> bool {
        // The list has only the push queries that the caller may manage.
        if string(entry, "queryType") == "PUSH" {
            return true;
        }
        let id = string(entry, "id").to_owned();
        if !self.scope.may_inspect(&id) {
            hide_fields(entry, |field| !QUERY_FIELDS.contains(&field));
        }
        self.hide_names_in(entry, "cause");
        self.scope.may_see_query(&id)
    }

    /// Filters a view's entry. Returns false if the caller may not see the view.
    fn view(&self, entry: &mut Json) -> bool {
        let name = string(entry, "name").to_owned();
        if !self.scope.may_see_statement(self.metastore, &name) {
            hide_fields(entry, |field| !QUERY_FIELDS.contains(&field));
        }
        self.hide_names_in(entry, "cause");
        self.scope.may_see(&name)
    }

    fn source(&self, entry: &mut Json) {
        let name = string(entry, "name").to_owned();
        if !self.scope.may_see_statement(self.metastore, &name) {
            hide_fields(entry, |field| ["statement", "sourceConstraints"].contains(&field));
        }
        let mut running = self.scope.engine.running.iter();
        if running.any(|(id, query)| {
            (query.writes == name || query.reads.contains(&name)) && !self.scope.may_inspect(id)
        }) {
            hide_fields(entry, |field| !SOURCE_FIELDS.contains(&field));
        }
        for field in ["readQueries", "writeQueries"] {
            if let Some(queries) = member(entry, field) {
                retain(queries, |query| self.query(query));
            }
        }
    }

    fn hide_names_in(&self, entry: &mut Json, field: &str) {
        if let Some(Json::String(message)) = member(entry, field) {
            self.hide_names(message);
        }
    }

    /// Replaces the hidden names in a message, such as the views that prevent a `DROP`.
    fn hide_names(&self, message: &mut String) {
        let Scope { engine, rights, .. } = self.scope;
        let catalog = &engine.catalog;
        let is_secret = |name: &&String| {
            words(message, name).next().is_some()
                && words(&self.written, &name.to_uppercase()).next().is_none()
        };
        let names = catalog.sources.keys().chain(catalog.plain_views.keys()).filter(is_secret);
        let ids = engine.running.keys().filter(is_secret);
        let topics = catalog.sources.values().map(|source| &source.format.topic).filter(is_secret);
        let hidden: BTreeSet<_> = names
            .filter(|name| !self.scope.may_see(name))
            .chain(ids.filter(|id| !self.scope.may_see_query(id)))
            .chain(topics.filter(|topic| !rights.may_see(topic)))
            .collect();
        for name in hidden {
            let starts: Vec<_> = words(message, name).collect();
            for start in starts.into_iter().rev() {
                message.replace_range(start..start + name.len(), HIDDEN);
            }
        }
        *message = message.replace(&format!("\nDid you mean {HIDDEN}?"), "");
    }
}

/// Returns the positions at which `word` occurs in `text` and is not part of a longer name.
fn words<'t>(text: &'t str, word: &'t str) -> impl Iterator<Item = usize> + 't {
    let is_in_name = |letter: char| letter.is_alphanumeric() || letter == '_';
    text.match_indices(word).map(|(start, _)| start).filter(move |start| {
        !text[..*start].ends_with(is_in_name) && !text[start + word.len()..].starts_with(is_in_name)
    })
}

fn string<'j>(entry: &'j Json, field: &str) -> &'j str {
    entry.get(field).and_then(Json::as_str).unwrap_or_default()
}

fn member<'j>(entry: &'j mut Json, field: &str) -> Option<&'j mut Json> {
    let Json::Object(members) = entry else { return None };
    members.iter_mut().find(|(name, _)| name == field).map(|(_, value)| value)
}

fn retain(list: &mut Json, keep: impl FnMut(&mut Json) -> bool) {
    if let Json::Array(entries) = list {
        entries.retain_mut(keep);
    }
}

/// Empties the selected fields, but keeps their types. Numbers show no names and no data.
fn hide_fields(entry: &mut Json, is_hidden: impl Fn(&str) -> bool) {
    let Json::Object(members) = entry else { return };
    for (_, value) in members.iter_mut().filter(|(name, _)| is_hidden(name)) {
        match value {
            Json::String(text) if !text.is_empty() => HIDDEN.clone_into(text),
            Json::Array(entries) => entries.clear(),
            Json::Object(members) => members.clear(),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn part_of_a_longer_name_is_not_a_word() {
        assert_eq!(words("[A, AB, B_A, A].", "A").collect::<Vec<_>>(), [1, 13]);
    }
}
