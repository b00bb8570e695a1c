//! `CREATE` and `ALTER` for streams and tables declared on a topic.

use std::sync::Arc;

use super::properties::WithClause;
use super::{Engine, PlanVersion, StatementOutcome, TopicSize};
use crate::catalog::{Source, TimestampColumn, TopicFormat, is_reserved};
use crate::error::{Result, refuse};
use crate::formats::codec::{Layout, codec};
use crate::formats::{AVRO_LEGACY_BYTES, Format, FormatKind, SCHEMA_ID, avro, registered, support};
use crate::parser::syntax::{ColumnRule, Constraint, CreateSource, SourceKind, Watermark};
use crate::schemas::OUTAGE;
use crate::time::Pattern;
use crate::types::{Column, ColumnRole, SqlType, column_list};

/// Default partition count and replication factor.
pub(super) const DEFAULT_SIZE: TopicSize = TopicSize { partitions: 1, replicas: 1 };

fn role(constraint: &Constraint) -> ColumnRole {
    match constraint {
        Constraint::None => ColumnRole::Value,
        Constraint::Key | Constraint::PrimaryKey => ColumnRole::Key,
        Constraint::Headers => ColumnRole::Header(None),
        Constraint::Header(key) => ColumnRole::Header(Some(key.clone())),
    }
}

impl Engine {
    /// Rejects a name that is already in use. Returns true if `IF NOT EXISTS` makes the statement a
    /// no-op.
    pub(super) fn check_existing(
        &self,
        kind: SourceKind,
        name: &str,
        or_replace: bool,
        if_not_exists: bool,
    ) -> Result<bool> {
        if if_not_exists && self.catalog.type_name(name).is_some() {
            return Ok(true);
        }
        self.check_not_view(name)?;
        let Some(existing) = self.catalog.sources.get(name) else {
            let mut queries = self.running.iter().filter(|_| !self.is_replay());
            if let Some((id, _)) = queries.find(|(_, query)| query.writes == name) {
                refuse!(
                    "Cannot add {} '{name}': the query {id} is waiting to create it. Drop it \
                     first.",
                    kind.name()
                );
            }
            return Ok(false);
        };
        if !or_replace {
            refuse!(
                DuplicateTable,
                "Cannot add {} '{name}': A {} with the same name already exists",
                kind.name(),
                existing.kind.name()
            );
        }
        if existing.rules.is_some() {
            refuse!(
                FeatureNotSupported,
                "Cannot replace the table {name}, which owns its topic. Use ALTER TABLE or DROP TABLE."
            );
        }
        if existing.is_read_only {
            refuse!(
                FeatureNotSupported,
                "Cannot add {0} '{name}': CREATE OR REPLACE is not supported on source {0}s.",
                kind.name()
            );
        }
        if existing.kind != kind {
            refuse!(
                DuplicateTable,
                "Cannot add {} '{name}': A {} with the same name already exists",
                kind.name(),
                existing.kind.name()
            );
        }
        Ok(false)
    }

    pub(super) fn create(&mut self, create: &CreateSource) -> Result<StatementOutcome> {
        let kind = create.kind;
        let name = &create.name;
        if create.or_replace && create.is_source {
            refuse!(
                FeatureNotSupported,
                "Cannot add {0} '{name}': CREATE OR REPLACE is not supported on source {0}s.",
                kind.name()
            );
        }
        if self.check_existing(kind, name, create.or_replace, create.if_not_exists)? {
            return Ok(StatementOutcome::Done);
        }
        if create.rules.is_some() {
            self.check_shown_name(name)?;
        }
        let mut source = self.declared_source(create)?;
        if let Some(existing) = self.catalog.sources.get(name).filter(|_| !self.is_replay())
            && let Err(error) = check_replacement(existing, &source)
        {
            // A source whose columns were inferred by the earlier rules keeps those columns.
            source = self
                .declared_source_for_version(create, PlanVersion::V1)
                .map_err(|_| error.clone())?;
            check_replacement(existing, &source).map_err(|_| error)?;
        }
        match self.register_schemas(&source) {
            // A replayed statement does not need the registry, because its schemas are already
            // registered.
            Err(error) if self.is_replay() && error.message.starts_with(OUTAGE) => {}
            registered => registered?,
        }
        self.evolve_value_schema(&source)?;
        self.catalog.sources.insert(name.clone(), Arc::new(source));
        Ok(StatementOutcome::Done)
    }

