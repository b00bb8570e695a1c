//! The preconditions of group settings.

use ottla_settings::Effect;

use super::Enforcement::{Reject, Warn};
use super::{Entry, Precondition, Scope, names, needs};
use crate::config::{dead_letters, group};

const DEAD_LETTER_TOPIC: &str = group::ERRORS_DEADLETTERQUEUE_TOPIC_NAME.name();

const SET_BOTH: &str = "Set both on the group, or remove this setting.";

pub(super) static TABLE: &[Precondition] = &[
    Precondition::new(Warn, &["*"], unsupported, "Remove the setting."),
    Precondition::new(
        Reject,
        &["*"],
        other_brokers,
        "Every registered broker must run a release of Ottla that supports this setting.",
    ),
    Precondition::new(
        Warn,
        &[group::SHARE_RELEASE_BACKOFF_MAX_MS.name()],
        initial_backoff,
        SET_BOTH,
    ),
    Precondition::new(
        Warn,
        &[group::ERRORS_DEADLETTERQUEUE_COPY_RECORD_ENABLE.name()],
        |scope, _| needs(!scope.own(DEAD_LETTER_TOPIC).is_empty(), DEAD_LETTER_TOPIC),
        SET_BOTH,
    ),
    Precondition::new(Warn, &[DEAD_LETTER_TOPIC], names::topic_names, "Correct the name."),
    Precondition::new(
        Warn,
        &[DEAD_LETTER_TOPIC],
        |scope, _| needs(dead_letters::are_supported(scope.image), "level 2 of share.version"),
        "Raise the level with `ottla features upgrade`.",
    ),
    Precondition::new(
        Warn,
        &[DEAD_LETTER_TOPIC],
        |scope, entry| {
            let error = dead_letters::find_topic(entry.value, scope.image, scope.layers).err()?;
            Some(format!("names a topic that cannot be used, because {error}"))
        },
        "Correct the name, or create the topic with errors.deadletterqueue.group.enable=true.",
    ),
];

fn unsupported(_: &Scope<'_>, entry: Entry<'_>) -> Option<String> {
    let Effect::None(reason) = entry.key?.effect else { return None };
    Some(format!("has no effect, because {reason}"))
}

fn other_brokers(scope: &Scope<'_>, entry: Entry<'_>) -> Option<String> {
    if !group::enables_ottla_setting(entry.name, entry.value) {
        return None;
    }
    let other = scope.image.brokers.values().find(|one| !one.supports_ottla_group_configs())?;
    Some(format!("has no effect on partitions that broker {} leads", other.id))
}

fn initial_backoff(scope: &Scope<'_>, entry: Entry<'_>) -> Option<String> {
    let max_ms: i64 = entry.value.parse().ok()?;
    let initial_ms = scope.own(group::SHARE_RELEASE_BACKOFF_MS.name()).parse().unwrap_or(0);
    needs((1..=max_ms).contains(&initial_ms), "a lower, positive share.release.backoff.ms")
}
