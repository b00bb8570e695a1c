//! A group, its members, and its positions in partitions. Pure.

use std::ops::Range;

use ottla_client::wire::group_explanation::Rebalance;
use ottla_client::{ApiError, TopicPartition};

use crate::rights::Rights;

/// Share of the write rate by which reads have to differ from it to be a trend: the two are measured at different moments.
const TREND_SHARE_MIN: f64 = 0.1;
/// Seconds of writes that wait for a group which keeps up, because it commits only now and then.
const COMMIT_INTERVAL_MAX_SECONDS: f64 = 30.0;

/// Kafka's types of groups.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GroupKind {
    #[default]
    Classic,
    Consumer,
    Share,
    Streams,
}

/// A group as its coordinator and the leaders of its partitions tell it.
#[derive(Clone, Debug)]
pub struct Group {
    pub id: String,
    pub kind: GroupKind,
    /// `consumer`, `connect`, …; empty for a group that only commits offsets.
    pub protocol: String,
    /// `Stable`, `Empty`, …
    pub state: String,
    pub coordinator: i32,
    /// Empty while there is none.
    pub assignor: String,
    pub members: Vec<Member>,
    /// Partitions with an offset or a member, sorted.
    pub positions: Vec<Position>,
    /// `None` from Apache Kafka's brokers.
    pub history: Option<History>,
    pub rights: Rights,
    /// The reason why members or offsets are missing.
    pub refusal: Option<ApiError>,
}

/// A member of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    pub id: String,
    pub instance_id: Option<String>,
    pub client_id: String,
    /// With a leading `/`, as Kafka has it.
    pub host: String,
    pub partitions: Vec<TopicPartition>,
}

/// The last rebalances of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// Time at which the coordinator was loaded: it knows of none before.
    pub since_ms: i64,
    /// The latest last.
    pub rebalances: Vec<Rebalance>,
}

/// The place of a group in one partition.
#[derive(Clone, Debug, PartialEq)]
pub struct Position {
    pub partition: TopicPartition,
    /// The next offset to read; the start offset of a share group.
    pub committed: Option<i64>,
    /// `None` from Apache Kafka's brokers, as are expiry and rates.
    pub committed_at_ms: Option<i64>,
    /// Also `None` while the offset is in use.
    pub expires_at_ms: Option<i64>,
    /// Log start offset up to high watermark; `None` where the leader did not answer.
    pub log: Option<Range<i64>>,
    /// Records that a share group has not finished, which are fewer than those after its start offset.
    pub unfinished: Option<i64>,
    /// Index of a member that reads it.
    pub member: Option<usize>,
    /// Records a second, over the last minute.
    pub read_rate: Option<f64>,
    pub write_rate: Option<f64>,
}

/// The direction of lag, in records a second.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Trend {
    KeepsUp,
    FallsBack(f64),
    CatchesUp(f64),
    /// Records wait, and none are read or written.
    Stands,
}

impl GroupKind {
    /// Kafka's name, in lower case.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Consumer => "consumer",
            Self::Share => "share",
            Self::Streams => "streams",
        }
    }

    /// The verb of `ottla` for such groups.
    #[must_use]
    pub fn verb(self) -> &'static str {
        match self {
            Self::Classic | Self::Consumer => "consumer-groups",
            Self::Share => "share-groups",
            Self::Streams => "streams-groups",
        }
    }
}

