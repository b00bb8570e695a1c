//! A share group's effective configuration, as used by share partition leaders.

use std::time::Duration;

use ottla_java::duration::parse_duration;

use super::resolve::{self, Layers, Values};
use super::{GroupSetting, dead_letters, group};
use crate::{ConfigResource, MetadataImage, ResourceType};

/// Where a share group starts reading a partition (`share.auto.offset.reset`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShareOffsetReset {
    Latest,
    Earliest,
    /// The first record that is no older than this duration.
    Age(Duration),
}

/// The dead-letter queue for a share group's undeliverable records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetterConfig {
    pub topic: String,
    /// Whether a dead-letter record includes the original key and value.
    pub copies_records: bool,
}

/// A share group's settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareGroupConfig {
    /// Maximum number of delivery attempts for a record.
    pub deliveries_max: i16,
    /// Maximum number of in-flight offsets per partition.
    pub record_locks_max: i64,
    pub lock_duration: Duration,
    /// Whether members can renew a record's acquisition lock.
    pub may_renew: bool,
    pub reads_committed: bool,
    pub offset_reset: ShareOffsetReset,
    pub dead_letters: Option<DeadLetterConfig>,
    /// The initial backoff before a released record is redelivered. It grows up to `backoff_max`.
    pub backoff: Duration,
    pub backoff_max: Duration,
    pub is_ordered_by_key: bool,
}

impl ShareGroupConfig {
    /// Resolves a group's configuration from its overrides and the broker defaults.
    #[must_use]
    pub fn for_group(group_id: &str, image: &MetadataImage, layers: Layers<'_>) -> Self {
        let resource = ConfigResource { kind: ResourceType::Group, name: group_id.to_owned() };
        let own = image.configs.get(&resource);
        let values = GroupValues { overrides: own.map(AsRef::as_ref), layers, image };
        let topic = values.text(group::ERRORS_DEADLETTERQUEUE_TOPIC_NAME);
        let has_dead_letters = !topic.is_empty() && dead_letters::are_supported(image);
        let copies_records = values.flag(group::ERRORS_DEADLETTERQUEUE_COPY_RECORD_ENABLE);
        Self {
            deliveries_max: i16::try_from(values.number(group::SHARE_DELIVERY_COUNT_LIMIT))
                .unwrap_or(i16::MAX),
            record_locks_max: values.number(group::SHARE_PARTITION_MAX_RECORD_LOCKS),
            lock_duration: values.millis(group::SHARE_RECORD_LOCK_DURATION_MS),
            may_renew: values.flag(group::SHARE_RENEW_ACKNOWLEDGE_ENABLE),
            reads_committed: values.text(group::SHARE_ISOLATION_LEVEL) == "read_committed",
            offset_reset: offset_reset(&values.text(group::SHARE_AUTO_OFFSET_RESET)),
            dead_letters: has_dead_letters.then_some(DeadLetterConfig { topic, copies_records }),
            backoff: values.millis(group::SHARE_RELEASE_BACKOFF_MS),
            backoff_max: values.millis(group::SHARE_RELEASE_BACKOFF_MAX_MS),
            is_ordered_by_key: values.text(group::SHARE_ORDERING) == "key",
        }
    }
}

/// A group's effective values. An invalid value falls back to the default.
struct GroupValues<'a> {
    overrides: Option<&'a Values>,
    layers: Layers<'a>,
    image: &'a MetadataImage,
}

impl GroupValues<'_> {
    fn text<T>(&self, setting: GroupSetting<T>) -> String {
        let entry = setting.entry().in_cluster(self.image);
        let key = &entry.key;
        let layers = resolve::group(&entry, self.overrides, self.layers);
        let valid =
            resolve::effective_value(key, &layers).filter(|value| key.validate(value).is_ok());
        valid.unwrap_or_else(|| key.default.unwrap_or_default().to_owned())
    }

    fn flag(&self, setting: GroupSetting<bool>) -> bool {
        self.text(setting) == "true"
    }

    fn number(&self, setting: GroupSetting<i64>) -> i64 {
        self.text(setting).parse().expect("the value is a valid integer or the default")
    }

    fn millis(&self, setting: GroupSetting<i64>) -> Duration {
        Duration::from_millis(self.number(setting).unsigned_abs())
    }
}

fn offset_reset(text: &str) -> ShareOffsetReset {
    let lower = text.to_ascii_lowercase();
    let age = lower.strip_prefix("by_duration:").and_then(|age| parse_duration(age).ok());
    match age.and_then(|age_ms| u64::try_from(age_ms).ok()) {
        Some(age_ms) => ShareOffsetReset::Age(Duration::from_millis(age_ms)),
        None if lower == "earliest" => ShareOffsetReset::Earliest,
        None => ShareOffsetReset::Latest,
    }
}

#[cfg(test)]
mod tests {
    use ottla_ids::LeaderEpoch;
    use ottla_wire::messages::{ConfigRecord, MetadataRecord};

    use super::*;
    use crate::config::Values;
    use crate::{MetadataDelta, Provenance};

    #[test]
    fn group_overrides_take_precedence_over_broker_defaults() {
        let mut delta = MetadataDelta::new(MetadataImage::empty());
        let own = [
            ("share.record.lock.duration.ms", "15000"),
            ("share.auto.offset.reset", "by_duration:PT2S"),
            ("share.isolation.level", "read_committed"),
            ("share.ordering", " key"),
            ("share.release.backoff.ms", "250"),
            ("errors.deadletterqueue.topic.name", "dlq.mine"),
        ];
        for (name, value) in own {
            let record = ConfigRecord {
                resource_type: ResourceType::Group.code(),
                resource_name: "mine".to_owned(),
                name: name.to_owned(),
                value: Some(value.to_owned()),
                ..ConfigRecord::default()
            };
            delta.apply(&MetadataRecord::Config(record)).expect("the record applies cleanly");
        }
        let image = delta.image(Provenance { offset: 1, epoch: LeaderEpoch(1), timestamp_ms: 0 });
        let file = Values::from([
            ("group.share.record.lock.duration.ms".to_owned(), "20000".to_owned()),
            ("group.share.delivery.count.limit".to_owned(), "7".to_owned()),
        ]);
        let layers = Layers { broker: None, cluster: None, file: &file };
        let expected = ShareGroupConfig {
            deliveries_max: 7,
            record_locks_max: 2000,
            lock_duration: Duration::from_secs(15),
            may_renew: true,
            reads_committed: true,
            offset_reset: ShareOffsetReset::Age(Duration::from_secs(2)),
            // The cluster has not enabled share.version.
            dead_letters: None,
            backoff: Duration::from_millis(250),
            backoff_max: Duration::ZERO,
            is_ordered_by_key: true,
        };
        assert_eq!(ShareGroupConfig::for_group("mine", &image, layers), expected);
        let others = ShareGroupConfig::for_group("other", &image, layers);
        assert_eq!(others.lock_duration, Duration::from_secs(20));
        assert_eq!(others.offset_reset, ShareOffsetReset::Latest);
        assert!(!others.reads_committed, "an existing cluster should keep Kafka's default");

        delta.apply(&MetadataImage::formation_record()).expect("the record applies cleanly");
        let image = delta.image(Provenance { offset: 2, epoch: LeaderEpoch(1), timestamp_ms: 0 });
        assert!(ShareGroupConfig::for_group("other", &image, layers).reads_committed);
    }
}
