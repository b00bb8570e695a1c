//! The causes of errors, with PostgreSQL's names and SQLSTATE codes.

/// The cause of an error, or the class of a notice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SqlState {
    Success,
    Warning,
    ConnectionFailure,
    ProtocolViolation,
    FeatureNotSupported,
    CardinalityViolation,
    DataException,
    StringDataRightTruncation,
    NumericValueOutOfRange,
    InvalidDatetimeFormat,
    DatetimeFieldOverflow,
    InvalidTimeZoneDisplacementValue,
    IntervalFieldOverflow,
    ArraySubscriptError,
    NullValueNotAllowed,
    SubstringError,
    DivisionByZero,
    InvalidRegularExpression,
    InvalidEscapeSequence,
    InvalidArgumentForLogarithm,
    InvalidArgumentForPowerFunction,
    InvalidArgumentForWidthBucketFunction,
    CharacterNotInRepertoire,
    InvalidParameterValue,
    InvalidTextRepresentation,
    InvalidBinaryRepresentation,
    BadCopyFileFormat,
    NotNullViolation,
    ReadOnlySqlTransaction,
    NoActiveSqlTransaction,
    InFailedSqlTransaction,
    InvalidSqlStatementName,
    InvalidAuthorizationSpecification,
    InvalidPassword,
    DependentObjectsStillExist,
    InvalidCursorName,
    InvalidSavepointSpecification,
    SyntaxErrorOrAccessRuleViolation,
    InsufficientPrivilege,
    SyntaxError,
    DuplicateColumn,
    AmbiguousColumn,
    UndefinedColumn,
    UndefinedObject,
    AmbiguousFunction,
    GroupingError,
    DatatypeMismatch,
    UndefinedFunction,
    UndefinedTable,
    UndefinedParameter,
    DuplicateCursor,
    DuplicatePreparedStatement,
    DuplicateTable,
    AmbiguousAlias,
    InvalidRecursion,
    OutOfMemory,
    TooManyConnections,
    ConfigurationLimitExceeded,
    ProgramLimitExceeded,
    ObjectNotInPrerequisiteState,
    QueryCanceled,
    CannotConnectNow,
    SystemError,
}

impl SqlState {
    /// Returns the SQLSTATE code.
    pub fn code(self) -> &'static str {
        match self {
            Self::Success => "00000",
            Self::Warning => "01000",
            Self::ConnectionFailure => "08006",
            Self::ProtocolViolation => "08P01",
            Self::FeatureNotSupported => "0A000",
            Self::CardinalityViolation => "21000",
            Self::DataException => "22000",
            Self::StringDataRightTruncation => "22001",
            Self::NumericValueOutOfRange => "22003",
            Self::InvalidDatetimeFormat => "22007",
            Self::DatetimeFieldOverflow => "22008",
            Self::InvalidTimeZoneDisplacementValue => "22009",
            Self::IntervalFieldOverflow => "22015",
            Self::ArraySubscriptError => "2202E",
            Self::NullValueNotAllowed => "22004",
            Self::SubstringError => "22011",
            Self::DivisionByZero => "22012",
            Self::InvalidEscapeSequence => "22025",
            Self::InvalidRegularExpression => "2201B",
            Self::InvalidArgumentForLogarithm => "2201E",
            Self::InvalidArgumentForPowerFunction => "2201F",
            Self::InvalidArgumentForWidthBucketFunction => "2201G",
            Self::CharacterNotInRepertoire => "22021",
            Self::InvalidParameterValue => "22023",
            Self::InvalidTextRepresentation => "22P02",
            Self::InvalidBinaryRepresentation => "22P03",
            Self::BadCopyFileFormat => "22P04",
            Self::NotNullViolation => "23502",
            Self::ReadOnlySqlTransaction => "25006",
            Self::NoActiveSqlTransaction => "25P01",
            Self::InFailedSqlTransaction => "25P02",
            Self::InvalidSqlStatementName => "26000",
            Self::InvalidAuthorizationSpecification => "28000",
            Self::InvalidPassword => "28P01",
            Self::DependentObjectsStillExist => "2BP01",
            Self::InvalidCursorName => "34000",
            Self::InvalidSavepointSpecification => "3B001",
            Self::SyntaxErrorOrAccessRuleViolation => "42000",
            Self::InsufficientPrivilege => "42501",
            Self::SyntaxError => "42601",
            Self::DuplicateColumn => "42701",
            Self::AmbiguousColumn => "42702",
            Self::UndefinedColumn => "42703",
            Self::UndefinedObject => "42704",
            Self::AmbiguousFunction => "42725",
            Self::GroupingError => "42803",
            Self::DatatypeMismatch => "42804",
            Self::UndefinedFunction => "42883",
            Self::UndefinedTable => "42P01",
            Self::UndefinedParameter => "42P02",
            Self::DuplicateCursor => "42P03",
            Self::DuplicatePreparedStatement => "42P05",
            Self::DuplicateTable => "42P07",
            Self::AmbiguousAlias => "42P09",
            Self::InvalidRecursion => "42P19",
            Self::OutOfMemory => "53200",
            Self::TooManyConnections => "53300",
            Self::ConfigurationLimitExceeded => "53400",
            Self::ProgramLimitExceeded => "54000",
            Self::ObjectNotInPrerequisiteState => "55000",
            Self::QueryCanceled => "57014",
            Self::CannotConnectNow => "57P03",
            Self::SystemError => "58000",
        }
    }

    /// Returns true if the data is the cause, and not the statement or the server.
    pub fn is_about_data(self) -> bool {
        self.code().starts_with("22")
            || matches!(self, Self::CardinalityViolation | Self::ProgramLimitExceeded)
    }

    /// Returns true for a wrong name, type or literal, which is wrong in both languages.
    pub fn is_about_names_or_types(self) -> bool {
        matches!(
            self,
            Self::AmbiguousColumn
                | Self::DatatypeMismatch
                | Self::InvalidDatetimeFormat
                | Self::InvalidTextRepresentation
                | Self::UndefinedColumn
                | Self::UndefinedFunction
                | Self::UndefinedObject
                | Self::UndefinedTable
        )
    }
}
