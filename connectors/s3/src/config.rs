//! The configuration of a task and its object storage client. Performs no I/O.

use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{Properties, Settings};
use ottla_connectors_common::routing::TopicRouting;
use ottla_connectors_common::zone::Zone;
use ottla_object_store::{Credentials, Encryption, Environment, Secret, StoreSettings};

use crate::format::Format;
use crate::keys::CUSTOMER_KEY;
use crate::partitioner::Partitioner;
use crate::projection::Compatibility;
use crate::shape::Part;

/// How to handle a record with a null value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnNull {
    Reject,
    Ignore,
    Write,
}

pub struct SinkConfig {
    /// The objects that make up a file, and their formats.
    pub parts: Vec<(Part, Format)>,
    pub partitioner: Partitioner,
    /// The topics that name directories. Empty if a regular expression or a transform chooses them.
    pub known_topics: Vec<String>,
    /// The settings of the transforms and their predicates.
    pub transforms: Properties,
    pub rotation: Rotation,
    pub compatibility: Compatibility,
    pub on_null: OnNull,
    pub offset_digits: usize,
    pub part_bytes: usize,
    pub memory_bytes_max: usize,
    pub initial_backoff: Duration,
    pub is_conditional: bool,
}

/// The conditions that end a round.
pub struct Rotation {
    pub records_max: u64,
    pub files_max: usize,
    pub interval_ms: Option<i64>,
    pub is_at_directory_change: bool,
    pub schedule: Option<(i64, Zone)>,
}

impl SinkConfig {
    /// Builds the configuration from `properties` and the `settings` parsed from them.
    ///
    /// # Errors
    /// Fails if settings conflict or a dependent setting is missing.
    pub fn new(properties: &Properties, settings: &Settings) -> Result<Self, ConnectError> {
        let number = |key| settings.number(key).unwrap_or_default();
        let positive = |key| settings.number(key).filter(|number| *number > 0);
        let mut parts = Vec::new();
        for (part, is_written, key) in [
            (Part::Value, true, "format.class"),
            (Part::Key, settings.flag("store.kafka.keys"), "keys.format.class"),
            (Part::Headers, settings.flag("store.kafka.headers"), "headers.format.class"),
        ] {
            if is_written {
                parts.push((part, Format::new(key, properties, settings)?));
            }
        }
        let zone = Zone::from_setting(settings, "timezone")?;
        let partitioner = Partitioner::new(settings, &zone)?;
        let interval_ms = positive("rotate.interval.ms");
        let rotation = Rotation {
            records_max: number("flush.size").unsigned_abs(),
            files_max: positive("partitioner.max.open.files")
                .map_or(usize::MAX, |max| max as usize),
            interval_ms,
            is_at_directory_change: interval_ms.is_some()
                && partitioner.is_by_time()
                && settings.flag("rotate.file.on.partition.change"),
            schedule: positive("rotate.schedule.interval.ms").map(|period_ms| (period_ms, zone)),
        };
        Ok(Self {
            parts,
            partitioner,
            known_topics: known_topics(properties),
            transforms: properties
                .iter()
                .filter(|(key, _)| key.starts_with("transforms") || key.starts_with("predicates"))
                .map(|(key, value)| (key.clone(), value.clone()))
                .collect(),
            rotation,
            compatibility: Compatibility::from_name(&settings.string("schema.compatibility")),
            on_null: on_null(properties, settings)?,
            offset_digits: number("filename.offset.zero.pad.width") as usize,
            part_bytes: number("s3.part.size") as usize,
            memory_bytes_max: usize::try_from(number("s3.buffer.memory")).unwrap_or(usize::MAX),
            initial_backoff: Duration::from_millis(number("s3.retry.backoff.ms").unsigned_abs()),
            is_conditional: settings.flag("enable.conditional.writes"),
        })
    }

