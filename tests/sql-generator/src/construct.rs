//! The constructs that a generated query can use.

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Construct {
    InnerJoin,
    LeftJoin,
    RightJoin,
    FullJoin,
    ManyToManyJoin,
    SeveralEqualities,
    ResidualCondition,
    RepeatedSource,
    SourceLookup,
    SubqueryLookup,
    Subquery,
    With,
    ReusedName,
    GroupBy,
    GlobalAggregate,
    DistinctAggregate,
    FilteredAggregate,
    Having,
    TumblingWindow,
    HoppingWindow,
    SessionWindow,
    ZeroGracePeriod,
    SelectDistinct,
    TopOne,
    TopWithNumber,
    TopWithoutNumber,
    RankWithTies,
    WindowedSource,
    StreamUnion,
    TableUnion,
    PartitionBy,
    OrderBy,
    Limit,
    Offset,
    // Only queries with event time use the remaining constructs.
    Tumble,
    Hop,
    Session,
    DifferentWindows,
    RegroupedWindows,
    RankedWindows,
    WindowJoin,
    WindowEndBound,
    IntervalJoin,
    ComparedTimes,
    Within,
    JoinGracePeriod,
    FirstRow,
    Over,
    Lag,
    RowsFrame,
    RangeFrame,
    UnboundedFrame,
    In,
    NotIn,
    Exists,
    NotExists,
    TableTestsTable,
    StreamTestsTable,
    StreamTestsStream,
    /// `CREATE TABLE` for a result that can also be a stream.
    StreamAsTable,
    /// A table may be read by rows whose timestamps are not specified.
    UntimedLookup,
    /// The result is only defined if the rows of each stream have different times.
    UniqueTimes,
    /// A value depends on how often a row is processed.
    CountedRows,
    /// The query avoids [`Self::CountedRows`].
    OnlyDistinctValues,
    FilteredClosingRecords,
}

impl Construct {
    #[cfg(test)]
    pub const COUNT: usize = Self::Offset as usize + 1;
    #[cfg(test)]
    pub const TIMED_COUNT: usize = Self::FilteredClosingRecords as usize + 1 - Self::COUNT;

    /// Returns true if ksqlDB rejects every continuous query with this construct.
    pub fn is_only_standard(self) -> bool {
        matches!(
            self,
            Self::SeveralEqualities
                | Self::ResidualCondition
                | Self::Subquery
                | Self::With
                | Self::GlobalAggregate
                | Self::DistinctAggregate
                | Self::FilteredAggregate
                | Self::SelectDistinct
                | Self::StreamUnion
                | Self::Tumble
                | Self::Hop
                | Self::Session
                | Self::IntervalJoin
                | Self::Over
                | Self::In
                | Self::NotIn
                | Self::Exists
                | Self::NotExists
        )
    }

    /// Returns true if the result is only defined for input in timestamp order.
    pub fn needs_time_order(self) -> bool {
        matches!(
            self,
            Self::SourceLookup | Self::SubqueryLookup | Self::ZeroGracePeriod | Self::RankWithTies
        )
    }
}
