//! A query with its input, and its statements.
//!
//! Every source has the key `k` and the columns `r` (a reference to a key), `n` (a key number) and
//! `v` (a number that identifies the record).

use std::fmt;

use super::keys::{KEYS, KeyFormat, KeyType};

/// The value of `v` in records whose only purpose is to advance stream time and close windows.
pub const CLOSING: i64 = -1;

const ALIASES: [&str; 3] = ["a", "b", "c"];

pub struct Case {
    /// The result's name, also used as the prefix for source names.
    pub name: String,
    pub key_type: KeyType,
    pub sources: Vec<Source>,
    /// `joins[i]` adds `sources[i + 1]`.
    pub joins: Vec<Join>,
    /// True to keep only rows where the last source's `v` is not a multiple of 3.
    pub has_filter: bool,
    pub output: Output,
    /// True if all records are written before the query starts. Otherwise it processes each step before the next is written.
    pub is_backlog: bool,
    /// Timestamps of the closing records, each written as a separate step after the input.
    pub closings: Vec<i64>,
    pub sink_partitions: i32,
    /// `SET` statements.
    pub settings: String,
}

pub struct Source {
    pub name: String,
    pub is_table: bool,
    pub format: KeyFormat,
    pub partitions: i32,
    /// Number of key schema versions; 0 if the format has no schema.
    pub schema_versions: usize,
    /// True if the producer does not use Java's default partitioner.
    pub has_other_partitioner: bool,
    /// Records in timestamp order.
    pub records: Vec<Record>,
}

pub struct Record {
    /// In each phase, the tables change first and the streams follow.
    pub phase: usize,
    pub timestamp: i64,
    pub key: Option<u8>,
    pub schema_version: usize,
    /// None for a tombstone.
    pub value: Option<Columns>,
}

#[derive(Clone, Copy)]
pub struct Columns {
    pub r: Option<u8>,
    pub n: u8,
    pub v: i64,
}

/// An expression over the source at the given index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Term {
    /// The column `k`.
    Key(usize),
    /// The column `r`.
    Reference(usize),
    /// The key after key number `n`.
    NextKey(usize),
    /// `n % 3`.
    Remainder(usize),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinKind {
    Inner,
    Left,
    Right,
    Full,
}

pub struct Join {
    pub kind: JoinKind,
    pub left: Term,
    pub right: Term,
    /// Present if both sides are streams.
    pub within: Option<Within>,
}

#[derive(Clone, Copy)]
pub struct Within {
    pub before_ms: i64,
    pub after_ms: i64,
    pub grace_ms: Option<i64>,
}

pub enum Output {
    Rows,
    PartitionBy(Vec<Term>),
    Aggregate(Aggregate),
}

pub struct Aggregate {
    pub groups: Vec<Term>,
    pub window: Option<Window>,
    pub grace_ms: i64,
    pub is_final: bool,
    /// True to keep only groups with several rows.
    pub has_having: bool,
}

#[derive(Clone, Copy)]
pub enum Window {
    Tumbling { size_ms: i64 },
    Hopping { size_ms: i64, advance_ms: i64 },
    Session { gap_ms: i64 },
}

impl Term {
    pub fn is_column(self) -> bool {
        matches!(self, Self::Key(_) | Self::Reference(_))
    }

    fn sql(self, key_type: KeyType) -> String {
        match self {
            Self::Key(source) => format!("{}.k", ALIASES[source]),
            Self::Reference(source) => format!("{}.r", ALIASES[source]),
            Self::NextKey(source) => {
                key_type.expression(&format!("{}.n % {KEYS} + 1", ALIASES[source]))
            }
            Self::Remainder(source) => format!("{}.n % 3", ALIASES[source]),
        }
    }
}

impl JoinKind {
    /// True if unmatched left rows appear in the result.
    pub fn keeps_left(self) -> bool {
        matches!(self, Self::Left | Self::Full)
    }

    /// True if unmatched right rows appear in the result.
    pub fn keeps_right(self) -> bool {
        matches!(self, Self::Right | Self::Full)
    }
}

impl Join {
    /// The column that holds the result's key, or `None` for the synthetic `ROWKEY`.
    fn key_column(&self) -> Option<Term> {
        let operands = match self.kind {
            JoinKind::Full => return None,
            JoinKind::Right => [self.right, self.left],
            JoinKind::Inner | JoinKind::Left => [self.left, self.right],
        };
        operands.into_iter().find(|term| term.is_column())
    }
}

