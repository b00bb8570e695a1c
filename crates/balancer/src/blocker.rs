//! Reasons why a necessary move is impossible, each with a hint.

use std::fmt;

use ottla_ids::NodeId;
use ottla_wire::TopicPartition;

use crate::status::Obstacle;

/// A move that is necessary but impossible.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Blocker {
    pub partition: Option<TopicPartition>,
    /// The broker that a replica has to leave or be copied from, or that the balancer is waiting for.
    pub broker: NodeId,
    pub cause: Cause,
}

/// Why a move is impossible.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The partition has no leader to copy from.
    Leaderless,
    /// Another reassignment of the partition is in progress.
    Reassigning,
    /// Every broker that accepts replicas has a replica of the partition.
    TooFewBrokers { replication_factor: usize },
    /// No broker that could host the partition has enough free space.
    NoSpace,
    /// The replica needs no replacement, but the other replicas are not all in sync.
    OthersOutOfSync,
    /// The partition should gain a replica, but no broker has enough free space.
    NoSpaceToGrow,
    /// So many brokers are fenced that a network or controller fault is more likely than their loss.
    TooManyFenced { fenced: usize, registered: usize },
    /// A directory is above its limit, and no replica can leave it.
    DirectoryFull { path: String, percent: u32 },
    /// The broker is fenced, and one of its directories has no space left.
    FencedForSpace { path: String },
    /// The only brokers that could take the replica, such as `destination`, are faulty.
    FaultyDestination { destination: NodeId },
    /// Evening out is paused because the broker is faulty.
    Faulty,
    /// Evening out cannot finish until another reassignment of the partition has.
    AwaitsReassignment,
    /// Evening out is paused because the broker is fenced.
    Fenced,
    /// Evening out is paused because the broker's replica is not in sync.
    CatchingUp,
}

impl Blocker {
    /// Returns the suggested next step.
    #[must_use]
    pub fn hint(&self) -> &'static str {
        match self.cause {
            Cause::Leaderless => {
                "start a broker that had the partition in sync, accept data loss with `ottla \
                 leader-election --election-type unclean`, or delete the topic"
            }
            Cause::Reassigning | Cause::AwaitsReassignment => {
                "wait for the reassignment to finish, or cancel it"
            }
            Cause::TooFewBrokers { .. } => {
                "add a node, uncordon a broker, or lower the topic's replication factor"
            }
            Cause::NoSpace => "add a node or a disk, or delete data",
            Cause::TooManyFenced { .. } => {
                "start the fenced brokers, or remove those that are lost with `ottla cluster \
                 decommission`"
            }
            Cause::OthersOutOfSync => "start the other brokers, or wait for them to catch up",
            Cause::DirectoryFull { .. } | Cause::NoSpaceToGrow => {
                "add a node or a disk, delete data, or raise ottla.balancer.disk.max.load"
            }
            Cause::FaultyDestination { .. } | Cause::Faulty => {
                "check that broker's log, advertised.listeners and inter-broker credentials, the \
                 controller's inter.broker.listener.name, and \
                 ottla.balancer.throttle.bytes.per.second"
            }
            Cause::FencedForSpace { .. } => {
                "delete data or enlarge the disk; logs that have moved away are deleted after \
                 file.delete.delay.ms"
            }
            Cause::Fenced => "start the broker, or remove it with `ottla cluster decommission`",
            Cause::CatchingUp => "wait for the replica to catch up, or check the broker's log",
        }
    }
}

/// Formats the cause, without the partition.
impl fmt::Display for Blocker {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let broker = self.broker;
        let stays = format_args!("the replica cannot leave broker {broker} because");
        match &self.cause {
            Cause::Leaderless => write!(formatter, "{stays} the partition has no leader"),
            Cause::Reassigning => {
                write!(formatter, "{stays} another reassignment of the partition is in progress")
            }
            Cause::TooFewBrokers { replication_factor } => write!(
                formatter,
                "{stays} too few brokers are available for a replication factor of \
                 {replication_factor}"
            ),
            Cause::NoSpace => write!(formatter, "{stays} no other broker has enough disk space"),
            Cause::OthersOutOfSync => {
                write!(formatter, "{stays} the other replicas are not all in sync")
            }
            Cause::NoSpaceToGrow => {
                formatter.write_str("no broker has enough disk space for another replica")
            }
            Cause::TooManyFenced { fenced, registered } => write!(
                formatter,
                "{stays} {fenced} of {registered} brokers are fenced, which is more than 40%"
            ),
            Cause::DirectoryFull { path, percent } => write!(
                formatter,
                "the disk of directory {path} on broker {broker} is {percent}% full, and no \
                 replica can move to another directory or broker"
            ),
            Cause::FencedForSpace { path } => write!(
                formatter,
                "broker {broker} is fenced, and the disk of its directory {path} is full"
            ),
            Cause::FaultyDestination { destination } => write!(
                formatter,
                "{stays} broker {destination}, which could take it, is unreachable or copies nothing"
            ),
            Cause::Faulty => write!(
                formatter,
                "balancing is paused while broker {broker} is unreachable or copies nothing"
            ),
            Cause::AwaitsReassignment => formatter.write_str(
                "balancing cannot finish while another reassignment of the partition is in progress",
            ),
            Cause::Fenced => {
                write!(formatter, "balancing is paused while broker {broker} is fenced")
            }
            Cause::CatchingUp => write!(
                formatter,
                "balancing is paused while the replica on broker {broker} is not in sync"
            ),
        }
    }
}

impl From<&Blocker> for Obstacle {
    fn from(blocker: &Blocker) -> Self {
        Self {
            partition: blocker.partition.clone(),
            broker: Some(blocker.broker.0),
            cause: blocker.to_string(),
            hint: blocker.hint().to_owned(),
        }
    }
}
