//! Reads the balancer's settings from the metadata and the controller's configuration file.

use std::sync::Arc;
use std::time::Duration;

use ottla_balancer::status::Mode;
use ottla_balancer::{Exclusions, Settings};
use ottla_metadata::config::Values;
use ottla_metadata::config::broker::balancer::{
    BalancerValues, DISK_MAX_LOAD, HEAL_AFTER_MS, INTERVAL_MS, MODE, MOVES_PER_BROKER, THROTTLE,
};
use ottla_metadata::{ConfigResource, MetadataImage};

const VALIDATED: &str = "the values have been validated";

/// Updates `settings`. Regular expressions are compiled only if they have changed.
pub(super) fn update(settings: &mut Settings, file: &Values, image: &MetadataImage) {
    let cluster = image.configs.get(&ConfigResource::all_brokers()).map(Arc::as_ref);
    let values = BalancerValues { cluster, file };
    let millis = |name| values.text(name).parse().ok().map(Duration::from_millis);
    settings.mode = Mode::from_name(&values.text(MODE)).expect(VALIDATED);
    settings.interval = millis(INTERVAL_MS).expect(VALIDATED);
    settings.heal_after = millis(HEAL_AFTER_MS);
    settings.throttle = values.text(THROTTLE).parse().expect(VALIDATED);
    settings.moves_per_broker = values.text(MOVES_PER_BROKER).parse().expect(VALIDATED);
    settings.disk_max_load = values.text(DISK_MAX_LOAD).parse().expect(VALIDATED);
    let patterns = values.excluded_topics();
    if patterns != settings.exclusions.patterns() {
        settings.exclusions = Exclusions::new(patterns);
    }
}
