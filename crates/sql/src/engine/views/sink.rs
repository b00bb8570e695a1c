//! The columns, formats, topic and other properties of a materialized view.

use std::sync::Arc;

use crate::catalog::{MaterializedView, Source, ViewKey};
use crate::engine::sink::SinkDefaults;
use crate::engine::{Engine, StatementOutcome};
use crate::error::{Error, Result, SqlState, refuse};
use crate::formats::{EXACT_NULLS, FormatKind};
use crate::parser::property;
use crate::parser::syntax::{CreateAs, CreateView, Properties, Query};
use crate::row_error::{ON_ERROR_PROPERTY, OnError};
use crate::rules::Rules;
use crate::standard::Plan;
use crate::types::Column;

/// The properties that a view does not accept, and why.
const REFUSED_PROPERTIES: [(&str, &str); 3] = [
    ("TIMESTAMP", "Its records have the time at which they are written."),
    ("TIMESTAMP_FORMAT", "Its records have the time at which they are written."),
    ("WRAP_SINGLE_VALUE", "Its value is always wrapped, so that NULL differs from a deletion."),
];

impl Engine {
    /// Returns the source that holds a materialized view's rows.
    pub(super) fn view_sink(
        &self,
        create: &CreateView,
        plan: &Plan,
        id: &str,
        inferred: Vec<Arc<Source>>,
    ) -> Result<Source> {
        for (name, reason) in REFUSED_PROPERTIES {
            if property(&create.properties, name).is_some() {
                refuse!("A materialized view does not support the property {name}. {reason}");
            }
        }
        let result = plan.result();
        let keys = result.key.iter().flatten().map(|index| &result.columns[*index]);
        let keys = keys.map(|(name, kind)| Column::key(name, kind.clone()));
        let values = result.columns[..plan.selected].iter();
        let values = values.map(|(name, kind)| Column::value(name, kind.clone()));
        let defaults = SinkDefaults {
            columns: keys.chain(values).collect(),
            key: FormatKind::Json.into(),
            value: FormatKind::Json.into(),
            window: None,
            first: plan.sources().next().expect("a view reads a source"),
        };
        let mut properties = create.properties.clone();
        let on_error = take_on_error(&mut properties)?;
        if properties.len() < create.properties.len() && !self.view_rules().fails_rows() {
            return Err(earlier_rules_error(&create.name));
        }
        let clause = CreateAs {
            kind: result.kind,
            name: create.name.clone(),
            or_replace: create.or_replace,
            if_not_exists: create.if_not_exists,
            properties,
            query: Query::default(),
        };
        let mut sink = self.sink(&clause, defaults, id)?;
        let replaced = self.catalog.sources.get(&create.name);
        sink.format.topic = self.view_topic(create, None);
        // A key that is wrapped can be NULL.
        sink.format.is_key_unwrapped = sink.format.key.kind.is_always_unwrapped();
        sink.format.is_value_unwrapped = false;
        let nulls = if self.view_rules() == Rules::Postgresql { EXACT_NULLS } else { "OPTIONAL" };
        self.select_null_representation(&clause, &mut sink.format, true, nulls)?;
        if matches!(sink.format.value.kind, FormatKind::Kafka | FormatKind::None) {
            refuse!(
                "The value of a materialized view cannot have the format {}, which has no NULL. Use \
                 JSON or AVRO.",
                sink.format.value.kind
            );
        }
        self.check_source(&sink.columns, &sink.format, None)?;
        self.check_view_topic(&sink, plan)?;
        sink.is_read_only = true;
        sink.has_exact_names = self.view_rules() == Rules::Postgresql
            && replaced.is_none_or(|replaced| replaced.has_exact_names);
        let owns_topic = match replaced.and_then(|replaced| replaced.view.as_ref()) {
            Some(view) => view.owns_topic,
            None => !self.topics.contains_key(&sink.format.topic),
        };
        let key = if plan.has_opaque_key() { ViewKey::Opaque } else { ViewKey::Columns };
        sink.view = Some(MaterializedView { key, owns_topic, on_error, inferred });
        Ok(sink)
    }

    /// Executes `ALTER MATERIALIZED VIEW … SET`, which does not affect the view's query.
    pub(in crate::engine) fn alter_view(
        &mut self,
        name: &str,
        properties: &Properties,
    ) -> Result<StatementOutcome> {
        let source = self.catalog.sources.get(name).filter(|source| source.view.is_some());
        let Some(mut source) = source.map(|source| Source::clone(source)) else {
            refuse!(UndefinedTable, "The materialized view {name} does not exist.");
        };
        let mut others = properties.clone();
        let on_error = take_on_error(&mut others)?;
        if let Some((other, _)) = others.first() {
            refuse!(
                FeatureNotSupported,
                "ALTER MATERIALIZED VIEW can set only {ON_ERROR_PROPERTY}, and not {other}."
            );
        }
        let running = source.query.as_ref().and_then(|id| self.running.get(id));
        if running.is_some_and(|query| query.has_earlier_rules) {
            return Err(earlier_rules_error(name));
        }
        source.view.as_mut().expect("the source is a view").on_error = on_error;
        self.catalog.sources.insert(name.to_owned(), Arc::new(source));
        Ok(StatementOutcome::Done)
    }

    /// Rejects a topic that the view reads, or that has another writer.
    fn check_view_topic(&self, sink: &Source, plan: &Plan) -> Result<()> {
        let topic = &sink.format.topic;
        let name = &sink.name;
        if plan.sources().any(|source| source.format.topic == *topic) {
            refuse!(
                "The materialized view {name} cannot write to the topic {topic}, which it reads. \
                 Give the view another name, or set KAFKA_TOPIC."
            );
        }
        let mut others = self.catalog.sources.values().filter(|other| other.name != *name);
        match others.find(|other| {
            other.format.topic == *topic && (other.query.is_some() || other.rules.is_some())
        }) {
            Some(other) => refuse!(
                "The topic {topic} already holds the {} {}. Set another KAFKA_TOPIC.",
                other.type_name(),
                other.name
            ),
            None => Ok(()),
        }
    }
}

fn earlier_rules_error(name: &str) -> Error {
    let message = format!(
        "{ON_ERROR_PROPERTY} does not apply to {name}, in which a failed operation is NULL, because \
         an earlier release created it."
    );
    Error::new(message)
        .with_state(SqlState::FeatureNotSupported)
        .with_hint("Rebuild it with CREATE OR REPLACE. In a queries file, give it another name.")
}

/// Removes the property that only a view has, and returns its value.
fn take_on_error(properties: &mut Properties) -> Result<OnError> {
    let value = property(properties, ON_ERROR_PROPERTY).map(ToString::to_string);
    properties.retain(|(name, _)| name != ON_ERROR_PROPERTY);
    value.map_or(Ok(OnError::Fail), |value| OnError::parse(&value))
}
