//! Compares a mirrored topic's layout and settings with the source's.

use std::sync::Arc;

use ottla_metadata::MetadataImage;
use ottla_metadata::config::schema_validation::{ValidationMode, ValidationRules};
use ottla_metadata::config::{Values, topic};
use ottla_mirror::config::SCHEMAS_TOPIC;
use ottla_mirror::protocol::Finding;
use ottla_mirror::state::{MirrorTopic, Rejection, Stored, scoped};

use super::strictness::{Stricter, limit};
use super::{Selected, effective, partition_count};
use crate::link::Link;

const MIN_ISR: &str = "min.insync.replicas";
const UNCLEAN_ELECTION: &str = "unclean.leader.election.enable";

/// The settings for which a higher value, or -1, allows or keeps more.
const LIMITS: [&str; 7] = [
    "delete.retention.ms",
    "max.decompressed.message.bytes",
    "max.message.bytes",
    "min.compaction.lag.ms",
    "retention.bytes",
    "retention.ms",
    "segment.bytes",
];

/// The prefixes of the settings that only affect how records are stored.
const TUNING: [&str; 6] =
    ["compression.", "file.", "index.", "min.cleanable.", "preallocate", "segment."];

pub(super) fn layout(link: &Link, image: &MetadataImage, selected: &Selected) -> Option<Finding> {
    let source = &selected.source;
    let name = &source.name;
    let here = partition_count(image, source);
    let there = source.leader_epochs.len();
    let text = if let Some(rejection) = Rejection::get(image, &scoped(&link.name, name)) {
        format!("Topic '{name}' is not mirrored. {}", rejection.reason)
    } else if !is_mirrored(link, image, name) {
        format!("Topic '{name}' is not mirrored yet.")
    } else if here != there {
        format!(
            "Topic '{name}' has {there} partitions on the source and {here} on the destination."
        )
    } else {
        format!("Topic '{name}' cannot be compared. {}", source.configs.as_ref().err()?)
    };
    // The records of every other topic can refer to schemas.
    let finding = Finding::difference(text);
    Some(if name == SCHEMAS_TOPIC { finding } else { finding.about(name) })
}

/// Compares the settings that the mirror copies.
pub(super) fn settings(link: &Link, image: &MetadataImage, selected: &Selected) -> Vec<Finding> {
    let topic = &selected.source.name;
    let entry = MirrorTopic::current(image, topic).filter(|entry| entry.belongs_to(&link.name));
    let Some(entry) = entry else { return Vec::new() };
    let Ok(theirs) = &selected.source.configs else { return Vec::new() };
    let own = image.configs.topic(topic).map(Arc::as_ref);
    let only_here = own.into_iter().flat_map(Values::keys).filter(|name| {
        !theirs.contains_key(*name)
            && !link.config.properties_exclude.matches(name)
            && topic::kafka_names().any(|known| known == *name)
    });
    let differences = theirs.keys().chain(only_here).filter_map(|name| {
        let here = effective(link, name, own);
        let there = selected.described.get(name).cloned().or_else(|| effective(link, name, None));
        match entry.skipped.get(name) {
            _ if here.is_some() && here == there => None,
            Some(reason) if entry.copied.get(name) == theirs.get(name) => {
                let is_stricter = Stricter::for_topic(name)
                    .zip(there.zip(here))
                    .is_some_and(|(stricter, (there, here))| stricter.holds(&there, &here));
                let text = format!("Topic '{topic}' was copied without {name}. {reason}");
                Some(Finding::for_setting(name, is_stricter, text))
            }
            _ => {
                let (there, here) = there.zip(here)?;
                let is_unsafe = !is_harmless(name, &there, &here);
                Some(Finding::for_setting(name, is_unsafe, differs(topic, name, &there, &here)))
            }
        }
    });
    differences.map(|finding| finding.about(topic)).collect()
}

/// Returns true if a setting's value here neither rejects a client nor deletes a record earlier.
fn is_harmless(name: &str, there: &str, here: &str) -> bool {
    if LIMITS.contains(&name) {
        limit(here).zip(limit(there)).is_some_and(|(here, there)| here >= there)
    } else {
        TUNING.iter().any(|prefix| name.starts_with(prefix))
    }
}