impl Group {
    /// A group of which nothing is known yet.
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
            positions: Vec::new(),
            history: None,
            rights: Rights(None),
            refusal: None,
        }
    }

    /// True if it has members, also such as the user may not see.
    #[must_use]
    pub fn is_active(&self) -> bool {
        !self.members.is_empty() || !matches!(self.state.as_str(), "Empty" | "Dead" | "")
    }

    /// Records that wait, in the partitions for which that is known; `None` if it is for none.
    #[must_use]
    pub fn lag(&self) -> Option<i64> {
        self.positions.iter().filter_map(Position::lag).reduce(i64::saturating_add)
    }

    /// The number of partitions with an offset whose lag is not known.
    #[must_use]
    pub fn unknown_lags(&self) -> usize {
        self.positions.iter().filter(|one| one.committed.is_some() && one.lag().is_none()).count()
    }

    /// Records read a second.
    #[must_use]
    pub fn read_rate(&self) -> Option<f64> {
        self.positions
            .iter()
            .filter_map(|position| position.read_rate)
            .reduce(|sum, rate| sum + rate)
    }

    #[must_use]
    pub fn trend(&self) -> Option<Trend> {
        Trend::of(&self.positions)
    }

    /// The time from which the first of its offsets may be removed.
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
    /// The name that a person knows it by.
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
    /// A position of which nothing is known yet.
    #[must_use]
    pub fn new(partition: TopicPartition) -> Self {
        Self {
            partition,
            committed: None,
            committed_at_ms: None,
            expires_at_ms: None,
            log: None,
            unfinished: None,
            member: None,
            read_rate: None,
            write_rate: None,
        }
    }

    /// Records that wait. Deleted ones do not.
    #[must_use]
    pub fn lag(&self) -> Option<i64> {
        let after_offset = || {
            let log = self.log.as_ref()?;
            Some((log.end - self.committed?.max(log.start)).max(0))
        };
        self.unfinished.or_else(after_offset)
    }

    /// Records that were deleted before the group read them.
    #[must_use]
    pub fn missed(&self) -> i64 {
        let both = self.log.as_ref().zip(self.committed);
        both.map_or(0, |(log, committed)| (log.start - committed).max(0))
    }
}

impl Trend {
    /// The trend of positions together; `None` if the brokers tell no rates.
    pub fn of<'a>(positions: impl IntoIterator<Item = &'a Position>) -> Option<Self> {
        let known = |one: &Position| Some((one.lag()? as f64, one.read_rate?, one.write_rate?));
        let sum = |sum: (f64, f64, f64), one: (f64, f64, f64)| {
            (sum.0 + one.0, sum.1 + one.1, sum.2 + one.2)
        };
        let (lag, read, written) = positions.into_iter().filter_map(known).reduce(sum)?;
        let (growth, noise) = (written - read, written * TREND_SHARE_MIN);
        Some(if lag <= written.min(read) * COMMIT_INTERVAL_MAX_SECONDS {
            Self::KeepsUp
        } else if growth > noise {
            Self::FallsBack(growth)
        } else if -growth > noise {
            Self::CatchesUp(-growth)
        } else if read > 0.0 {
            Self::KeepsUp
        } else {
            Self::Stands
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
    fn lag_counts_records_that_are_still_there() {
        let positions = [position(40, 0..100), position(10, 70..100), position(120, 0..100)];
        let figures = positions.each_ref().map(|one| (one.lag(), one.missed()));
        assert_eq!(figures, [(Some(60), 0), (Some(30), 60), (Some(0), 0)]);
        let mut group = Group::new("g".to_owned(), GroupKind::Classic);
        assert_eq!(group.lag(), None);
        group.positions = positions.into();
        group.positions.push(Position { log: None, ..position(5, 0..0) });
        assert_eq!((group.lag(), group.unknown_lags()), (Some(90), 1));
    }

    #[test]
    fn trend_ignores_the_time_between_commits_and_small_differences() {
        let trend = |lag, read, written| {
            Trend::of(&[Position {
                read_rate: Some(read),
                write_rate: Some(written),
                ..position(0, 0..lag)
            }])
        };
        assert_eq!(trend(500, 70.0, 100.0), Some(Trend::KeepsUp));
        assert_eq!(trend(50_000, 95.0, 100.0), Some(Trend::KeepsUp));
        assert_eq!(trend(50_000, 70.0, 100.0), Some(Trend::FallsBack(30.0)));
        assert_eq!(trend(50_000, 150.0, 100.0), Some(Trend::CatchesUp(50.0)));
        assert_eq!(trend(7, 0.0, 0.0), Some(Trend::Stands));
        assert_eq!(trend(0, 0.0, 0.0), Some(Trend::KeepsUp));
        assert_eq!(Trend::of(&[position(0, 0..9)]), None);
    }
}
