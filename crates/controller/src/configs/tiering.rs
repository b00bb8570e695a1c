//! Validates topic settings that need object storage: tiered storage (with Kafka's messages and
//! order of checks) and Iceberg tables.

use ottla_metadata::config::broker::{OTTLA_REMOTE_STORAGE_URL, REMOTE_LOG_STORAGE_SYSTEM_ENABLE};
use ottla_metadata::config::tiering::{self, Retention};
use ottla_metadata::config::topic::OTTLA_ICEBERG_MODE;
use ottla_metadata::config::{Layers, TopicSetting, Values, list_items, resolve, topic};

use super::rules::invalid_config;
use crate::api_error::ApiError;
use crate::controller::Controller;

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
        let layers = self.layers();
        if !tiering::is_enabled(after) {
            if tiering::is_enabled(before)
                && effective_value(topic::REMOTE_LOG_DELETE_ON_DISABLE, after, layers) != "true"
            {
                return Err("It is invalid to disable remote storage without deleting remote data. If you want to keep the \
                            remote data and turn to read only, please set \
                            `remote.storage.enable=true,remote.log.copy.disable=true`. If you want to disable remote \
                            storage and delete all remote data, please set \
                            `remote.storage.enable=false,remote.log.delete.on.disable=true`."
                    .to_owned());
            }
            return Ok(());
        }
        if !self.settings.server.flag(REMOTE_LOG_STORAGE_SYSTEM_ENABLE) {
            return Err("Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote \
                        log storage."
                .to_owned());
        }
        check_tiered(after, layers)?;
        // As a leader, such a broker would mistake its local log start offset for the log start
        // offset.
        match self.image.brokers.values().find(|broker| broker.lacks_tiering()) {
            Some(broker) if !tiering::is_enabled(before) => Err(format!(
                "remote.storage.enable cannot be set: broker {} has no tiered storage. Every registered broker must run \
                 with {REMOTE_LOG_STORAGE_SYSTEM_ENABLE}=true.",
                broker.id
            )),
            _ => Ok(()),
        }
    }

    fn check_table(&self, before: &Values, after: &Values) -> Result<(), String> {
        let mode = |own| effective_value(OTTLA_ICEBERG_MODE, own, self.layers());
        let requested = mode(after);
        if requested == "off" || self.has_store_url() || requested == mode(before) {
            return Ok(());
        }
        Err(format!(
            "{OTTLA_ICEBERG_MODE}={requested} needs object storage for the table's files. Set \
             {OTTLA_REMOTE_STORAGE_URL} on every node, controllers included, as \
             s3://BUCKET/PREFIX or file:///FOLDER."
        ))
    }

    pub(super) fn has_store_url(&self) -> bool {
        self.settings.server.text(OTTLA_REMOTE_STORAGE_URL).is_some_and(|url| !url.is_empty())
    }
}

/// Validates a change to a broker's topic defaults.
pub(super) fn check_broker(now: Layers<'_>, proposed: Layers<'_>) -> Result<(), String> {
    let check = |layers| {
        let limits =
            [Retention::in_ms("log.", None, layers), Retention::in_bytes("log.", None, layers)];
        check_limits(&limits)
    };
    // A violation that already exists in the static configuration must not block unrelated changes.
    let after = check(proposed);
    if after == check(now) { Ok(()) } else { after }
}

fn check_tiered(own: &Values, layers: Layers<'_>) -> Result<(), String> {
    if list_items(&effective_value(topic::CLEANUP_POLICY, own, layers))
        .any(|policy| policy != "delete")
    {
        return Err("Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an \
                    empty list."
            .to_owned());
    }
    let units = ["bytes", "ms"];
    let limits =
        [Retention::in_bytes("", Some(own), layers), Retention::in_ms("", Some(own), layers)];
    check_limits(&limits)?;
    match units.iter().zip(&limits).find(|(_, limits)| !limits.is_all_local()) {
        Some((unit, _))
            if effective_value(topic::REMOTE_LOG_COPY_DISABLE, own, layers) == "true" =>
        {
            Err(format!(
                "When `remote.log.copy.disable` is set to true, the `local.retention.{unit}` and `retention.{unit}` must be \
             set to the identical value because there will be no more logs copied to the remote storage."
            ))
        }
        _ => Ok(()),
    }
}

fn check_limits(limits: &[Retention]) -> Result<(), String> {
    let local = limits.iter().try_for_each(Retention::check_local);
    let all = local.and_then(|()| limits.iter().try_for_each(Retention::check_copy_lag));
    all.map_err(|invalid| invalid.to_string())
}

fn effective_value<T>(setting: TopicSetting<T>, own: &Values, layers: Layers<'_>) -> String {
    resolve::topic_value(setting.entry(), Some(own), layers)
}

#[cfg(test)]
mod tests;
