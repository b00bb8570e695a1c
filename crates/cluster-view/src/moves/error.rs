//! Reasons why replicas cannot be reassigned, each with a hint. Performs no I/O.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

use ottla_client::TopicPartition;

use crate::format::join_truncated;

/// Maximum number of names listed in one message.
const NAMES_MAX: usize = 20;

/// A reason why no plan is possible, or why a drain cannot finish.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReassignmentError {
    #[error("the cluster has no broker {0}")]
    UnknownBroker(i32),
    #[error("there is no partition {0}")]
    UnknownPartition(TopicPartition),
    #[error(
        "too few brokers are left for the replication factor of {}{}",
        factors(topics),
        reasons(ineligible)
    )]
    TooFewBrokers {
        /// Topics with their replication factors.
        topics: BTreeMap<Arc<str>, usize>,
        /// Brokers that cannot accept replicas, with the reason.
        ineligible: Vec<(i32, &'static str)>,
    },
    #[error("no other broker has enough disk space for {}", format_names(.0))]
    InsufficientSpace(Vec<TopicPartition>),
    #[error("another move is under way for {}", format_names(.0))]
    Moving(Vec<TopicPartition>),
    #[error("there is no leader to copy from for {}", format_names(.0))]
    Leaderless(Vec<TopicPartition>),
    #[error("the move of {} was cancelled", format_names(.0))]
    Cancelled(Vec<TopicPartition>),
    #[error("this user may not describe {}, which may have replicas on the broker", format_names(.0))]
    Hidden(Vec<Arc<str>>),
}

impl ReassignmentError {
    /// Returns the suggested next step.
    #[must_use]
    pub fn hint(&self) -> &'static str {
        match self {
            Self::UnknownBroker(_) => "`ottla cluster list-endpoints` lists the brokers",
            Self::UnknownPartition(_) => "`ottla topics --describe` lists the partitions",
            Self::TooFewBrokers { .. } => {
                "add a broker, or give these topics fewer replicas with `ottla topics --alter \
                 --replication-factor`"
            }
            Self::InsufficientSpace(_) => "add a broker or a disk, or delete data",
            Self::Moving(_) => "wait for it to finish, or cancel it",
            Self::Leaderless(_) => {
                "start a broker that had them in sync, accept data loss with `ottla \
                 leader-election --election-type unclean`, or delete their topics; then try \
                 again"
            }
            Self::Cancelled(_) => "run the drain again to move them",
            Self::Hidden(_) => "try again as a user with Describe on all topics",
        }
    }
}

/// Joins names with commas. A long list is truncated and ends with a count of the rest.
pub fn format_names(names: impl IntoIterator<Item = impl Display>) -> String {
    join_truncated(names, NAMES_MAX)
}

fn factors(topics: &BTreeMap<Arc<str>, usize>) -> String {
    format_names(topics.iter().map(|(topic, factor)| format!("{topic} ({factor})")))
}

fn reasons(ineligible: &[(i32, &str)]) -> String {
    let reasons =
        format_names(ineligible.iter().map(|(id, reason)| format!("broker {id} {reason}")));
    if reasons.is_empty() { reasons } else { format!("; {reasons}") }
}