/// Compares what the mirror does not copy: the durability, and the settings that it leaves out.
pub(super) fn uncopied(link: &Link, image: &MetadataImage, selected: &Selected) -> Vec<Finding> {
    let topic = &selected.source.name;
    let local = image.topics.by_name(topic).filter(|_| is_mirrored(link, image, topic));
    let Some(local) = local else { return Vec::new() };
    let Ok(copied) = &selected.source.configs else { return Vec::new() };
    let own = image.configs.topic(topic).map(Arc::as_ref);
    let replica_counts = local.partitions.values().map(|partition| partition.replicas.len());
    let durability = |replicas, min_isr: Option<&String>| Durability {
        replicas,
        min_isr: min_isr.and_then(|value| value.parse().ok()).unwrap_or(1).min(replicas),
    };
    let there = durability(selected.replication_factor, selected.described.get(MIN_ISR));
    let here =
        durability(replica_counts.min().unwrap_or(0), effective(link, MIN_ISR, own).as_ref());
    let mut findings = here.compare(topic, there, image.brokers.len());

    if selected.described.is_empty() {
        findings.push(Finding::unchecked(format!(
            "The settings of topic '{topic}' are not compared, because the source does not describe them."
        )));
    }
    let is_compared = |name: &String| {
        copied.contains_key(name)
            || own.is_some_and(|own| own.contains_key(name))
                && !link.config.properties_exclude.matches(name)
    };
    for (name, there) in selected.described.iter().filter(|(name, _)| !is_compared(name)) {
        let Some(here) = effective(link, name, own).filter(|here| here != there) else { continue };
        let (is_unsafe, consequence) = if name == UNCLEAN_ELECTION && here == "true" {
            (true, " An election here can lose acknowledged records.")
        } else if name == "cleanup.policy" && here.contains("delete") && !there.contains("delete") {
            (true, " Retention would delete its records here.")
        } else if let Some(stricter) = Stricter::for_topic(name) {
            (stricter.holds(there, &here), "")
        } else {
            continue;
        };
        let text = differs(topic, name, there, &here) + consequence;
        findings.push(Finding::for_setting(name, is_unsafe, text));
    }
    if let Some(own) = own.filter(|_| !selected.described.is_empty()) {
        for name in stricter_validation(topic, &selected.described, own) {
            let is_reported = findings.iter().any(|it| it.setting.as_deref() == Some(name));
            if !is_reported && !copied.contains_key(name) {
                let text = format!(
                    "Topic '{topic}' has {name}={} only on the destination, where schema validation \
                     can reject records that the source accepts.",
                    effective(link, name, Some(own)).unwrap_or_default()
                );
                findings.push(Finding::for_setting(name, true, text));
            }
        }
    }
    findings.into_iter().map(|finding| finding.about(topic)).collect()
}

/// Returns the settings in `own` that make schema validation stricter than on the source. The source
/// may lack these settings, or have them under another vendor's names.
fn stricter_validation<'a>(topic: &str, source: &Values, own: &'a Values) -> Vec<&'a str> {
    let rules = |values: &Values| {
        // One vendor's default strategy must not hide the strategy under the other vendor's name.
        let mut values = values.clone();
        values.retain(|_, value| !value.ends_with("TopicNameStrategy"));
        ValidationRules::for_topic(topic, &values)
    };
    let Some(here) = rules(own) else { return Vec::new() };
    let there = rules(source).unwrap_or(ValidationRules {
        key: None,
        value: None,
        mode: ValidationMode::Id,
    });
    let names = || own.keys().map(String::as_str);
    let mut stricter = Vec::new();
    for (part, there, here) in
        [(".key.", there.key, here.key), (".value.", there.value, here.value)]
    {
        let mut names = names().filter(|name| name.contains(part));
        if here.is_some() && there.is_none() {
            let is_enabled = |name: &str| Stricter::Enabled.holds("false", &own[name]);
            stricter.extend(names.find(|name| name.ends_with(".validation") && is_enabled(name)));
        } else if here.is_some() && here != there {
            stricter.extend(names.find(|name| name.ends_with(".subject.name.strategy")));
        }
    }
    let checks_content = |rules: ValidationRules| {
        let key = rules.key.is_some() && rules.mode == ValidationMode::Content;
        [key, rules.value.is_some() && rules.mode != ValidationMode::Id]
    };
    if checks_content(here)
        .into_iter()
        .zip(checks_content(there))
        .any(|(here, there)| here && !there)
    {
        stricter.extend(names().find(|name| *name == topic::OTTLA_SCHEMA_VALIDATION_MODE.name()));
    }
    stricter
}

