//! A group, its members, and its position in each partition. Performs no I/O.

use std::ops::{Range, RangeInclusive};

use ottla_client::wire::group_explanation::Rebalance;
use ottla_client::{ApiError, TopicPartition};

use crate::authorized_operations::AuthorizedOperations;
use crate::queues::redrive::PROGRESS_SUFFIX;

/// Minimum difference between the read and write rates, as a fraction of the write rate, to count
/// as a trend. The two rates are sampled at different times.
const TREND_FRACTION_MIN: f64 = 0.1;
/// Normal lag for a group that keeps up, in seconds of writes. Some lag is expected because offsets
/// are committed only periodically.
const COMMIT_INTERVAL_MAX_SECONDS: f64 = 30.0;

/// Kafka's group types.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GroupKind {
    #[default]
    Classic,
    Consumer,
    Share,
    Streams,
}

/// A group as reported by its coordinator and the partition leaders.
#[derive(Clone, Debug)]
pub struct Group {
    pub id: String,
    pub kind: GroupKind,
    /// `consumer`, `connect`, …; empty for a group that only commits offsets.
    pub protocol: String,
    /// `Stable`, `Empty`, …
    pub state: String,
    pub coordinator: i32,
    /// Empty if no assignor is selected.
    pub assignor: String,
    pub members: Vec<Member>,
    /// The config topics that a group of Connect workers uses. Apache Kafka's workers, and workers
    /// in a rebalance, name none.
    pub config_topics: Vec<String>,
    /// All partitions of the topics in which the group has an offset or an assignment, sorted. A
    /// share group has only the partitions with an offset or a member.
    pub positions: Vec<Position>,
    /// `None` on Apache Kafka brokers.
    pub history: Option<History>,
    pub authorized_operations: AuthorizedOperations,
    /// The reason why members or offsets are missing.
    pub error: Option<ApiError>,
}

/// A group member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    pub id: String,
    pub instance_id: Option<String>,
    pub client_id: String,
    /// Has a leading `/`, as in Kafka.
    pub host: String,
    pub partitions: Vec<TopicPartition>,
}

/// A group's recent rebalances.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// Time when the coordinator was loaded. Earlier rebalances are unknown.
    pub since_ms: i64,
    /// Oldest first.
    pub rebalances: Vec<Rebalance>,
}

/// A group's position in one partition.
#[derive(Clone, Debug, PartialEq)]
pub struct Position {
    pub partition: TopicPartition,
    /// The next offset to read or, for a share group, the start offset.
    pub committed: Option<i64>,
    /// `None` on Apache Kafka brokers, as are the expiration time and the rates.
    pub committed_at_ms: Option<i64>,
    /// Also `None` while the offset is in use.
    pub expires_at_ms: Option<i64>,
    /// From the log start offset to the high watermark. `None` if the leader did not respond.
    pub log: Option<Range<i64>>,
    /// Whether the position is a share group's, which by default starts at the latest offset.
    pub is_shared: bool,
    /// Number of records that a share group has not finished. This can be less than the number of
    /// records after its start offset.
    pub unfinished: Option<i64>,
    /// Whether a share group may have finished the records at `committed`. Apache Kafka reports
    /// only the stored start offset, which trails the last acknowledgment.
    pub may_trail: bool,
    /// Index of a member that is assigned the partition.
    pub member: Option<usize>,
    /// Records per second over the last minute.
    pub read_rate: Option<f64>,
    pub write_rate: Option<f64>,
}

/// How lag is changing, in records per second.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Trend {
    KeepingUp,
    FallingBehind(f64),
    CatchingUp(f64),
    /// There is lag, but no records are being read or written.
    Stalled,
}

impl GroupKind {
    /// Returns Kafka's name for the type, in lowercase.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Consumer => "consumer",
            Self::Share => "share",
            Self::Streams => "streams",
        }
    }

    /// Returns the `ottla` subcommand for this group type.
    #[must_use]
    pub fn subcommand(self) -> &'static str {
        match self {
            Self::Classic | Self::Consumer => "consumer-groups",
            Self::Share => "share-groups",
            Self::Streams => "streams-groups",
        }
    }
}

impl Group {
    /// Creates a group with only its ID and type filled in.
    #[must_use]
    pub fn new(id: String, kind: GroupKind) -> Self {
        Self {
            id,
            kind,
            protocol: String::new(),
            state: String::new(),
            coordinator: -1,
            assignor: String::new(),
            members: Vec::new(),
            config_topics: Vec::new(),
            positions: Vec::new(),
            history: None,
            authorized_operations: AuthorizedOperations(None),
            error: None,
        }
    }

