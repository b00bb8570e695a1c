//! A share group's effective configuration, as used by share partition leaders.

use std::time::Duration;

use ottla_java::duration::parse_duration;

use super::resolve::{self, Layers};
use crate::version::SHARE_VERSION;
use crate::{ConfigResource, MetadataImage, ResourceType};

/// The `share.version` level that adds dead-letter queues (KIP-1191).
const DEAD_LETTERS_LEVEL: i16 = 2;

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
        let text = |name| {
            let entry = super::group::find(name).expect("a known group setting");
            let layers = resolve::group(entry, own.map(AsRef::as_ref), layers);
            let valid = resolve::effective_value(&entry.key, &layers)
                .filter(|value| entry.key.validate(value).is_ok());
            valid.unwrap_or_else(|| entry.key.default.unwrap_or_default().to_owned())
        };
        let number = |name| text(name).parse::<i64>().unwrap_or_default();
        let millis = |name| Duration::from_millis(number(name).unsigned_abs());
        let topic = text("errors.deadletterqueue.topic.name");
        let has_dead_letters =
            !topic.is_empty() && image.feature_level(SHARE_VERSION) >= DEAD_LETTERS_LEVEL;
        let copies_records = text("errors.deadletterqueue.copy.record.enable") == "true";
        Self {
            deliveries_max: i16::try_from(number("share.delivery.count.limit")).unwrap_or(i16::MAX),
            record_locks_max: number("share.partition.max.record.locks"),
            lock_duration: millis("share.record.lock.duration.ms"),
            may_renew: text("share.renew.acknowledge.enable") == "true",
            reads_committed: text("share.isolation.level") == "read_committed",
            offset_reset: offset_reset(&text("share.auto.offset.reset")),
            dead_letters: has_dead_letters.then_some(DeadLetterConfig { topic, copies_records }),
            backoff: millis("share.release.backoff.ms"),
            backoff_max: millis("share.release.backoff.max.ms"),
            is_ordered_by_key: text("share.ordering") == "key",
        }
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
    }
}
