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
    /// `FOR SYSTEM_TIME` on a source.
    SourceLookup,
    /// `FOR SYSTEM_TIME` on a subquery or a `WITH` name.
    SubqueryLookup,
    Subquery,
    With,
    ReusedName,
    GroupBy,
    GlobalAggregate,
    DistinctAggregate,
    FilteredAggregate,
    Having,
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
    EmitFinal,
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
    /// A join of a stream with a table that follows both sides.
    StreamJoinsTable,
    /// A table may be read by rows whose timestamps are not specified.
    UntimedLookup,
    /// The result is only defined if the rows of each stream have different times.
    UniqueTimes,
    FilteredClosingRecords,
}

impl Construct {
    #[cfg(test)]
    pub const COUNT: usize = Self::Offset as usize + 1;
    #[cfg(test)]
    pub const TIMED_COUNT: usize = Self::FilteredClosingRecords as usize + 1 - Self::COUNT;

    /// Returns true if the result is only defined for input in timestamp order.
    pub fn needs_time_order(self) -> bool {
        matches!(self, Self::SourceLookup | Self::SubqueryLookup | Self::RankWithTies)
    }
}