    /// Returns the stream or table that a statement declares.
    pub fn declared_source(&self, create: &CreateSource) -> Result<Source> {
        match &create.rules {
            Some(rules) => self.plain_table(create, rules),
            None => self.declared_source_for_version(create, self.context.version),
        }
    }

    fn declared_source_for_version(
        &self,
        create: &CreateSource,
        version: PlanVersion,
    ) -> Result<Source> {
        let with_clause = WithClause::new(&create.properties, true)?;
        let Some(topic) = with_clause.string("KAFKA_TOPIC") else {
            refuse!("Missing required property \"KAFKA_TOPIC\" which has no default value.");
        };
        let (key, value) = self.formats(&with_clause)?;
        let wrap = with_clause.boolean("WRAP_SINGLE_VALUE")?;
        let columns = self.columns(create, &topic, &key, &value, wrap == Some(false), version)?;
        let is_key = |column: &&Column| column.role == ColumnRole::Key;
        let keys = columns.iter().filter(is_key).count();
        if create.kind == SourceKind::Table && keys == 0 {
            refuse!(
                "Tables require a PRIMARY KEY. Please define the PRIMARY KEY.\nUse a partial schema to define the primary \
                 key and still load the value columns from the Schema Registry, for example:\n\tCREATE TABLE {} (ID INT \
                 PRIMARY KEY) WITH (...);",
                create.name
            );
        }
        let window = with_clause.window()?;
        if window.is_some() && keys == 0 {
            refuse!("Windowed sources require a key column.");
        }
        let values = columns.iter().filter(|column| column.role == ColumnRole::Value).count();
        let is_value_unwrapped = self.is_value_unwrapped(&value, values, wrap)?;
        let existing = self.topic_size(&topic);
        let size = existing.unwrap_or(DEFAULT_SIZE);
        let partitions =
            with_clause.integer("PARTITIONS")?.and_then(|number| i32::try_from(number).ok());
        let replicas =
            with_clause.integer("REPLICAS")?.and_then(|number| i16::try_from(number).ok());
        if existing.is_none() && partitions.is_none() {
            refuse!(
                UndefinedTable,
                "Topic '{topic}' does not exist. If you want to create a new topic for the {} please re-run the statement \
                 providing the required 'PARTITIONS' configuration in the WITH clause (and optionally 'REPLICAS'). For \
                 example: CREATE {} {} (...) WITH (KAFKA_TOPIC='{topic}', PARTITIONS=1);",
                create.kind.name(),
                super::uppercase_name(create.kind),
                create.name
            );
        }
        let mut format = TopicFormat {
            topic,
            is_key_unwrapped: is_key_unwrapped(&key),
            key,
            value,
            is_value_unwrapped,
            window,
        };
        self.select_bytes_encoding(&create.name, &mut format);
        let timestamp = time_column(create, with_clause.timestamp(), &columns)?;
        self.check_source(&columns, &format, timestamp.as_ref())?;
        Ok(Source {
            name: create.name.clone(),
            kind: create.kind,
            columns,
            format,
            timestamp,
            watermark_delay_ms: create.watermark.as_ref().map(|watermark| watermark.delay_ms),
            view: None,
            rules: None,
            has_exact_names: false,
            is_read_only: create.is_source,
            query: None,
            partitions: partitions.unwrap_or(size.partitions),
            replicas: replicas.unwrap_or(size.replicas),
        })
    }