    /// Returns whether the group belongs to SQL, Kafka Connect's workers, the schema registry, the
    /// Iceberg table writers or a redrive, rather than to an application.
    #[must_use]
    pub fn is_internal(&self) -> bool {
        ["__", "_confluent"].iter().any(|prefix| self.id.starts_with(prefix))
            || matches!(self.protocol.as_str(), "connect" | "sr" | "tables")
            || (self.kind == GroupKind::Share && self.id.ends_with(PROGRESS_SUFFIX))
    }

    /// Adds a position for each of these partitions that has none.
    pub(super) fn add_partitions(&mut self, mut partitions: Vec<TopicPartition>) {
        partitions.retain(|partition| {
            self.positions.binary_search_by(|known| known.partition.cmp(partition)).is_err()
        });
        let is_shared = self.kind == GroupKind::Share;
        let position = |partition| Position { is_shared, ..Position::new(partition) };
        self.positions.extend(partitions.into_iter().map(position));
        self.positions.sort_by(|left, right| left.partition.cmp(&right.partition));
    }

    /// Returns whether the group has members, including members that the user may not see.
    #[must_use]
    pub fn is_active(&self) -> bool {
        !self.members.is_empty() || !matches!(self.state.as_str(), "Empty" | "Dead" | "")
    }

    /// Returns the sum of the known partition lags, or `None` if no lag is known.
    #[must_use]
    pub fn lag(&self) -> Option<i64> {
        self.positions.iter().filter_map(Position::lag).reduce(i64::saturating_add)
    }

    /// Returns the part of the lag that is in partitions without a committed offset.
    #[must_use]
    pub fn uncommitted_lag(&self) -> i64 {
        let uncommitted = self.positions.iter().filter(|position| position.committed.is_none());
        uncommitted.filter_map(Position::lag).fold(0, i64::saturating_add)
    }

    /// Returns the number of partitions whose lag is unknown because their leader did not respond.
    #[must_use]
    pub fn unknown_lags(&self) -> usize {
        self.positions
            .iter()
            .filter(|position| position.has_start() && position.lag().is_none())
            .count()
    }

    /// Returns the records read per second.
    #[must_use]
    pub fn read_rate(&self) -> Option<f64> {
        self.positions
            .iter()
            .filter_map(|position| position.read_rate)
            .reduce(|sum, rate| sum + rate)
    }

    #[must_use]
    pub fn trend(&self) -> Option<Trend> {
        Trend::from_positions(&self.positions)
    }

    /// Returns the earliest time at which one of the group's offsets can expire.
    #[must_use]
    pub fn expires_at_ms(&self) -> Option<i64> {
        self.positions.iter().filter_map(|position| position.expires_at_ms).min()
    }

    #[must_use]
    pub fn member_of(&self, position: &Position) -> Option<&Member> {
        self.members.get(position.member?)
    }
}

impl Member {
    /// Returns the member's display name.
    #[must_use]
    pub fn name(&self) -> &str {
        match &self.instance_id {
            Some(instance_id) => instance_id,
            None if self.client_id.is_empty() => &self.id,
            None => &self.client_id,
        }
    }
}

impl Position {
    /// Creates a position with only its partition filled in.
    #[must_use]
    pub fn new(partition: TopicPartition) -> Self {
        Self {
            partition,
            committed: None,
            committed_at_ms: None,
            expires_at_ms: None,
            log: None,
            is_shared: false,
            unfinished: None,
            may_trail: false,
            member: None,
            read_rate: None,
            write_rate: None,
        }
    }

    /// Returns whether it is known where the group continues. Without a committed offset, all of a
    /// partition's records are unread, except in a share group.
    pub(super) fn has_start(&self) -> bool {
        self.committed.is_some() || !self.is_shared
    }

    /// Returns the first offset in the log that the group has not committed.
    pub(super) fn next_offset(&self) -> Option<i64> {
        let log = self.log.as_ref().filter(|_| self.has_start())?;
        Some(self.committed.map_or(log.start, |committed| committed.max(log.start)))
    }

    /// Returns the number of unread records, excluding deleted records.
    #[must_use]
    pub fn lag(&self) -> Option<i64> {
        let after_offset = || Some((self.log.as_ref()?.end - self.next_offset()?).max(0));
        self.unfinished.or_else(after_offset)
    }