/// The number of copies that a topic's records have.
#[derive(Clone, Copy)]
struct Durability {
    replicas: usize,
    min_isr: usize,
}

impl Durability {
    /// Weaker durability is unsafe unless the destination is too small for more. So is a higher
    /// minimum that stops writes after fewer failures.
    fn compare(self, topic: &str, source: Self, broker_count: usize) -> Vec<Finding> {
        let mut findings = Vec::new();
        if self.replicas < source.replicas {
            let is_unsafe = self.replicas < broker_count;
            let advice = if is_unsafe {
                "Add replicas with `ottla topics --alter --replication-factor`, and raise \
                 default.replication.factor."
            } else {
                "The destination has no further brokers."
            };
            let text = format!(
                "Topic '{topic}' has {} replicas on the source and {} on the destination. {advice}",
                source.replicas, self.replicas
            );
            findings.push(Finding::for_setting("replication.factor", is_unsafe, text));
        }
        if self.min_isr < source.min_isr.min(self.replicas) {
            let text = format!(
                "{} A record that is acknowledged here can have fewer copies. Set it on the topic.",
                differs(topic, MIN_ISR, &source.min_isr.to_string(), &self.min_isr.to_string())
            );
            // The source's value would leave no replica to spare.
            findings.push(Finding::for_setting(MIN_ISR, source.min_isr < self.replicas, text));
        }
        if self.min_isr > source.min_isr && self.spare_replicas() < source.spare_replicas() {
            let text = format!(
                "{} Writes with acks=all stop here after fewer broker failures.",
                differs(topic, MIN_ISR, &source.min_isr.to_string(), &self.min_isr.to_string())
            );
            findings.push(Finding::for_setting(MIN_ISR, true, text));
        }
        findings
    }

    fn spare_replicas(self) -> usize {
        self.replicas - self.min_isr
    }
}

fn is_mirrored(link: &Link, image: &MetadataImage, topic: &str) -> bool {
    MirrorTopic::current(image, topic).is_some_and(|entry| entry.belongs_to(&link.name))
}

fn differs(topic: &str, name: &str, there: &str, here: &str) -> String {
    format!("Topic '{topic}' has {name}={there} on the source and {here} on the destination.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_stricter_limit_is_harmful() {
        assert!(is_harmless("retention.ms", "1000", "-1"));
        assert!(is_harmless("segment.ms", "1000", "5"));
        assert!(!is_harmless("retention.ms", "-1", "1000"));
        assert!(!is_harmless("cleanup.policy", "delete", "compact"));
    }

    #[test]
    fn validation_is_compared_by_its_effect() {
        let values = |names: &[(&str, &str)]| -> Values {
            names.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
        };
        let confluent = ("confluent.value.schema.validation", "true");
        let redpanda = ("redpanda.value.schema.id.validation", "true");
        let strategy = ("redpanda.value.subject.name.strategy", "RecordNameStrategy");
        let mode = ("ottla.schema.validation.mode", "content");
        for (source, own, expected) in [
            (&[][..], &[confluent][..], &[confluent.0][..]),
            (&[], &[mode], &[]),
            (&[confluent], &[redpanda], &[]),
            (&[confluent], &[redpanda, strategy, mode], &[strategy.0, mode.0]),
            (&[confluent, mode], &[confluent], &[]),
        ] {
            assert_eq!(
                stricter_validation("t", &values(source), &values(own)),
                expected,
                "{own:?}"
            );
        }
    }

    #[test]
    fn weaker_durability_is_unsafe_only_if_the_destination_could_do_better() {
        let source = Durability { replicas: 3, min_isr: 2 };
        for (replicas, min_isr, broker_count, expected) in [
            (3, 2, 4, &[][..]),
            (4, 3, 4, &[]),
            (1, 1, 3, &[true]),
            (1, 1, 1, &[false]),
            (3, 1, 3, &[true]),
            (3, 3, 3, &[true]),
            (2, 1, 2, &[false, false]),
        ] {
            let findings = Durability { replicas, min_isr }.compare("t", source, broker_count);
            let found: Vec<_> = findings.iter().map(|finding| finding.is_unsafe).collect();
            assert_eq!(found, expected, "{findings:?}");
        }
    }
}