    /// Selects the encoding of `bytes` for the stream or table `name`. The encodings
    /// cannot be told apart, so a replacement keeps its predecessor's, and a new source gets the
    /// old one if the setting or another source on its topic requires that.
    pub(super) fn select_bytes_encoding(&self, name: &str, format: &mut TopicFormat) {
        let sources = &self.catalog.sources;
        let sharing = || sources.values().find(|source| source.format.topic == format.topic);
        let is_requested =
            self.setting(AVRO_LEGACY_BYTES).is_some_and(|on| on.eq_ignore_ascii_case("true"));
        let is_legacy = |source: &Arc<Source>| {
            source.format.key.has_legacy_bytes() || source.format.value.has_legacy_bytes()
        };
        let uses_legacy_bytes = match sources.get(name) {
            Some(replaced) => is_legacy(replaced),
            None => is_requested || sharing().is_some_and(is_legacy),
        };
        if uses_legacy_bytes {
            format.key.use_legacy_bytes();
            format.value.use_legacy_bytes();
        }
    }

    /// Returns the size of a topic that exists or that was just created for another stream or
    /// table.
    pub(super) fn topic_size(&self, topic: &str) -> Option<TopicSize> {
        let created = || {
            let created =
                self.catalog.sources.values().find(|source| source.format.topic == topic)?;
            Some(TopicSize { partitions: created.partitions, replicas: created.replicas })
        };
        self.topics.get(topic).copied().or_else(created)
    }

    /// Returns the current number of partitions of a source's topic.
    pub(super) fn partition_count(&self, source: &Source) -> i32 {
        self.topic_size(&source.format.topic).map_or(source.partitions, |size| size.partitions)
    }

    fn formats(&self, with_clause: &WithClause<'_>) -> Result<(Format, Format)> {
        let default = |part: &str| {
            let name = self.setting(&format!("ksql.persistence.default.format.{part}"));
            name.map(FormatKind::from_name).transpose()
        };
        let key = match with_clause.format("KEY")? {
            Some(key) => key,
            None => default("key")?.unwrap_or(FormatKind::Kafka),
        };
        let Some(value) = with_clause
            .format("VALUE")?
            .map_or_else(|| default("value"), |value| Ok(Some(value)))?
        else {
            refuse!(
                "Statement is missing the 'VALUE_FORMAT' property from the WITH clause. Either provide one or set a \
                 default via the 'ksql.persistence.default.format.value' config."
            );
        };
        Ok((
            with_clause.with_properties("KEY", key, None)?,
            with_clause.with_properties("VALUE", value, None)?,
        ))
    }

    /// Returns the declared columns and the columns inferred from the schema registry.
    fn columns(
        &self,
        create: &CreateSource,
        topic: &str,
        key: &Format,
        value: &Format,
        is_value_unwrapped: bool,
        version: PlanVersion,
    ) -> Result<Vec<Column>> {
        let mut columns = Vec::new();
        for element in &create.elements {
            if is_reserved(&element.name) {
                refuse!(
                    "'{}' is a reserved column name. You cannot use it as a name for a column.",
                    element.name
                );
            }
            if columns.iter().any(|column: &Column| column.name == element.name) {
                refuse!(DuplicateColumn, "Duplicate column names: {}", element.name);
            }
            check_header(&element.constraint, &element.kind)?;
            let name = element.name.clone();
            let kind = element.kind.clone();
            columns.push(Column { name, kind, role: role(&element.constraint) });
        }
        for (part, format, expected_role) in
            [("KEY", key, ColumnRole::Key), ("VALUE", value, ColumnRole::Value)]
        {
            let has_columns = columns.iter().any(|column| column.role == expected_role);
            let id = format.property(SCHEMA_ID).or(create_property(create, part));
            if id.is_some() && has_columns {
                refuse!(
                    "Table elements and {part}_SCHEMA_ID cannot both exist for create statement."
                );
            }
            if has_columns || !format.kind.uses_registry() {
                continue;
            }
            let inferred = self.infer_columns(
                &format!("{topic}-{}", part.to_lowercase()),
                format,
                part,
                id.is_some(),
                is_value_unwrapped,
                version,
            )?;
            let inferred = inferred.into_iter().map(|(name, kind)| Column {
                name,
                kind,
                role: expected_role.clone(),
            });
            columns.extend(inferred);
        }
        if columns.is_empty() {
            refuse!("The statement does not define any columns. No columns supplied.");
        }
        columns.sort_by_key(|column| column.role != ColumnRole::Key);
        Ok(columns)
    }