    /// Returns the offsets that the first unread record can have. The range has one offset unless
    /// the position [may trail](Self::may_trail).
    #[must_use]
    pub fn first_unread(&self) -> Option<RangeInclusive<i64>> {
        let log = self.log.as_ref()?;
        let earliest = self.next_offset()?;
        let unfinished = self.unfinished.filter(|_| self.may_trail);
        Some(earliest..=unfinished.map_or(earliest, |count| earliest.max(log.end - count)))
    }

    /// Returns the number of records that were deleted before the group read them.
    #[must_use]
    pub fn missed(&self) -> i64 {
        let both = self.log.as_ref().zip(self.committed);
        both.map_or(0, |(log, committed)| (log.start - committed).max(0))
    }
}

impl Trend {
    /// Returns the combined trend of `positions`, or `None` if the brokers do not report rates.
    pub fn from_positions<'a>(positions: impl IntoIterator<Item = &'a Position>) -> Option<Self> {
        let known = |position: &Position| {
            Some((position.lag()? as f64, position.read_rate?, position.write_rate?))
        };
        let sum = |sum: (f64, f64, f64), position: (f64, f64, f64)| {
            (sum.0 + position.0, sum.1 + position.1, sum.2 + position.2)
        };
        let (lag, read, written) = positions.into_iter().filter_map(known).reduce(sum)?;
        let growth = written - read;
        let noise = written * TREND_FRACTION_MIN;
        Some(if lag <= written.min(read) * COMMIT_INTERVAL_MAX_SECONDS {
            Self::KeepingUp
        } else if growth > noise {
            Self::FallingBehind(growth)
        } else if -growth > noise {
            Self::CatchingUp(-growth)
        } else if read > 0.0 {
            Self::KeepingUp
        } else {
            Self::Stalled
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn position(committed: i64, log: Range<i64>) -> Position {
        Position {
            committed: Some(committed),
            log: Some(log),
            ..Position::new(TopicPartition::new("t", 0))
        }
    }

    #[test]
    fn lag_excludes_deleted_records() {
        let positions = [position(40, 0..100), position(10, 70..100), position(120, 0..100)];
        let figures = positions.each_ref().map(|position| (position.lag(), position.missed()));
        assert_eq!(figures, [(Some(60), 0), (Some(30), 60), (Some(0), 0)]);
        let mut group = Group::new("g".to_owned(), GroupKind::Classic);
        assert_eq!(group.lag(), None);
        group.positions = positions.into();
        group.positions.push(Position { log: None, ..position(5, 0..0) });
        assert_eq!((group.lag(), group.unknown_lags()), (Some(90), 1));
    }

    #[test]
    fn lag_includes_partitions_without_a_commit_except_in_share_groups() {
        let uncommitted = Position { committed: None, ..position(0, 30..100) };
        let mut group = Group::new("g".to_owned(), GroupKind::Classic);
        group.positions = vec![position(9, 0..10), uncommitted.clone()];
        assert_eq!((group.lag(), group.uncommitted_lag()), (Some(71), 70));
        assert_eq!(uncommitted.first_unread(), Some(30..=30));
        assert_eq!(Position { is_shared: true, ..uncommitted }.lag(), None);
    }

    #[test]
    fn lag_bounds_the_first_unread_record_of_a_trailing_position() {
        let exact = Position { unfinished: Some(2), ..position(3, 0..10) };
        assert_eq!(exact.first_unread(), Some(3..=3));
        assert_eq!(Position { may_trail: true, ..exact }.first_unread(), Some(3..=8));
    }

    #[test]
    fn trend_ignores_the_time_between_commits_and_small_differences() {
        let trend = |lag, read, written| {
            Trend::from_positions(&[Position {
                read_rate: Some(read),
                write_rate: Some(written),
                ..position(0, 0..lag)
            }])
        };
        assert_eq!(trend(500, 70.0, 100.0), Some(Trend::KeepingUp));
        assert_eq!(trend(50_000, 95.0, 100.0), Some(Trend::KeepingUp));
        assert_eq!(trend(50_000, 70.0, 100.0), Some(Trend::FallingBehind(30.0)));
        assert_eq!(trend(50_000, 150.0, 100.0), Some(Trend::CatchingUp(50.0)));
        assert_eq!(trend(7, 0.0, 0.0), Some(Trend::Stalled));
        assert_eq!(trend(0, 0.0, 0.0), Some(Trend::KeepingUp));
        assert_eq!(Trend::from_positions(&[position(0, 0..9)]), None);
    }
}