impl Case {
    pub fn reads_tables_only(&self) -> bool {
        self.sources[0].is_table
    }

    pub fn is_foreign_key_join(&self) -> bool {
        self.reads_tables_only()
            && self.joins.first().is_some_and(|join| !matches!(join.left, Term::Key(_)))
    }

    pub fn aggregate(&self) -> Option<&Aggregate> {
        match &self.output {
            Output::Aggregate(aggregate) => Some(aggregate),
            _ => None,
        }
    }

    pub fn window(&self) -> Option<Window> {
        self.aggregate()?.window
    }

    pub fn makes_table(&self) -> bool {
        self.reads_tables_only() || self.aggregate().is_some()
    }

    /// True if the selected key column belongs to the side that an outer join fills with nulls. A
    /// push query then shows null, whereas the sink topic has the record key.
    pub fn has_nullable_key_column(&self) -> bool {
        let Some(join) = self.joins.last() else { return false };
        let is_nullable = match join.kind {
            JoinKind::Left => !join.left.is_column() && join.right.is_column(),
            JoinKind::Right => !join.right.is_column() && join.left.is_column(),
            JoinKind::Inner | JoinKind::Full => false,
        };
        is_nullable && matches!(self.output, Output::Rows) && !self.reads_tables_only()
    }

    /// Expressions and names of the result's key columns.
    pub fn key_columns(&self) -> Vec<(String, String)> {
        let sql = |term: &Term| term.sql(self.key_type);
        let expressions: Vec<String> = match (&self.output, self.joins.last()) {
            (Output::PartitionBy(terms), _) => terms.iter().map(sql).collect(),
            (Output::Aggregate(aggregate), _) => aggregate.groups.iter().map(sql).collect(),
            (Output::Rows, Some(join)) if !self.is_foreign_key_join() => {
                vec![join.key_column().as_ref().map_or("ROWKEY".to_owned(), sql)]
            }
            (Output::Rows, _) => vec![sql(&Term::Key(0))],
        };
        expressions.into_iter().zip(["K1", "K2"].map(str::to_owned)).collect()
    }

    /// Expressions and names of the result's value columns. Window bounds come first.
    pub fn value_columns(&self) -> Vec<(String, String)> {
        let aliases = &ALIASES[..self.sources.len()];
        if self.aggregate().is_none() {
            let column =
                |alias: &&str| (format!("{alias}.v"), format!("V{}", alias.to_uppercase()));
            return aliases.iter().map(column).collect();
        }
        let sum = format!("SUM({}.v)", aliases[aliases.len() - 1]);
        let mut columns = Vec::new();
        if self.window().is_some() {
            columns.extend([("WINDOWSTART", "WS"), ("WINDOWEND", "WE")]);
        }
        columns.extend([("COUNT(*)", "TOTAL"), (sum.as_str(), "VSUM")]);
        if !self.reads_tables_only() {
            columns.push(("MAX(a.v)", "VMAX"));
        }
        columns.into_iter().map(|(sql, name)| (sql.to_owned(), name.to_owned())).collect()
    }

    pub fn create_sources(&self) -> String {
        let key_type = self.key_type.sql();
        let create = |source: &Source| {
            let Source { name, partitions, .. } = source;
            let key = if source.is_table { "PRIMARY KEY" } else { "KEY" };
            format!(
                "CREATE {} {name} (k {key_type} {key}, r {key_type}, n INT, v INT) WITH (KAFKA_TOPIC='{name}', \
                 KEY_FORMAT='{}', VALUE_FORMAT='JSON', PARTITIONS={partitions});",
                kind(source.is_table),
                source.format.sql()
            )
        };
        self.sources.iter().map(create).collect::<Vec<_>>().join("\n")
    }

    pub fn create_query(&self) -> String {
        format!(
            "{}CREATE {} {} WITH (KEY_FORMAT='JSON', PARTITIONS={}) AS {}",
            self.settings,
            kind(self.makes_table()),
            self.name,
            self.sink_partitions,
            self.select()
        )
    }

    pub fn drop_all(&self) -> Vec<String> {
        let sources = self.sources.iter().map(|source| (&source.name, source.is_table));
        std::iter::once((&self.name, self.makes_table()))
            .chain(sources)
            .map(|(name, is_table)| {
                format!("DROP {} IF EXISTS {name} DELETE TOPIC;", kind(is_table))
            })
            .collect()
    }