    fn infer_columns(
        &self,
        subject: &str,
        format: &Format,
        part: &str,
        has_id: bool,
        is_value_unwrapped: bool,
        version: PlanVersion,
    ) -> Result<Vec<(String, SqlType)>> {
        let Some(schema) = registered::writer_schema(format, subject, &*self.schemas)? else {
            if part == "KEY" && !has_id {
                return Ok(Vec::new());
            }
            refuse!(
                UndefinedObject,
                "Schema for message {}s on topic '{}' does not exist in the Schema Registry.\nSubject: {subject}",
                part.to_lowercase(),
                subject.rsplit_once('-').map_or(subject, |(topic, _)| topic)
            );
        };
        let columns =
            registered::infer(format, &schema, part == "KEY", is_value_unwrapped, version)?;
        if has_id {
            return Ok(columns);
        }
        if version > PlanVersion::V1 {
            registered::check_distinct(&columns)?;
        }
        Ok(columns
            .into_iter()
            .map(|(name, kind)| (name.to_uppercase(), registered::uppercase_fields(kind)))
            .collect())
    }

    /// Returns true if a single value column is serialized unwrapped.
    pub(super) fn is_value_unwrapped(
        &self,
        format: &Format,
        values: usize,
        wrap: Option<bool>,
    ) -> Result<bool> {
        if let Some(wrap) = wrap {
            if values != 1 {
                refuse!("'WRAP_SINGLE_VALUE' is only valid for single-field value schemas");
            }
            let is_supported = match format.kind {
                FormatKind::Kafka | FormatKind::Delimited => !wrap,
                kind if wrap => !kind.is_always_unwrapped(),
                kind => kind.can_unwrap(),
            };
            if !is_supported {
                refuse!(
                    "Format '{}' does not support 'WRAP_SINGLE_VALUE' set to '{wrap}'.",
                    format.kind
                );
            }
            return Ok(!wrap && format.kind.can_unwrap());
        }
        let wraps = self.setting("ksql.persistence.wrap.single.values");
        Ok(values == 1
            && format.kind.can_unwrap()
            && wraps.is_some_and(|wraps| wraps.eq_ignore_ascii_case("false")))
    }

    /// Registers a source's key and value schemas if their formats use the schema registry.
    pub fn register_schemas(&self, source: &Source) -> Result<()> {
        let format = &source.format;
        let pair = |column: &Column| (column.name.clone(), column.kind.clone());
        let parts = [
            (
                "key",
                &format.key,
                format.is_key_unwrapped,
                source.key().map(pair).collect::<Vec<_>>(),
            ),
            ("value", &format.value, format.is_value_unwrapped, value_fields(source)),
        ];
        for (part, kind, is_unwrapped, columns) in parts {
            let subject = format!("{}-{part}", format.topic);
            // A result that has only key columns is written with an empty record as its value.
            let is_written = !columns.is_empty() || part == "value" && source.query.is_some();
            if kind.kind.uses_registry() && is_written {
                let layout = Layout { columns: &columns, is_unwrapped, subject: &subject };
                let record = record_name(&source.name, part == "key");
                registered::ensure_registered(
                    kind,
                    &layout,
                    &record,
                    &*self.schemas,
                    source.query.is_some(),
                )?;
            }
        }
        Ok(())
    }

