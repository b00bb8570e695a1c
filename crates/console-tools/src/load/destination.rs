//! The topic of a load, and what it requires of records.

use bytes::Bytes;
use ottla_client::admin::{
    ConfigResource, ConfigResourceKind, CreateTopicsOptions, CreatedTopic, IsolationLevel, NewTopic,
};
use ottla_client::cluster::TopicMetadata;
use ottla_client::{Admin, Error, ErrorCode, ProducerRecord};
use ottla_cluster_view::format::count;
use ottla_cluster_view::records::{
    EncodeError, Encoder, Field, FieldTypes, Format, Search, Source, StartPosition, has_schema_id,
};
use ottla_cluster_view::settings;
use ottla_tool_options::connect::Properties;
use ottla_tool_options::options::EarlyExit;

use super::Row;
use super::cli::Args;
use super::error::{FileError, FileResult};
use crate::cluster_options::{failed, find_topic};

/// An upper bound on the headers of a batch with one record.
const BATCH_OVERHEAD_BYTES: usize = 100;

pub(super) struct Destination {
    admin: Admin,
    topic: String,
    exists: bool,
    keys: Encoder,
    values: Encoder,
    /// The largest batch, and the setting that limits it.
    size_limit: (usize, &'static str),
}

impl Destination {
    /// Reads the topic's settings and schemas. For a new topic, checks that it can be created.
    pub(super) async fn find(
        admin: Admin,
        args: &Args,
        request_bytes_max: usize,
    ) -> Result<Self, EarlyExit> {
        let topic = &args.topic;
        let metadata = find_topic(&admin, topic).await?;
        let settings = match metadata {
            Some(_) => topic_settings(&admin, topic).await?,
            None => {
                let created = create(&admin, topic, true).await.map_err(creation_failed(topic))?;
                let configs = created.configs.into_iter();
                configs.filter_map(|config| Some((config.name, config.value?))).collect()
            }
        };
        let is_compacted =
            settings.get("cleanup.policy").is_some_and(|policy| policy.contains("compact"));
        if is_compacted && args.file.key.is_none() {
            return Err(EarlyExit::error(format_args!(
                "the topic {topic} is compacted, so its records need keys\n  hint: pass --key NAME"
            )));
        }
        let topic_limit = settings.get("max.message.bytes").and_then(|bytes| bytes.parse().ok());
        let destination = Self {
            topic: topic.clone(),
            exists: metadata.is_some(),
            keys: match args.file.key {
                Some(_) => encoder(args, Field::Key).await?,
                None => Encoder::plain(Format::Text),
            },
            values: encoder(args, Field::Value).await?,
            size_limit: match topic_limit {
                Some(bytes) if bytes < request_bytes_max => {
                    (bytes, "the topic's max.message.bytes")
                }
                _ => (request_bytes_max, "max.request.size in --command-config"),
            },
            admin,
        };
        if let Some(metadata) = metadata.filter(|_| destination.values.schema().is_none()) {
            destination.check_has_no_schema(metadata).await?;
        }
        Ok(destination)
    }

    /// Returns the fields of the value's schema.
    pub(super) fn fields(&self) -> FieldTypes {
        self.values.fields()
    }

    pub(super) fn exists(&self) -> bool {
        self.exists
    }

    /// Names the schemas in which the records are written.
    pub(super) fn schemas(&self) -> impl Iterator<Item = &str> {
        self.keys.schema().into_iter().chain(self.values.schema())
    }