    /// The statement used by both the persistent query and the push query.
    pub fn select(&self) -> String {
        let columns = self.key_columns().into_iter().chain(self.value_columns());
        let items: Vec<_> = columns.map(|(sql, name)| format!("{sql} AS {name}")).collect();
        let mut clauses =
            vec![format!("SELECT {} FROM {} a", items.join(", "), self.sources[0].name)];
        clauses.extend((0..self.joins.len()).map(|index| self.join_clause(index)));
        clauses.extend(self.aggregate().and_then(window_clause));
        clauses.extend(self.where_clause());
        let keys: Vec<_> = self.key_columns().into_iter().map(|(sql, _)| sql).collect();
        match &self.output {
            Output::Rows => {}
            Output::PartitionBy(_) => clauses.push(format!("PARTITION BY {}", keys.join(", "))),
            Output::Aggregate(aggregate) => {
                clauses.push(format!("GROUP BY {}", keys.join(", ")));
                clauses.extend(aggregate.has_having.then(|| "HAVING COUNT(*) > 1".to_owned()));
            }
        }
        let is_final = self.aggregate().is_some_and(|aggregate| aggregate.is_final);
        format!("{} EMIT {};", clauses.join(" "), if is_final { "FINAL" } else { "CHANGES" })
    }

    fn join_clause(&self, index: usize) -> String {
        let join = &self.joins[index];
        let kind = match join.kind {
            JoinKind::Inner => "JOIN",
            JoinKind::Left => "LEFT JOIN",
            JoinKind::Right => "RIGHT JOIN",
            JoinKind::Full => "FULL JOIN",
        };
        let mut clause = format!("{kind} {} {}", self.sources[index + 1].name, ALIASES[index + 1]);
        if let Some(Within { before_ms, after_ms, grace_ms }) = join.within {
            clause += &format!(" WITHIN ({}, {})", duration(before_ms), duration(after_ms));
            if let Some(grace_ms) = grace_ms {
                clause += &format!(" GRACE PERIOD {}", duration(grace_ms));
            }
        }
        format!("{clause} ON {} = {}", join.left.sql(self.key_type), join.right.sql(self.key_type))
    }

    fn where_clause(&self) -> Option<String> {
        let mut conditions = Vec::new();
        if self.has_filter {
            conditions.push(format!("COALESCE({}.v, 1) % 3 <> 0", ALIASES[self.sources.len() - 1]));
        }
        if !self.joins.is_empty() && !self.closings.is_empty() {
            let streams = self.sources.iter().zip(ALIASES).filter(|(source, _)| !source.is_table);
            conditions
                .extend(streams.map(|(_, alias)| format!("COALESCE({alias}.v, 1) <> {CLOSING}")));
        }
        (!conditions.is_empty()).then(|| format!("WHERE {}", conditions.join(" AND ")))
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}\n{}", self.create_sources(), self.create_query())?;
        for source in &self.sources {
            let Source { name, schema_versions, records, .. } = source;
            let partitioner = if source.has_other_partitioner { "another" } else { "Java's" };
            writeln!(
                f,
                "-- {name}: {} records, {schema_versions} key schemas, {partitioner} partitioner",
                records.len()
            )?;
        }
        let moment = if self.is_backlog { "before" } else { "after" };
        write!(f, "-- The records are written {moment} the query starts.")
    }
}

fn kind(is_table: bool) -> &'static str {
    if is_table { "TABLE" } else { "STREAM" }
}

fn duration(ms: i64) -> String {
    format!("{} SECONDS", ms / 1000)
}

fn window_clause(aggregate: &Aggregate) -> Option<String> {
    let start = match aggregate.window? {
        Window::Tumbling { size_ms } => format!("TUMBLING (SIZE {}", duration(size_ms)),
        Window::Hopping { size_ms, advance_ms } => {
            format!("HOPPING (SIZE {}, ADVANCE BY {}", duration(size_ms), duration(advance_ms))
        }
        Window::Session { gap_ms } => format!("SESSION ({}", duration(gap_ms)),
    };
    Some(format!("WINDOW {start}, RETENTION 1 DAY, GRACE PERIOD {})", duration(aggregate.grace_ms)))
}