    /// Makes the value schema follow the columns of a source that replaces another.
    fn evolve_value_schema(&self, source: &Source) -> Result<()> {
        let Some(replaced) = self.catalog.sources.get(&source.name).filter(|_| !self.is_replay())
        else {
            return Ok(());
        };
        let subject = format!("{}-value", source.format.topic);
        let is_unwrapped = source.format.is_value_unwrapped;
        registered::evolve(
            &source.format.value,
            &Layout { columns: &value_fields(replaced), is_unwrapped, subject: &subject },
            &Layout { columns: &value_fields(source), is_unwrapped, subject: &subject },
            &record_name(&source.name, false),
            &*self.schemas,
        )
    }

    /// Rejects a new query's sink if its value schema lacks one of its columns.
    pub(super) fn check_value_fields(&self, sink: &Source) -> Result<()> {
        if self.is_replay() || !sink.format.value.kind.uses_registry() {
            return Ok(());
        }
        let subject = format!("{}-value", sink.format.topic);
        let columns = value_fields(sink);
        let layout = Layout {
            columns: &columns,
            is_unwrapped: sink.format.is_value_unwrapped,
            subject: &subject,
        };
        let codec = codec(&sink.format.value, &layout, &self.schemas)?;
        registered::check_fields(&*codec, &subject, columns.iter().map(|(name, _)| name))
    }

    pub(super) fn alter(
        &mut self,
        kind: SourceKind,
        name: &str,
        added: &[(String, SqlType)],
        limits: &[Option<u32>],
    ) -> Result<StatementOutcome> {
        self.check_not_view(name)?;
        let Some(source) = self.catalog.sources.get(name) else {
            refuse!(UndefinedTable, "Source {name} does not exist.")
        };
        if source.is_read_only {
            refuse!(
                "Cannot alter {0} '{name}': ALTER operations are not supported on source {0}s.",
                source.kind.name()
            );
        }
        if source.kind != kind {
            refuse!(
                "Incompatible data source type is {}, but statement was ALTER {}",
                super::uppercase_name(source.kind),
                super::uppercase_name(kind)
            );
        }
        if source.query.is_some() {
            refuse!(
                FeatureNotSupported,
                "ALTER command is not supported for CREATE ... AS statements."
            );
        }
        let mut changed = Source::clone(source);
        for ((column, kind), &limit) in added.iter().zip(limits) {
            if changed.columns.iter().any(|existing| existing.name == *column) {
                refuse!(
                    DuplicateColumn,
                    "Cannot add column `{column}` to schema. A column with the same name already exists."
                );
            }
            changed.columns.push(Column::value(column, kind.clone()));
            changed
                .rules
                .iter_mut()
                .for_each(|rules| rules.push(ColumnRule { limit, ..ColumnRule::default() }));
        }
        if !self.is_replay() {
            let mut altered = self.clone();
            altered.catalog.sources.insert(name.to_owned(), Arc::new(changed.clone()));
            self.check_plain_views(&altered, &format!("alter {name}"), name)?;
        }
        self.evolve_value_schema(&changed)?;
        self.catalog.sources.insert(name.to_owned(), Arc::new(changed));
        Ok(StatementOutcome::Done)
    }

