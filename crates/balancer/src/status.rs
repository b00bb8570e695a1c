//! The balancer's status, and the tagged fields that carry it (`docs/adr/0009`).
//!
//! Brokers forward both requests to the active controller, which authorizes them as usual:
//! - ListPartitionReassignments asks for the [`BalancerStatus`].
//! - AlterPartitionReassignments carries a [`BalanceRequest`] and returns a [`BalanceProgress`].

use std::fmt;
use std::time::Duration;

use ottla_wire::additions::Addition;
use ottla_wire::codec::{DecodeError, EncodeError, Reader, Writer};
use ottla_wire::{TopicPartition, Uuid};

/// The tag of all of the balancer's fields.
const TAG: u32 = 0x4f79;

/// Minimum encoded size of an obstacle: its length prefixes and numeric fields.
const OBSTACLE_BYTES_MIN: usize = 11;

/// Maximum number of obstacles that a status lists.
pub const OBSTACLES_MAX: usize = 1000;

/// The balancer's state.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct BalancerStatus {
    pub state: State,
    pub mode: Mode,
    /// The balancer's moves in progress.
    pub running_moves: usize,
    /// Planned moves that have not started.
    pub remaining_moves: usize,
    /// Bytes that the running and remaining moves still have to copy, as far as sizes are known.
    pub bytes_left: i64,
    /// The first [`OBSTACLES_MAX`] obstacles.
    pub obstacles: Vec<Obstacle>,
    /// The number of obstacles, including those that are not listed.
    pub obstacle_count: usize,
    /// Conditions that limit or delay the balancer but do not stall it, as sentence fragments.
    pub notices: Vec<String>,
    /// Brokers that are being decommissioned or are considered dead. In the mode `off`, a dead
    /// broker keeps its replicas until `ottla cluster balance` runs.
    pub leaving_brokers: Vec<i32>,
    /// The effective `ottla.balancer.exclude.topics`.
    pub excluded_topics: Vec<String>,
    /// The effective `ottla.balancer.disk.max.load`.
    pub disk_max_load: f64,
    /// The throttle that the balancer sets on each broker, in bytes per second.
    pub throttle: Option<i64>,
    /// The recent decrease of `bytes_left` per second, once it has been measured.
    pub rate: Option<i64>,
}

/// The balancer's overall state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum State {
    /// The mode is `off`, and there is no other work, such as a decommission.
    #[default]
    Off,
    /// Nothing has to move.
    Balanced,
    /// Moves are in progress or about to start.
    Moving,
    /// An obstacle is left, and nothing moves.
    Stalled,
}

/// The value of `ottla.balancer.mode`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    #[default]
    Off,
    /// Fills new brokers, replaces dead brokers and repairs rack placement.
    Membership,
    /// Also evens out load and relieves full disks.
    Continuous,
}

/// A reason why the balancer cannot make a necessary move. The strings are sentence fragments.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Obstacle {
    pub partition: Option<TopicPartition>,
    /// The broker that a replica has to leave, or that the balancer is waiting for.
    pub broker: Option<i32>,
    pub cause: String,
    /// The suggested next step.
    pub hint: String,
}

/// Asks the controller to balance the cluster once, regardless of the mode. The client repeats the
/// request until it is finished, which also carries it over to a new controller.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BalanceRequest {
    /// A random ID that stays the same when the request is repeated.
    pub id: Uuid,
    /// Bytes per second, instead of the configured throttle.
    pub throttle: Option<i64>,
}

/// The response to a [`BalanceRequest`].
#[derive(Clone, Debug, Default, PartialEq)]
pub struct BalanceProgress {
    /// Whether the controller has done all that it can. The status then lists what is left.
    pub is_finished: bool,
    pub status: BalancerStatus,
}

impl BalancerStatus {
    /// Returns the number of unfinished moves.
    #[must_use]
    pub fn moves(&self) -> usize {
        self.running_moves + self.remaining_moves
    }

    /// Estimates the time until all moves have finished. Returns `None` without recent progress.
    #[must_use]
    pub fn time_left(&self) -> Option<Duration> {
        let rate = self.rate.filter(|rate| *rate > 0)?.unsigned_abs();
        Some(Duration::from_secs(u64::try_from(self.bytes_left).ok()?.div_ceil(rate)))
    }
}

impl State {
    pub const ALL: [Self; 4] = [Self::Off, Self::Balanced, Self::Moving, Self::Stalled];

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::Balanced => "balanced",
            Self::Moving => "moving",
            Self::Stalled => "stalled",
        }
    }

    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|state| state.name() == name)
    }
}

impl Mode {
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::Membership => "membership",
            Self::Continuous => "continuous",
        }
    }

    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        [Self::Off, Self::Membership, Self::Continuous].into_iter().find(|mode| mode.name() == name)
    }
}

/// Formats the partition, if there is one, and the cause.
impl fmt::Display for Obstacle {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.partition {
            Some(partition) => write!(formatter, "{partition}: {}", self.cause),
            None => formatter.write_str(&self.cause),
        }
    }
}

