//! `enable.metrics.push` in a [`ClientConfig`].
//!
//! That struct can't grow, because programs write it as a literal. Properties have whole milliseconds, so the choice is kept
//! in the nanoseconds of `rebootstrap_trigger`, where they change nothing. Only this file knows that.

use std::time::Duration;

use super::client::ClientConfig;
use super::properties::{ConfigError, Properties};

const OFF_NANOSECONDS: u32 = 1;
const ON_NANOSECONDS: u32 = 2;
const NANOSECONDS_PER_MILLISECOND: u32 = 1_000_000;

impl ClientConfig {
    /// `enable.metrics.push`; `None` for the default, by which producers and consumers push and admin clients do not.
    pub fn metrics_push(&self) -> Option<bool> {
        match self.rebootstrap_trigger.subsec_nanos() % NANOSECONDS_PER_MILLISECOND {
            OFF_NANOSECONDS => Some(false),
            ON_NANOSECONDS => Some(true),
            _ => None,
        }
    }

    /// Sets `enable.metrics.push`. A later change of [`rebootstrap_trigger`](Self::rebootstrap_trigger) restores its default.
    pub fn set_metrics_push(&mut self, pushes: bool) {
        let trigger = self.rebootstrap_trigger;
        let whole = trigger.subsec_millis() * NANOSECONDS_PER_MILLISECOND;
        let mark = if pushes { ON_NANOSECONDS } else { OFF_NANOSECONDS };
        self.rebootstrap_trigger = Duration::new(trigger.as_secs(), whole + mark);
    }

    /// Reads the key for a client with this default.
    pub(super) fn with_metrics_push(
        mut self,
        properties: &mut Properties<'_>,
        default: bool,
    ) -> Result<Self, ConfigError> {
        if properties.flag("enable.metrics.push", default)? != default {
            self.set_metrics_push(!default);
        }
        Ok(self)
    }
}
