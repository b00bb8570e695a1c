//! The source partitions and offsets that MirrorMaker's connectors commit, with their fields in the
//! same order as in Apache Kafka.

use ottla_client::{TopicPartition, Uuid};
use ottla_connect_api::ConnectError;
use ottla_connect_api::json::Json;

use super::formats::Checkpoint;

/// The offset of a replicated record, and the topic that it belongs to. A topic that is deleted and
/// created again reuses the offsets, but not the ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SourceOffset {
    /// Zero if it is unknown, as in the offsets of Apache's MirrorMaker.
    pub topic_id: Uuid,
    /// The topic that the record was copied to, or zero.
    pub target_id: Uuid,
    pub offset: i64,
}

impl SourceOffset {
    /// Returns the form that is committed. Apache's MirrorMaker reads only `offset`.
    pub fn to_stored(self) -> Json {
        let ids = [("topicId", self.topic_id), ("targetTopicId", self.target_id)].into_iter();
        let ids = ids
            .filter(|(_, id)| !id.is_zero())
            .map(|(name, id)| (name, Json::String(id.to_string())));
        Json::object([("offset", Json::Integer(self.offset))].into_iter().chain(ids))
    }

    pub fn from_stored(json: &Json) -> Option<Self> {
        let id =
            |name: &str| json.get(name).map_or(Some(Uuid::ZERO), |id| id.as_str()?.parse().ok());
        Some(Self {
            topic_id: id("topicId")?,
            target_id: id("targetTopicId")?,
            offset: json.get("offset")?.as_i64()?,
        })
    }

    /// Returns the form that each record carries, which needs no strings.
    pub fn to_compact(self) -> Json {
        let [source, target] =
            [self.topic_id, self.target_id].map(|id| u128::from_be_bytes(*id.as_bytes()));
        let parts = [
            self.offset,
            (source >> 64) as i64,
            source as i64,
            (target >> 64) as i64,
            target as i64,
        ];
        Json::Array(parts.map(Json::Integer).into())
    }

    pub fn from_compact(json: &Json) -> Option<Self> {
        let part = |index: usize| json.elements().get(index)?.as_i64();
        let id = |index| Some(Uuid::from_halves(part(index)? as u64, part(index + 1)? as u64));
        Some(Self { offset: part(0)?, topic_id: id(1)?, target_id: id(3)? })
    }
}

/// Returns a record's source partition, which includes the cluster alias.
pub fn partition(cluster: &str, key: &TopicPartition) -> Json {
    Json::object([
        ("cluster", cluster.into()),
        ("partition", Json::Integer(key.partition.into())),
        ("topic", Json::from(&*key.topic)),
    ])
}

/// Returns a checkpoint's source partition.
pub fn checkpoint_partition(checkpoint: &Checkpoint) -> Json {
    Json::object([
        ("partition", Json::Integer(checkpoint.partition.partition.into())),
        ("topic", Json::from(&*checkpoint.partition.topic)),
        ("group", checkpoint.group.as_str().into()),
    ])
}

/// Returns a source offset without a topic ID.
pub fn offset(offset: i64) -> Json {
    Json::object([("offset", Json::Integer(offset))])
}

/// Extracts the topic partition from a source partition.
pub fn topic_partition(partition: &Json) -> Option<TopicPartition> {
    let number = i32::try_from(partition.get("partition")?.as_i64()?).ok()?;
    Some(TopicPartition::new(partition.get("topic")?.as_str()?, number))
}