    /// Encodes a row, and checks that the topic accepts its size.
    pub(super) fn record(&self, row: &Row) -> FileResult<ProducerRecord> {
        let encode = |encoder: &Encoder, part: &str, text: &str| {
            encoder.encode(text).map_err(|reason| {
                FileError::at(row.line, format!("the {part} {reason}"))
                    .hint("correct the file, or register a schema that it fits")
            })
        };
        let key = row.key.as_deref().map(|key| encode(&self.keys, "key", key)).transpose()?;
        let value = encode(&self.values, "value", &row.value)?;
        let size = key.as_ref().map_or(0, Bytes::len) + value.len() + BATCH_OVERHEAD_BYTES;
        let (size_max, setting) = self.size_limit;
        if size > size_max {
            let message = format!(
                "the record needs {} bytes, and the limit is {}",
                count(size),
                count(size_max)
            );
            return Err(FileError::at(row.line, message).hint(format!("raise {setting}")));
        }
        Ok(ProducerRecord { key, ..ProducerRecord::new(&self.topic, value) })
    }

    /// Returns whether the topic was created.
    pub(super) async fn create_if_missing(&self) -> Result<bool, EarlyExit> {
        if self.exists {
            return Ok(false);
        }
        match create(&self.admin, &self.topic, false).await {
            Ok(_) => Ok(true),
            Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => Ok(false),
            Err(error) => Err(creation_failed(&self.topic)(error)),
        }
    }

    /// Rejects plain JSON for a topic whose consumers expect a schema ID.
    async fn check_has_no_schema(&self, topic: TopicMetadata) -> Result<(), EarlyExit> {
        let admin = self.admin.clone();
        let source =
            Source { admin, topic, partition: None, isolation: IsolationLevel::ReadCommitted };
        // A user who may only write cannot make this check, but can still load.
        match Search::first(&source, StartPosition::Newest).await {
            Ok(Some(last)) if has_schema_id(&last, Field::Value) => {
                Err(EarlyExit::error(format_args!(
                    "the last record of {0} has a schema, but the subject {0}-value was not found\n  \
                 hint: pass the registry's address with --registry",
                    self.topic
                )))
            }
            _ => Ok(()),
        }
    }
}

/// Returns the topic's settings, or none if the user may not read them.
async fn topic_settings(admin: &Admin, topic: &str) -> Result<Properties, EarlyExit> {
    let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: topic.to_owned() };
    match settings::entries(admin, &resource).await {
        Ok(entries) => {
            Ok(entries.into_iter().filter_map(|entry| Some((entry.name, entry.value?))).collect())
        }
        Err(error) if error.code() == Some(ErrorCode::TopicAuthorizationFailed) => {
            Ok(Properties::new())
        }
        Err(error) => Err(failed(error)),
    }
}

async fn create(admin: &Admin, topic: &str, validate_only: bool) -> Result<CreatedTopic, Error> {
    // A loaded file is a data set, which should not vanish after the brokers' retention.
    let configs = ["retention.ms", "retention.bytes"].map(|key| (key.to_owned(), "-1".to_owned()));
    let topics =
        [NewTopic { name: topic.to_owned(), configs: configs.into(), ..NewTopic::default() }];
    let results = admin.create_topics(&topics, CreateTopicsOptions { validate_only }).await?;
    let (_, result) = results.into_iter().next().expect("each topic has a result");
    Ok(result?)
}

fn creation_failed(topic: &str) -> impl Fn(Error) -> EarlyExit {
    move |error| {
        EarlyExit::error(format_args!(
            "cannot create the topic {topic}: {error}\n  hint: create it with `ottla topics --create`"
        ))
    }
}

/// Returns an encoder for the latest schema of the topic's subject, or else for plain text.
async fn encoder(args: &Args, field: Field) -> Result<Encoder, EarlyExit> {
    let Some(registry) = args.cluster.registry.clone() else {
        return Ok(Encoder::plain(Format::Text));
    };
    match Encoder::latest(registry, &args.topic, field).await {
        Err(EncodeError::RegistryUnavailable(_)) if args.cluster.is_registry_implied => {
            Ok(Encoder::plain(Format::Text))
        }
        Err(EncodeError::RegistryUnavailable(reason)) => Err(EarlyExit::error(format_args!(
            "{reason}\n  hint: check schema.registry.url and basic.auth.user.info in the profile or \
             the --command-config file"
        ))),
        found => found.map(Encoder::for_exported_values).map_err(EarlyExit::error),
    }
}
