//! Subscriptions and rebalances.

use ottla_client_core::Error;

mod classic;
mod consumer_protocol;
mod subscription;

pub(super) use consumer_protocol::Reconciler;
pub(super) use subscription::ActiveSubscription;
pub use subscription::RebalanceListener;

use super::client::Consumer;
use super::config::GroupProtocol;

impl Consumer {
    /// Advances the group membership.
    pub(super) fn step_group(&mut self) -> Result<(), Error> {
        if let Some(fatal) = &self.fatal {
            return Err(fatal.clone());
        }
        match self.config.group_protocol {
            GroupProtocol::Classic => self.step_classic(),
            GroupProtocol::Consumer => self.step_consumer_protocol(),
        }
    }
}
