//! Validates topic settings that need object storage: tiered storage (with Kafka's messages and
//! order of checks) and Iceberg tables.

use ottla_metadata::config::tiering::{self, Retention, STORE_URL, SYSTEM_ENABLE};
use ottla_metadata::config::{Layers, Values, list_items, resolve, topic};

use super::rules::invalid_config;
use crate::api_error::ApiError;
use crate::controller::Controller;

const TABLE_MODE: &str = "ottla.iceberg.mode";

impl Controller {
    /// Validates changing a topic's overrides from `before` to `after`. Each value has already been
    /// validated individually.
    pub(crate) fn check_object_storage(
        &self,
        before: &Values,
        after: &Values,
    ) -> Result<(), ApiError> {
        let checked = self.check_tiering(before, after);
        checked.and_then(|()| self.check_table(before, after)).map_err(invalid_config)
    }

    fn check_tiering(&self, before: &Values, after: &Values) -> Result<(), String> {
        let value = effective_value(Some(after), self.layers());
        if !tiering::is_enabled(after) {
            if tiering::is_enabled(before) && value("remote.log.delete.on.disable") != "true" {
                return Err("It is invalid to disable remote storage without deleting remote data. If you want to keep the \
                            remote data and turn to read only, please set \
                            `remote.storage.enable=true,remote.log.copy.disable=true`. If you want to disable remote \
                            storage and delete all remote data, please set \
                            `remote.storage.enable=false,remote.log.delete.on.disable=true`."
                    .to_owned());
            }
            return Ok(());
        }
        if !self.settings.server.flag(SYSTEM_ENABLE) {
            return Err("Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote \
                        log storage."
                .to_owned());
        }
        check_tiered(&value)?;
        // As a leader, such a broker would mistake its local log start offset for the log start
        // offset.
        match self.image.brokers.values().find(|broker| broker.lacks_tiering()) {
            Some(broker) if !tiering::is_enabled(before) => Err(format!(
                "remote.storage.enable cannot be set: broker {} has no tiered storage. Every registered broker must run \
                 with {SYSTEM_ENABLE}=true.",
                broker.id
            )),
            _ => Ok(()),
        }
    }

    fn check_table(&self, before: &Values, after: &Values) -> Result<(), String> {
        let mode = |own| effective_value(Some(own), self.layers())(TABLE_MODE);
        let requested = mode(after);
        if requested == "off" || self.has_store_url() || requested == mode(before) {
            return Ok(());
        }
        Err(format!(
            "{TABLE_MODE}={requested} needs object storage for the table's files. Set {STORE_URL} \
             on every node, controllers included, as s3://BUCKET/PREFIX or file:///FOLDER."
        ))
    }

    pub(super) fn has_store_url(&self) -> bool {
        self.settings.server.text(STORE_URL).is_some_and(|url| !url.is_empty())
    }
}

/// Validates a change to a broker's topic defaults.
pub(super) fn check_broker(now: Layers<'_>, proposed: Layers<'_>) -> Result<(), String> {
    let check = |layers| {
        let limits = ["ms", "bytes"]
            .map(|unit| Retention::from_config(unit, "log.", effective_value(None, layers)));
        check_limits(&limits)
    };
    // A violation that already exists in the static configuration must not block unrelated changes.
    let after = check(proposed);
    if after == check(now) { Ok(()) } else { after }
}

fn check_tiered(value: &impl Fn(&str) -> String) -> Result<(), String> {
    if list_items(&value("cleanup.policy")).any(|policy| policy != "delete") {
        return Err("Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an \
                    empty list."
            .to_owned());
    }
    let units = ["bytes", "ms"];
    let limits = units.map(|unit| Retention::from_config(unit, "", value));
    check_limits(&limits)?;
    match units.iter().zip(&limits).find(|(_, limits)| !limits.is_all_local()) {
        Some((unit, _)) if value("remote.log.copy.disable") == "true" => Err(format!(
            "When `remote.log.copy.disable` is set to true, the `local.retention.{unit}` and `retention.{unit}` must be \
             set to the identical value because there will be no more logs copied to the remote storage."
        )),
        _ => Ok(()),
    }
}

fn check_limits(limits: &[Retention]) -> Result<(), String> {
    let local = limits.iter().try_for_each(Retention::check_local);
    let all = local.and_then(|()| limits.iter().try_for_each(Retention::check_copy_lag));
    all.map_err(|invalid| invalid.to_string())
}

/// Returns a function that looks up the effective value of a topic setting.
fn effective_value<'a>(
    own: Option<&'a Values>,
    layers: Layers<'a>,
) -> impl Fn(&str) -> String + 'a {
    move |name| resolve::topic_value(topic::find(name).expect("a known topic setting"), own, layers)
}

#[cfg(test)]
mod tests;