    /// Returns the object key, without its extension, for a file that starts at `offset`.
    pub fn stem(&self, prefix: &str, offset: i64) -> String {
        format!("{prefix}{offset:0width$}", width = self.offset_digits)
    }

    /// Returns a topic's name after transforms, unless that name depends on the record.
    pub fn routed_topic(&self, topic: &str) -> Option<String> {
        let mut routing = TopicRouting::new(&self.transforms).ok()?;
        routing.add_topics(&[topic.to_owned()]);
        routing.fixed_names().pop().map(|(_, name)| name)
    }
}

fn known_topics(properties: &Properties) -> Vec<String> {
    let list = |key: &str| -> Vec<String> {
        let items = properties.get(key).map_or("", String::as_str).split(',').map(str::trim);
        items.filter(|item| !item.is_empty()).map(str::to_owned).collect()
    };
    if list("transforms").is_empty() { list("topics") } else { Vec::new() }
}

fn on_null(properties: &Properties, settings: &Settings) -> Result<OnNull, ConnectError> {
    let worker_setting = |key: &str| properties.get(key).map_or("", |value| value.trim());
    let reports_to_dlq = settings.flag("report.null.values.to.dlq")
        && worker_setting("errors.tolerance").eq_ignore_ascii_case("all")
        && !worker_setting("errors.deadletterqueue.topic.name").is_empty();
    match settings.string("behavior.on.null.values").to_ascii_lowercase().as_str() {
        "write" if settings.flag("store.kafka.keys") => Ok(OnNull::Write),
        "write" => {
            Err(ConnectError::config("behavior.on.null.values=write needs store.kafka.keys=true"))
        }
        "ignore" if !reports_to_dlq => Ok(OnNull::Ignore),
        _ => Ok(OnNull::Reject),
    }
}

/// Builds the bucket settings. Access is always over HTTP, so no setting can reach the worker's
/// disk.
///
/// # Errors
/// Fails if the bucket name is a path, only half of an access key is given, or the encryption
/// settings conflict.
pub fn store_settings(
    properties: &Properties,
    settings: &Settings,
    environment: &Environment,
) -> Result<StoreSettings, ConnectError> {
    let configured = |key| Some(settings.string(key)).filter(|text| !text.is_empty());
    let bucket = settings.string("s3.bucket.name");
    if bucket.contains('/') {
        return Err(ConnectError::config(
            "s3.bucket.name must be a bucket name without a path; set the directory in topics.dir",
        ));
    }
    let mut store = StoreSettings::new(&format!("s3://{bucket}"), environment.clone());
    store.endpoint = configured("store.url");
    store.region = configured("s3.region");
    store.is_virtual_hosted = !settings.flag("s3.path.style.access.enabled");
    store.credentials = match (configured("aws.access.key.id"), configured("aws.secret.access.key"))
    {
        (Some(key_id), Some(secret)) => {
            Some(Credentials { key_id, secret: Secret(secret), session_token: None })
        }
        (None, None) => None,
        _ => {
            return Err(ConnectError::config(
                "aws.access.key.id and aws.secret.access.key must be set together",
            ));
        }
    };
    let customer_key =
        properties.get(CUSTOMER_KEY).map(|key| key.trim()).filter(|key| !key.is_empty());
    store.encryption = match (
        configured("s3.ssea.name").as_deref(),
        configured("s3.sse.kms.key.id"),
        customer_key,
    ) {
        (None, None, None) => None,
        (Some("AES256"), None, None) => Some(Encryption::Managed),
        (None | Some("aws:kms"), key_id, None) => Some(Encryption::Kms(key_id)),
        (None | Some("AES256"), None, Some(key)) => {
            Some(Encryption::Customer(Secret(key.to_owned())))
        }
        _ => {
            return Err(ConnectError::config(format!(
                "s3.sse.kms.key.id requires s3.ssea.name=aws:kms, and {CUSTOMER_KEY} requires \
                 AES256"
            )));
        }
    };
    Ok(store)
}
