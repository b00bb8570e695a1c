//! Parses the source's settings and builds its commands. Performs no I/O.

use std::time::Duration;

use fancy_regex::Regex;
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::Settings;
use ottla_connect_api::json::Json;
use ottla_connectors_common::instants::parse_instant;
use ottla_connectors_common::keys::{duration, is_set_to, non_empty_text};
use ottla_connectors_common::regex::lenient_pattern;

use super::fragments::SPLIT_STAGE;
use super::stream::REDUCING_STAGES;
use crate::bson::{Bson, Document, Style};
use crate::client::Uri;
use crate::keys::{invalid_value, object, objects};

/// The source's read settings.
pub struct SourceConfig {
    /// Empty to watch all databases.
    pub database: String,
    pub collection: String,
    /// `None` if `startup.mode` rules out all snapshots.
    pub copy: Option<SnapshotConfig>,
    pub has_initial_snapshot: bool,
    pub batch_size: i64,
    pub await_time: Duration,
    /// Whether the task continues when its resume point is no longer in the oplog.
    pub tolerates_gaps: bool,
    pipeline: Vec<Document>,
    /// Whether the connector has asked the server to split large events.
    splits_events: bool,
    options: Document,
    collation: Document,
    start_time: Option<Bson>,
}

/// Settings for snapshots.
pub struct SnapshotConfig {
    namespaces: Regex,
    pipeline: Vec<Document>,
    allows_disk_use: bool,
}

/// Returns the source partition. The only parts of the connection string it includes are the scheme
/// and hosts.
pub fn partition(uri: &Uri, settings: &Settings) -> Json {
    let names = [non_empty_text(settings, "database"), non_empty_text(settings, "collection")];
    let namespace = names.into_iter().flatten().collect::<Vec<_>>().join(".");
    let scheme = if uri.srv.is_some() { "mongodb+srv" } else { "mongodb" };
    let default = format!("{scheme}://{}/{namespace}", uri.hosts.join(","));
    Json::object([(
        "ns",
        non_empty_text(settings, "offset.partition.name").unwrap_or(&default).into(),
    )])
}

impl SourceConfig {
    /// Parses the settings.
    ///
    /// # Errors
    /// Fails if a setting is invalid.
    pub fn new(settings: &Settings) -> Result<SourceConfig, ConnectError> {
        let database = settings.string("database");
        let collection = settings.string("collection");
        if database.is_empty() && !collection.is_empty() {
            return Err(invalid_value(settings, "collection", "It needs a database"));
        }
        let mode = non_empty_text(settings, "startup.mode");
        let has_initial_snapshot = match mode {
            Some(_) => is_set_to(settings, "startup.mode", "copy_existing"),
            None => settings.flag("copy.existing"),
        };
        let copies = has_initial_snapshot || mode.is_none();
        let sizes = ["batch.size", "poll.max.batch.size"].map(|key| settings.number(key));
        Ok(SourceConfig {
            copy: copies.then(|| SnapshotConfig::new(settings)).transpose()?,
            has_initial_snapshot,
            batch_size: sizes.into_iter().flatten().filter(|size| *size > 0).min().unwrap_or(1),
            await_time: duration(settings, "poll.await.time.ms"),
            tolerates_gaps: is_set_to(settings, "mongo.errors.tolerance", "all"),
            pipeline: objects(settings, "pipeline")?,
            splits_events: false,
            options: stream_options(settings)?,
            collation: object(settings, "collation")?,
            start_time: start_time(settings)?,
            database,
            collection,
        })
    }

    /// Returns whether the change stream covers the collection with this `ns`.
    pub fn watches(&self, name: &Document) -> bool {
        let matches =
            |field, own: &str| name.text(field).is_some_and(|part| own.is_empty() || part == own);
        matches("db", &self.database) && matches("coll", &self.collection)
    }

    /// Returns whether the pipeline selects events by their type, and may thus exclude deletes.
    pub fn filters_operations(&self) -> bool {
        let mut filters = self.pipeline.iter().filter_map(|stage| stage.document("$match"));
        filters.any(|filter| filter.to_json(Style::Relaxed).contains("operationType"))
    }

    /// Clears the configured start time once it is no longer in the oplog.
    pub fn start_now(&mut self) {
        self.start_time = None;
    }

    /// Makes the server split oversized events into fragments. Returns false if the pipeline
    /// already does so.
    pub fn split_large_events(&mut self) -> bool {
        let is_new = self.pipeline.iter().all(|stage| stage.get(SPLIT_STAGE).is_none());
        is_new && !std::mem::replace(&mut self.splits_events, true)
    }

    /// Undoes [`split_large_events`](Self::split_large_events) for a server that does not support
    /// splitting.
    pub fn stop_splitting_events(&mut self) {
        self.splits_events = false;
    }

    /// Returns whether the connector requested event splitting. Fragments that the user's pipeline
    /// requests are published unchanged.
    pub fn splits_events(&self) -> bool {
        self.splits_events
    }

    /// Returns whether the configured update events have neither the document nor unambiguous paths.
    pub fn has_ambiguous_paths(&self) -> bool {
        !self.options.flag("showExpandedEvents")
            && !matches!(self.options.text("fullDocument"), Some("updateLookup" | "required"))
    }