    /// Rejects columns that the formats do not support, and invalid timestamp columns.
    pub(super) fn check_source(
        &self,
        columns: &[Column],
        format: &TopicFormat,
        timestamp: Option<&TimestampColumn>,
    ) -> Result<()> {
        let with_role = |role: ColumnRole| {
            columns.iter().filter(|column| column.role == role).collect::<Vec<_>>()
        };
        support::check(&format.key, &with_role(ColumnRole::Key), false)?;
        support::check(&format.value, &with_role(ColumnRole::Value), format.is_value_unwrapped)?;
        let Some(timestamp) = timestamp else { return Ok(()) };
        let Some(column) = columns.iter().find(|column| column.name == timestamp.name) else {
            refuse!(
                UndefinedColumn,
                "The TIMESTAMP column set in the WITH clause does not exist in the schema: '{}'",
                timestamp.name
            );
        };
        let is_time = matches!(
            (&column.kind, &timestamp.format),
            (SqlType::Bigint | SqlType::Timestamp, None) | (SqlType::String, Some(_))
        );
        if !is_time {
            refuse!(
                "Timestamp column, `{}`, should be LONG(INT64), TIMESTAMP, or a String with a timestamp_format specified",
                column.name
            );
        }
        let pattern = timestamp.format.as_deref().filter(|_| !self.is_replay());
        if let Some(Err(reason)) = pattern.map(Pattern::new) {
            refuse!("Invalid datetime format for config:TIMESTAMP_FORMAT, reason:{reason}");
        }
        Ok(())
    }
}

/// Returns the time column that the `WATERMARK` clause or the `TIMESTAMP` property names.
fn time_column(
    create: &CreateSource,
    property: Option<TimestampColumn>,
    columns: &[Column],
) -> Result<Option<TimestampColumn>> {
    let Some(Watermark { column: name, .. }) = &create.watermark else { return Ok(property) };
    if create.kind == SourceKind::Table {
        refuse!("A table cannot have a WATERMARK, because its rows can always change.");
    }
    if name == "ROWTIME" {
        return Ok(property);
    }
    if let Some(other) = property.as_ref().filter(|other| other.name != *name) {
        refuse!(
            "WATERMARK names {name}, but the TIMESTAMP property names {}. Remove it.",
            other.name
        );
    }
    match columns.iter().find(|column| column.name == *name).map(|column| &column.kind) {
        Some(SqlType::Timestamp | SqlType::Bigint) => {
            Ok(property.or_else(|| Some(TimestampColumn { name: name.clone(), format: None })))
        }
        _ => refuse!(
            "WATERMARK FOR {name} needs a TIMESTAMP or BIGINT column with that name. To use the \
             record's timestamp or the TIMESTAMP property, write WATERMARK FOR ROWTIME."
        ),
    }
}

/// Returns the names and types of a source's value columns.
fn value_fields(source: &Source) -> Vec<(String, SqlType)> {
    source.value().map(|column| (column.name.clone(), column.kind.clone())).collect()
}

/// Returns the Avro record name for a source's keys or values.
fn record_name(source: &str, is_key: bool) -> String {
    if !is_key {
        return avro::VALUE_RECORD.to_owned();
    }
    let text = source.split('_').filter(|word| !word.is_empty()).map(|word| {
        let (first, rest) = word.split_at(word.chars().next().map_or(0, char::len_utf8));
        first.to_uppercase() + &rest.to_lowercase()
    });
    format!("io.confluent.ksql.avro_schemas.{}Key", text.collect::<String>())
}

fn create_property<'c>(create: &'c CreateSource, part: &str) -> Option<&'c str> {
    let name = format!("{part}_SCHEMA_ID");
    create.properties.iter().any(|(property, _)| *property == name).then_some("")
}

/// Returns true if the format serializes a single key column unwrapped.
pub(super) fn is_key_unwrapped(format: &Format) -> bool {
    !matches!(format.kind, FormatKind::Protobuf | FormatKind::ProtobufNosr)
}

fn check_header(constraint: &Constraint, kind: &SqlType) -> Result<()> {
    let pair = SqlType::Struct(vec![
        ("KEY".to_owned(), SqlType::String),
        ("VALUE".to_owned(), SqlType::Bytes),
    ]);
    match constraint {
        Constraint::Headers if *kind != SqlType::array(pair) => {
            refuse!(
                "Invalid type for HEADERS column: expected ARRAY<STRUCT<`KEY` STRING, `VALUE` BYTES>>, got {kind}"
            )
        }
        Constraint::Header(key) if *kind != SqlType::Bytes => {
            refuse!("Invalid type for HEADER('{key}') column: expected BYTES, got {kind}")
        }
        _ => Ok(()),
    }
}