impl Obstacle {
    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        let partition = self.partition.as_ref();
        writer.string(true, partition.map_or("", |key| &key.topic))?;
        writer.i32(partition.map_or(-1, |key| key.partition));
        writer.i32(self.broker.unwrap_or(-1));
        writer.string(true, &self.cause)?;
        writer.string(true, &self.hint)
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let topic = reader.string(true)?;
        let index = reader.i32()?;
        let broker = reader.i32()?;
        Ok(Self {
            partition: (index >= 0).then(|| TopicPartition::new(topic, index)),
            broker: (broker >= 0).then_some(broker),
            cause: reader.string(true)?,
            hint: reader.string(true)?,
        })
    }
}

impl Addition for BalancerStatus {
    const TAG: u32 = TAG;

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        writer.string(true, self.state.name())?;
        writer.string(true, self.mode.name())?;
        write_count(writer, self.running_moves);
        write_count(writer, self.remaining_moves);
        writer.i64(self.bytes_left);
        writer.array(true, &self.obstacles, |writer, obstacle| obstacle.write(writer))?;
        write_count(writer, self.obstacle_count);
        writer.array(true, &self.notices, |writer, notice| writer.string(true, notice))?;
        writer.array(true, &self.leaving_brokers, |writer, id| {
            writer.i32(*id);
            Ok(())
        })?;
        writer.array(true, &self.excluded_topics, |writer, topic| writer.string(true, topic))?;
        writer.f64(self.disk_max_load);
        writer.i64(self.throttle.unwrap_or(-1));
        writer.i64(self.rate.unwrap_or(-1));
        Ok(())
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            // A state or mode from a later release is at least not `off`.
            state: State::from_name(&reader.string(true)?).unwrap_or(State::Moving),
            mode: Mode::from_name(&reader.string(true)?).unwrap_or(Mode::Continuous),
            running_moves: reader.unsigned_varint()? as usize,
            remaining_moves: reader.unsigned_varint()? as usize,
            bytes_left: reader.i64()?,
            obstacles: reader.array(true, OBSTACLE_BYTES_MIN, Obstacle::read)?,
            obstacle_count: reader.unsigned_varint()? as usize,
            notices: reader.array(true, 1, |reader| reader.string(true))?,
            leaving_brokers: reader.array(true, 4, |reader| reader.i32())?,
            excluded_topics: reader.array(true, 1, |reader| reader.string(true))?,
            disk_max_load: reader.f64()?,
            throttle: read_rate(reader)?,
            rate: read_rate(reader)?,
        })
    }
}

impl Addition for BalanceRequest {
    const TAG: u32 = TAG;

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        writer.uuid(self.id);
        writer.i64(self.throttle.unwrap_or(-1));
        Ok(())
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { id: reader.uuid()?, throttle: Some(reader.i64()?).filter(|rate| *rate > 0) })
    }
}

impl Addition for BalanceProgress {
    const TAG: u32 = TAG;

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        writer.bool(self.is_finished);
        self.status.write(writer)
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { is_finished: reader.bool()?, status: BalancerStatus::read(reader)? })
    }
}

/// Reads a rate that may be unknown.
fn read_rate(reader: &mut Reader<'_>) -> Result<Option<i64>, DecodeError> {
    Ok(Some(reader.i64()?).filter(|rate| *rate >= 0))
}

fn write_count(writer: &mut Writer, count: usize) {
    writer.unsigned_varint(u32::try_from(count).unwrap_or(u32::MAX));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_round_trip() {
        let obstacle = Obstacle {
            partition: Some(TopicPartition::new("t", 0)),
            broker: Some(0),
            cause: "c".to_owned(),
            hint: "h".to_owned(),
        };
        let status = BalancerStatus {
            state: State::Stalled,
            mode: Mode::Membership,
            running_moves: 1,
            remaining_moves: 2,
            bytes_left: 3,
            obstacles: vec![obstacle, Obstacle::default()],
            obstacle_count: 4,
            notices: vec!["n".to_owned()],
            leaving_brokers: vec![5],
            excluded_topics: vec!["e.*".to_owned()],
            disk_max_load: 0.5,
            throttle: Some(6),
            rate: Some(2),
        };
        assert_eq!(status.time_left(), Some(Duration::from_secs(2)));
        let without_rates = BalancerStatus { throttle: None, rate: None, ..status.clone() };
        let field = without_rates.field().expect("the strings are short");
        assert_eq!(BalancerStatus::find(&[field]), Ok(Some(without_rates)));

        let progress = BalanceProgress { is_finished: true, status };
        let field = progress.field().expect("the strings are short");
        assert_eq!(BalanceProgress::find(&[field]), Ok(Some(progress)));

        for throttle in [None, Some(7)] {
            let request = BalanceRequest { id: Uuid::from_halves(1, 2), throttle };
            let field = request.field().expect("the field has no strings");
            assert_eq!(BalanceRequest::find(&[field]), Ok(Some(request)));
        }
    }
}
