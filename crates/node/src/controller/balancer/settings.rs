//! Reads the balancer's settings from the metadata and the controller's configuration file.

use std::sync::Arc;
use std::time::Duration;

use ottla_balancer::status::Mode;
use ottla_balancer::{Exclusions, Settings};
use ottla_metadata::config::broker::balancer::BalancerValues;
use ottla_metadata::config::{Values, broker};
use ottla_metadata::{ConfigResource, MetadataImage};

const VALIDATED: &str = "the values have been validated";

/// Updates `settings`. Regular expressions are compiled only if they have changed.
pub(super) fn update(settings: &mut Settings, file: &Values, image: &MetadataImage) {
    let cluster = image.configs.get(&ConfigResource::all_brokers()).map(Arc::as_ref);
    let values = BalancerValues { cluster, file };
    let millis = |setting| values.text(setting).parse().ok().map(Duration::from_millis);
    settings.mode = Mode::from_name(&values.text(broker::OTTLA_BALANCER_MODE)).expect(VALIDATED);
    settings.interval = millis(broker::OTTLA_BALANCER_INTERVAL_MS).expect(VALIDATED);
    settings.heal_after = millis(broker::OTTLA_BALANCER_HEAL_AFTER_MS);
    settings.throttle =
        values.text(broker::OTTLA_BALANCER_THROTTLE_BYTES_PER_SECOND).parse().expect(VALIDATED);
    settings.moves_per_broker =
        values.text(broker::OTTLA_BALANCER_MOVES_PER_BROKER).parse().expect(VALIDATED);
    settings.disk_max_load =
        values.text(broker::OTTLA_BALANCER_DISK_MAX_LOAD).parse().expect(VALIDATED);
    let patterns = values.excluded_topics();
    if patterns != settings.exclusions.patterns() {
        settings.exclusions = Exclusions::new(patterns);
    }
}