/// Rejects a replacement that would break the source's readers: one that changes the key, the topic
/// or the timestamp column, or that removes, changes or reorders columns.
pub(super) fn check_replacement(existing: &Source, new: &Source) -> Result<()> {
    let format = |format: &Format| {
        if format.properties.is_empty() {
            format.kind.to_string()
        } else {
            format!("{} {:?}", format.kind, format.properties)
        }
    };
    let topic = |source: &Source| {
        let TopicFormat { topic, key, value, window, .. } = &source.format;
        let window = window.map_or_else(String::new, |window| format!(" in {window:?} windows"));
        let key = format(key);
        let value = format(value);
        format!(
            "KsqlTopic{{kafkaTopicName='{topic}', keyFormat={key}{window}, valueFormat={value}}}"
        )
    };
    let time = |source: &Source| {
        source.timestamp.as_ref().map_or("none".to_owned(), |TimestampColumn { name, format }| {
            format!("`{name}`{}", format.as_ref().map_or_else(String::new, |f| format!(" as {f}")))
        })
    };
    let mut issues = Vec::new();
    let mut add = |property: &str, (left, right): (String, String), more: &str| {
        issues.push(format!(
            "DataSource '`{}`' has {property} = {left} which is not upgradeable to {right}{more}",
            existing.name
        ));
    };
    if existing.format != new.format {
        add("topic", (topic(existing), topic(new)), "");
    }
    if existing.timestamp != new.timestamp {
        add("timestampColumn", (time(existing), time(new)), "");
    }
    if let Some(error) = changed_columns(existing, new) {
        let schemas = (column_list(&existing.columns), column_list(&new.columns));
        add("schema", schemas, &format!(". ({error})"));
    }
    match &issues[..] {
        [] => Ok(()),
        _ => refuse!("Cannot upgrade data source: {}", issues.join("\n\tAND ")),
    }
}

/// Describes an incompatible column change, if there is one. Key columns must be identical.
/// Other columns may be appended, or widened from `INTEGER` to `BIGINT`.
fn changed_columns(existing: &Source, new: &Source) -> Option<String> {
    let is_widened = |old: &Column, new: &Column| {
        (old.role == ColumnRole::Value && old.kind == SqlType::Integer)
            && *new == Column::value(&old.name, SqlType::Bigint)
            // The two types have different sizes in this format.
            && existing.format.value.kind != FormatKind::Kafka
    };
    let is_kept = |old: &Column, new: &Column| old == new || is_widened(old, new);
    let different = |old: Vec<&Column>, new: Vec<&Column>| -> Vec<Column> {
        let indexed = old.into_iter().enumerate();
        let changed = indexed
            .filter(|(index, column)| !new.get(*index).is_some_and(|new| is_kept(column, new)));
        changed.map(|(_, column)| column.clone()).collect()
    };
    let list = |columns: Vec<Column>, kind: &str| {
        let list = column_list(&columns);
        format!("The following {kind}columns are changed, missing or reordered: [{list}]")
    };
    let old_keys: Vec<_> = existing.key().collect();
    let new_keys: Vec<_> = new.key().collect();
    if old_keys != new_keys {
        let mut changed = different(old_keys.clone(), new_keys.clone());
        if changed.is_empty() {
            changed = different(new_keys, old_keys);
        }
        return Some(format!("Key columns must be identical. {}", list(changed, "key ")));
    }
    let others = |source: &'_ Source| -> Vec<Column> {
        source.columns.iter().filter(|column| column.role != ColumnRole::Key).cloned().collect()
    };
    let old = others(existing);
    let new = others(new);
    let changed = different(old.iter().collect(), new.iter().collect());
    (!changed.is_empty()).then(|| list(changed, ""))
}
