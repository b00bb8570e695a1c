//! Hides the failures that may quote a masked record in the responses to a script. Performs no I/O.
//!
//! A script cannot read a masked topic, but it can list the topic's queries and read their outputs.
//! The server then says why such a query has failed.

use std::collections::BTreeSet;

use ottla_cluster_view::records::{HIDDEN_REASON, Masks};
use ottla_cluster_view::services::ServiceError;
use ottla_cluster_view::services::sql::Catalog;
use ottla_java::json::Json;

/// The fields with the failures of a query, a view, a stream or a table.
const CAUSE_FIELDS: [&str; 3] = ["cause", "errorMessage", "errorStats"];
/// The fields with the failures and warnings in a connector's status.
const CONNECTOR_FIELDS: [&str; 2] = ["trace", "message"];

/// The words around a view's name, after which the rest of the line is a cause.
const VIEW_PHRASES: [(&str, &str); 4] = [
    ("The view ", " has failed: "),
    ("The view ", " is paused: "),
    ("The view ", " skips rows: "),
    ("The view ", " is INCOMPLETE: "),
];
/// The words around a table's name, after which the rest of the message is a cause.
const TABLE_PHRASE: (&str, &str) = ("The table ", " cannot be read now: ");

/// A filter for a SQL server's responses. The default hides nothing.
#[derive(Clone, Debug, Default)]
pub struct MaskedCauses(Option<Unmasked>);

/// The objects whose failures are shown. Those of an unknown object are hidden, because it may have
/// been created after the catalog was read.
#[derive(Clone, Debug)]
struct Unmasked {
    queries: BTreeSet<String>,
    names: BTreeSet<String>,
}

impl MaskedCauses {
    #[must_use]
    pub fn new(masks: &Masks, catalog: &Catalog) -> Self {
        let sources = catalog.sources.iter().map(|source| source.name.clone());
        let views = catalog.views.iter().map(|view| view.name.clone());
        let mut names: BTreeSet<_> = sources.chain(views).collect();
        let mut queries = BTreeSet::new();
        for query in &catalog.queries {
            if masks.covers_any(&query.topics()) {
                for sink in &query.sinks {
                    names.remove(&sink.name);
                }
            } else {
                queries.insert(query.id.clone());
            }
        }
        Self(Some(Unmasked { queries, names }))
    }

    /// Hides the causes in the server's message for a rejected statement.
    #[must_use]
    pub fn hide_in_error(&self, mut error: ServiceError) -> ServiceError {
        if let ServiceError::Rejected { message, .. } = &mut error {
            *message = self.hide_in_message(message);
        }
        error
    }

    /// Hides the causes in a query's error or warning.
    #[must_use]
    pub fn hide_in_message(&self, message: &str) -> String {
        let Some(unmasked) = &self.0 else { return message.to_owned() };
        let hide = |text: &str, phrase| {
            unmasked.before_cause(text, phrase).map(|start| format!("{start}{HIDDEN_REASON}"))
        };
        let message = hide(message, TABLE_PHRASE).unwrap_or_else(|| message.to_owned());
        let lines = message.split('\n').map(|line| {
            VIEW_PHRASES
                .into_iter()
                .fold(line.to_owned(), |line, phrase| hide(&line, phrase).unwrap_or(line))
        });
        lines.collect::<Vec<_>>().join("\n")
    }

    /// Hides the causes in a `/ksql` response.
    pub(crate) fn hide_in_response(&self, response: &mut Json) {
        if let Some(unmasked) = &self.0 {
            unmasked.hide_fields(response, &[]);
        }
    }
}

impl Unmasked {
    /// Returns the text that precedes a hidden cause.
    fn before_cause<'t>(&self, text: &'t str, (subject, verb): (&str, &str)) -> Option<&'t str> {
        text.match_indices(verb).find_map(|(start, _)| {
            let (_, name) = text[..start].rsplit_once(subject)?;
            (!self.names.contains(name)).then(|| &text[..start + verb.len()])
        })
    }

    /// Hides the `inherited` fields, unless `json` describes an object of its own.
    fn hide_fields(&self, json: &mut Json, inherited: &[&str]) {
        let string = |field| json.get(field).and_then(Json::as_str);
        let hidden: &[&str] = match (string("id"), string("name")) {
            // A sink's status does not list its topics.
            _ if json.get("tasks").is_some() && string("type") != Some("source") => {
                &CONNECTOR_FIELDS
            }
            (Some(id), _) if !self.queries.contains(id) => &CAUSE_FIELDS,
            (None, Some(name)) if !self.names.contains(name) => &CAUSE_FIELDS,
            (None, None) => inherited,
            _ => &[],
        };
        match json {
            Json::Array(items) => items.iter_mut().for_each(|item| self.hide_fields(item, hidden)),
            Json::Object(members) => {
                for (field, value) in members {
                    match value {
                        Json::String(text) if !text.is_empty() && hidden.contains(&&field[..]) => {
                            HIDDEN_REASON.clone_into(text);
                        }
                        _ => self.hide_fields(value, hidden),
                    }
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn causes() -> MaskedCauses {
        let names = ["OPEN".to_owned()].into();
        MaskedCauses(Some(Unmasked { queries: BTreeSet::new(), names }))
    }

    #[test]
    fn only_the_cause_is_removed_from_a_message() {
        let hide = |message| causes().hide_in_message(message).replace(HIDDEN_REASON, "?");
        assert_eq!(
            hide("The table T cannot be read now: a\nb"),
            "The table T cannot be read now: ?"
        );
        assert_eq!(hide("The view V is paused: a\nb"), "The view V is paused: ?\nb");
        assert_eq!(hide("The view V is INCOMPLETE: a"), "The view V is INCOMPLETE: ?");
        for message in ["The view OPEN has failed: a", "The request has failed: a"] {
            assert_eq!(hide(message), message);
        }
    }

    #[test]
    fn failures_of_a_sink_are_hidden_but_not_those_of_a_source() {
        for (kind, count) in [("sink", 0), ("source", 2)] {
            let task = r#"{"id": 0, "trace": "xyzzy", "warnings": [{"message": "xyzzy"}]}"#;
            let status = format!(r#"{{"name": "OPEN", "type": "{kind}", "tasks": [{task}]}}"#);
            let mut response = Json::parse_exact(format!(r#"[{{"status": {status}}}]"#)).unwrap();
            causes().hide_in_response(&mut response);
            assert_eq!(response.to_string().matches("xyzzy").count(), count, "{response}");
        }
    }
}
