//! Pure. The balancer, which decides where replicas and leaders belong.
//!
//! The active controller, `ottla cluster balance`, `ottla cluster drain` and the console all use
//! this planner. It knows neither the metadata image nor the client: each caller builds a
//! [`Cluster`] from what it has, and carries out the result with ordinary reassignments.
//!
//! # Layout
//! - [`cluster`]: the planner's input
//! - [`plan`]: the planner
//! - [`blocker`]: reasons why a necessary move is impossible
//! - [`rounds`]: the state machine that starts and cancels moves over time
//! - [`ledger`]: the stored record of the balancer's own moves and throttles
//! - [`settings`]: the values of the `ottla.balancer.*` settings
//! - [`status`]: the status that the active controller reports
//! - `volumes`: the free disk space once the running moves have finished
pub mod blocker;
pub mod cluster;
pub mod ledger;
pub mod plan;
pub mod rounds;
pub mod settings;
pub mod status;
mod volumes;

#[cfg(test)]
mod tests;

pub use blocker::{Blocker, Cause};
pub use cluster::{Broker, BrokerState, Cluster, Departure, Directory, Partition, Storage, Topic};
pub use ledger::{Ledger, OwnMove, Rate, Reason};
pub use ottla_ids::NodeId;
pub use plan::{DirectoryMove, Evening, Goal, Goals, Move, Plan};
pub use rounds::{Actions, Outcome, Round, Rounds};
pub use settings::{Exclusions, Settings};