    /// Returns the database and command that open the change stream after a resume token. The first
    /// batch is empty but carries a token.
    pub fn watch(&self, token: Option<&Document>, disambiguates_paths: bool) -> (&str, Document) {
        let mut options = self.options.clone();
        match (token, &self.start_time) {
            (Some(token), _) => options.set("startAfter", token.clone()),
            (None, Some(time)) => options.set("startAtOperationTime", time.clone()),
            (None, None) => {}
        }
        if self.database.is_empty() {
            options.set("allChangesForCluster", true);
        }
        let target =
            if self.collection.is_empty() { 1.into() } else { self.collection.as_str().into() };
        let mut reducing = Vec::new();
        if disambiguates_paths {
            options.set("showExpandedEvents", true);
            reducing
                .extend(REDUCING_STAGES.map(|stage| Document::parse(stage).expect("valid JSON")));
        }
        let mut stages =
            [&[Document::from_field("$changeStream", options)], &reducing[..], &self.pipeline[..]]
                .concat();
        if self.splits_events {
            stages.push(Document::from_field(SPLIT_STAGE, Document::default()));
        }
        let mut command = aggregate(target, stages, 0);
        if !self.collation.0.is_empty() {
            command.set("collation", self.collation.clone());
        }
        (if self.database.is_empty() { "admin" } else { &self.database }, command)
    }

    /// Builds the command that reads each document in a collection as an insert event.
    pub fn read(&self, copy: &SnapshotConfig, database: &str, collection: &str) -> Document {
        let namespace = Document::from_field("db", database).with("coll", collection);
        let event = Document::from_field(
            "_id",
            Document::from_field("_id", "$_id").with("copyingData", true),
        )
        .with("operationType", "insert")
        .with("documentKey", Document::from_field("_id", "$_id"))
        .with("fullDocument", "$$ROOT")
        .with("ns", Document::from_field("$literal", namespace));
        let as_event =
            [Document::from_field("$replaceRoot", Document::from_field("newRoot", event))];
        let stages = [&copy.pipeline[..], &as_event, &self.pipeline].concat();
        aggregate(collection.into(), stages, self.batch_size)
            .with("allowDiskUse", copy.allows_disk_use)
    }
}

impl SnapshotConfig {
    pub fn includes(&self, database: &str, collection: &str) -> bool {
        self.namespaces.is_match(format!("{database}.{collection}").as_str()).unwrap_or(false)
    }

    fn new(settings: &Settings) -> Result<SnapshotConfig, ConnectError> {
        let key = |older: &str| {
            let newer = format!("startup.mode.{older}");
            if non_empty_text(settings, &newer).is_some() { newer } else { older.to_owned() }
        };
        let expression = key("copy.existing.namespace.regex");
        Ok(SnapshotConfig {
            namespaces: Regex::new(&lenient_pattern(&settings.string(&expression)))
                .map_err(|error| invalid_value(settings, &expression, &error.to_string()))?,
            pipeline: objects(settings, &key("copy.existing.pipeline"))?,
            allows_disk_use: settings.flag("startup.mode.copy.existing.allow.disk.use")
                && settings.flag("copy.existing.allow.disk.use"),
        })
    }
}

fn aggregate(target: Bson, stages: Vec<Document>, batch_size: i64) -> Document {
    Document::from_field("aggregate", target)
        .with("pipeline", Bson::Array(stages.into_iter().map(Bson::from).collect()))
        .with("cursor", Document::from_field("batchSize", batch_size))
}

fn stream_options(settings: &Settings) -> Result<Document, ConnectError> {
    let mut options = Document::default();
    let after = ["default", "updateLookup", "whenAvailable", "required"];
    let before = ["default", "off", "whenAvailable", "required"];
    for (key, option, choices) in [
        ("change.stream.full.document", "fullDocument", after),
        ("change.stream.full.document.before.change", "fullDocumentBeforeChange", before),
    ] {
        match choices.into_iter().find(|choice| is_set_to(settings, key, choice)) {
            None if non_empty_text(settings, key).is_some() => {
                return Err(invalid_value(
                    settings,
                    key,
                    &format!("Expected {}", choices.join(", ")),
                ));
            }
            None | Some("default") => {}
            Some(choice) => options.set(option, choice),
        }
    }
    if settings.flag("publish.full.document.only") {
        options.set("fullDocument", "updateLookup");
    }
    if settings.flag("change.stream.show.expanded.events") {
        options.set("showExpandedEvents", true);
    }
    Ok(options)
}

fn start_time(settings: &Settings) -> Result<Option<Bson>, ConnectError> {
    let key = "startup.mode.timestamp.start.at.operation.time";
    let text =
        non_empty_text(settings, key).filter(|_| is_set_to(settings, "startup.mode", "timestamp"));
    let Some(text) = text else { return Ok(None) };
    let seconds = text.parse().ok().or_else(|| u32::try_from(parse_instant(text)? / 1000).ok());
    match (seconds, Bson::parse(text)) {
        (Some(seconds), _) => Ok(Some(Bson::Timestamp(seconds, 0))),
        (None, Ok(time @ Bson::Timestamp(..))) => Ok(Some(time)),
        _ => Err(invalid_value(
            settings,
            key,
            "Expected seconds since 1970, ISO 8601 or a $timestamp",
        )),
    }
}
