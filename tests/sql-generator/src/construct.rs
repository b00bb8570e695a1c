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
}

impl Construct {
    #[cfg(test)]
    pub const COUNT: usize = Self::Offset as usize + 1;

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