/// Validates a user-supplied offset, with Kafka's error messages. `texts` lists the partition's
/// required string fields.
pub fn check(
    partition: &Json,
    texts: &[&str],
    has_number: bool,
    offset: &Json,
    only_zero: bool,
) -> Result<(), ConnectError> {
    if offset.is_null() {
        return Ok(());
    }
    let reject = |message: String| Err(ConnectError::connect(message));
    if partition.is_null() {
        return reject("Source partitions may not be null".to_owned());
    }
    let partition_text = java_text(partition);
    let offset_text = java_text(offset);
    for key in texts {
        match partition.get(key) {
            None => {
                return reject(format!(
                    "Source partition {partition_text} is missing the '{key}' key, which is required"
                ));
            }
            Some(Json::String(_)) => {}
            Some(other) => {
                return reject(format!(
                    "Source partition {partition_text} has an invalid value {} for the '{key}' key, which must be a string",
                    java_text(other)
                ));
            }
        }
    }
    if has_number {
        let number = partition.get("partition");
        let invalid = |reason: &str| {
            let value = number.map(java_text).unwrap_or_default();
            reject(format!(
                "Source partition {partition_text} has an invalid value {value} for the 'partition' key, which {reason}"
            ))
        };
        match number {
            None => {
                return reject(format!(
                    "Source partition {partition_text} is missing the 'partition' key, which is required"
                ));
            }
            Some(Json::Integer(number)) if *number > i64::from(i32::MAX) => {
                return invalid("must be an integer");
            }
            Some(Json::Integer(..0)) => return invalid("cannot be negative"),
            Some(Json::Integer(_)) => {}
            Some(_) => return invalid("must be an integer"),
        }
    }
    let prefix = format!("Source offset {offset_text} for source partition {partition_text}");
    let invalid = |value: &Json, reason: &str| {
        let value = java_text(value);
        reject(format!("{prefix} has an invalid value {value} for the 'offset' key{reason}"))
    };
    match offset.get("offset") {
        None => reject(format!("{prefix} is missing the 'offset' key, which is required")),
        Some(value @ Json::Integer(number)) if only_zero && *number != 0 => {
            invalid(value, "; the only accepted value is 0")
        }
        Some(value @ Json::Integer(..0)) => invalid(value, ", which cannot be negative"),
        Some(Json::Integer(_)) => Ok(()),
        Some(value) => invalid(value, ", which must be an integer"),
    }
}

/// Formats JSON the way Java prints a map.
fn java_text(json: &Json) -> String {
    match json {
        Json::Object(members) => {
            let members: Vec<String> = members
                .iter()
                .map(|(name, value)| format!("{name}={}", java_text(value)))
                .collect();
            format!("{{{}}}", members.join(", "))
        }
        Json::String(text) => text.clone(),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_offsets_are_validated_as_in_kafka() {
        let json = |text: &str| Json::parse(text.as_bytes()).expect("JSON");
        let rejection = |partition: &str, offset: &str| {
            let checked =
                check(&json(partition), &["cluster", "topic"], true, &json(offset), false);
            checked.err().map(|error| error.message).unwrap_or_default()
        };
        let partition = r#"{"cluster":"a","partition":0,"topic":"t"}"#;
        assert_eq!(rejection(partition, r#"{"offset":5}"#), "");
        assert_eq!(rejection("{}", "null"), "");
        assert_eq!(
            rejection(r#"{"cluster":"a"}"#, r#"{"offset":5}"#),
            "Source partition {cluster=a} is missing the 'topic' key, which is required"
        );
        assert_eq!(
            rejection(partition, r#"{"offset":-1}"#),
            "Source offset {offset=-1} for source partition {cluster=a, partition=0, topic=t} has an invalid value -1 \
             for the 'offset' key, which cannot be negative"
        );
        let zero = check(&json(partition), &["topic"], true, &json(r#"{"offset":1}"#), true);
        assert!(zero.is_err_and(|error| error.message.ends_with("the only accepted value is 0")));
    }

    #[test]
    fn offsets_round_trip_with_and_without_a_topic_id() {
        for topic_id in [Uuid::ZERO, Uuid::from_halves(u64::MAX - 1, 1 << 63)] {
            let offset = SourceOffset { topic_id, target_id: Uuid::from_halves(3, 4), offset: 5 };
            assert_eq!(SourceOffset::from_compact(&offset.to_compact()), Some(offset));
            assert_eq!(SourceOffset::from_stored(&offset.to_stored()), Some(offset));
            assert_eq!(offset.to_stored().get("offset"), Some(&Json::Integer(5)));
        }
    }
}
