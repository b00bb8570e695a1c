//! The columns and the query condition that detect new rows. Performs no I/O.
//!
//! A query reads the rows after a position and before a limit. The limit is the earliest time that
//! a row written from now on can have, so the position never passes a future row. Like the
//! timestamp column, the position and limit are either instants or local times. Committed offsets
//! are always instants, converted using `db.timezone`.

use ottla_connect_api::ConnectError;
use ottla_connectors_common::time::{self, DAY_US};
use ottla_connectors_common::zone::Zone;

use super::dialect::{Clock, ColumnRole, Row, RowTime, SourceColumn, SourceDialect, TimeKind};
use super::position::{Position, Span};
use crate::Quotes;

/// The configured timestamp and incrementing columns. If there are none, every poll reads all rows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mode {
    /// Timestamp columns. The first non-null value is used.
    pub timestamps: Vec<String>,
    pub incrementing: Option<String>,
}

/// The [`Mode`] columns resolved for a table. A query selects them after the record's columns.
#[derive(Debug)]
pub struct ModeColumns {
    time: Option<TimeColumns>,
    /// Quoted name.
    incrementing: Option<String>,
    /// Conditions matching the rows that polling would miss.
    null_conditions: Vec<String>,
}

#[derive(Debug)]
struct TimeColumns {
    sql: RowTime,
    resolution_us: i64,
    /// True if all of the columns are dates.
    is_date: bool,
}

impl ModeColumns {
    /// Resolves the mode's columns in `table`.
    ///
    /// # Errors
    /// A column is missing, or its type cannot be used in an offset.
    pub fn new<D: SourceDialect>(
        mode: &Mode,
        table: &str,
        columns: &[SourceColumn<D::Form>],
    ) -> Result<ModeColumns, ConnectError> {
        let quotes = Quotes(Some(D::QUOTE));
        let mut null_conditions = Vec::new();
        let mut times = Vec::new();
        let mut coarsest_us = 1;
        let mut is_date = true;
        let mut is_time_required = false;
        for name in &mode.timestamps {
            let column = find(table, columns, name)?;
            let ColumnRole::Time { kind, resolution_us } = column.role else {
                return Err(ConnectError::connect(format!(
                    "Invalid type for timestamp column {name} of {table}: expected a timestamp or a date; \
                     hint: convert the column in `query`, or use mode=incrementing for a number that always grows"
                )));
            };
            times.push((column.name.as_str(), kind));
            is_date &= resolution_us == DAY_US;
            is_time_required |= !column.schema.optional;
            // Today's rows need not wait until midnight if the incrementing column distinguishes
            // them.
            if resolution_us < DAY_US || mode.incrementing.is_none() {
                coarsest_us = coarsest_us.max(resolution_us);
            }
        }
        if !times.is_empty() && !is_time_required {
            let nulls = times.iter().map(|(name, _)| format!("{} IS NULL", quotes.name(name)));
            null_conditions.push(nulls.collect::<Vec<_>>().join(" AND "));
        }
        let mut incrementing = None;
        if let Some(name) = &mode.incrementing {
            let column = find(table, columns, name)?;
            if column.role != ColumnRole::Integer {
                return Err(ConnectError::connect(format!(
                    "Invalid type for incrementing column {name} of {table}: expected an integer; \
                     hint: name another column in incrementing.column.name, or use mode=timestamp"
                )));
            }
            let quoted = quotes.name(&column.name);
            if column.schema.optional {
                null_conditions.push(format!("{quoted} IS NULL"));
            }
            incrementing = Some(quoted);
        }
        let time = (!times.is_empty()).then(|| TimeColumns {
            sql: D::row_time(&times),
            resolution_us: coarsest_us,
            is_date,
        });
        Ok(ModeColumns { time, incrementing, null_conditions })
    }

    /// Returns true if `query.suffix` can cut off the result between two rows with the same
    /// position.
    pub fn is_split_by(&self, suffix: &str) -> bool {
        let mut words = suffix.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
        let has_limit = words
            .any(|word| word.eq_ignore_ascii_case("LIMIT") || word.eq_ignore_ascii_case("FETCH"));
        has_limit && self.has_only_time()
    }

    /// Returns the limit for a query that includes all rows with this time.
    pub fn limit_after_us(&self, time_us: i64) -> i64 {
        time_us.saturating_add(self.time.as_ref().map_or(1, |time| time.resolution_us))
    }

    /// Returns true if the position is a local time.
    pub fn is_local(&self) -> bool {
        self.time.as_ref().is_some_and(|time| time.sql.kind == TimeKind::Local)
    }

    /// Returns conditions matching the rows that polling would miss. Empty if the columns are not
    /// nullable.
    pub fn null_conditions(&self) -> &[String] {
        &self.null_conditions
    }

    /// Returns a condition matching the rows that polling would miss because their time is a zero
    /// date or negative infinity.
    pub fn no_time_condition<D: SourceDialect>(&self) -> Option<String> {
        self.time.as_ref().map(|time| format!("{} = {}", time.sql.order, D::NO_TIME))
    }

    /// Returns the expressions to select after the record's columns.
    pub fn selected(&self) -> impl Iterator<Item = &str> {
        let time = self.time.as_ref().map(|time| time.sql.value.as_str());
        time.into_iter().chain(self.incrementing.as_deref())
    }

    /// Returns true if only a timestamp detects new rows, so that many rows can share a position.
    fn has_only_time(&self) -> bool {
        self.time.is_some() && self.incrementing.is_none()
    }

    /// Returns true if different rows, or two versions of a row, can have the same position.
    pub fn shares_positions(&self) -> bool {
        self.has_only_time() || self.time.as_ref().is_some_and(|time| time.resolution_us > 1)
    }

    /// Converts a committed offset, which may be from another mode, to a position.
    pub fn position_of(&self, offset: Position, zone: &Zone) -> Position {
        let offset = Position {
            timestamp_us: offset.timestamp_us.filter(|_| self.time.is_some()),
            incrementing: offset.incrementing.filter(|_| self.incrementing.is_some()),
        };
        if !self.is_local() {
            return offset;
        }
        Position { timestamp_us: offset.timestamp_us.map(|us| zone.local_us(us)), ..offset }
    }

    /// Converts a position to an offset.
    pub fn offset_of(&self, position: Position, zone: &Zone) -> Position {
        if !self.is_local() {
            return position;
        }
        let timestamp_us = position.timestamp_us.map(|us| zone.earliest_instant_us(us));
        Position { timestamp_us, ..position }
    }

    /// Returns the earliest timestamp that a row can have if it was written `age_us` ago or later.
    ///
    /// Local times are in `db.timezone`. If that is UTC, the default, they follow the server's
    /// clock, as `CURRENT_TIMESTAMP` does.
    pub fn earliest_time_us(&self, clock: Clock, zone: &Zone, age_us: i64) -> i64 {
        if !self.is_local() {
            clock.instant_us.saturating_sub(age_us)
        } else if zone.is_utc() {
            clock.local_us.saturating_sub(age_us)
        } else {
            zone.earliest_local_us_from(clock.instant_us.saturating_sub(age_us))
        }
    }

    /// Builds the `WHERE` and `ORDER BY` clauses for the rows after `position` and before
    /// `limit_us`.
    pub fn condition<D: SourceDialect>(&self, position: Position, limit_us: i64) -> String {
        let Some(TimeColumns { sql, resolution_us, is_date }) = &self.time else {
            let condition = |id: &String| match position.incrementing {
                Some(number) => format!(" WHERE {id} > {number} ORDER BY {id}"),
                None => format!(" WHERE {id} IS NOT NULL ORDER BY {id}"),
            };
            return self.incrementing.as_ref().map(condition).unwrap_or_default();
        };
        let literal = |us: i64| match sql.kind {
            TimeKind::Local => D::local_time(us),
            TimeKind::Instant => D::instant(us),
        };
        // `timestamp.initial` can fall in the middle of a day, but the date on rows written later
        // that day is equivalent to the start of the day.
        let since_us =
            position.timestamp_us.map(|us| if *is_date { us - us.rem_euclid(DAY_US) } else { us });
        let since = since_us.map_or_else(|| D::NO_TIME.to_owned(), literal);
        // Without fractional seconds, future rows can still be stamped with the current second.
        let limit_us = limit_us.max(0);
        let limit = literal(limit_us - limit_us % resolution_us);
        let indexed = since_us
            .and_then(|us| D::index_condition(sql, us))
            .map(|condition| format!("{condition} AND "))
            .unwrap_or_default();
        let number = position.incrementing.unwrap_or(-1);
        let RowTime { value: at, order, .. } = sql;
        match &self.incrementing {
            None => format!(" WHERE {indexed}{at} > {since} AND {at} < {limit} ORDER BY {order}"),
            Some(id) if since_us.is_none() => {
                format!(" WHERE {at} > {since} AND {at} < {limit} ORDER BY {order}, {id}")
            }
            Some(id) => format!(
                " WHERE {indexed}{at} < {limit} AND (({at} = {since} AND {id} > {number}) OR {at} > {since}) ORDER BY {order}, {id}"
            ),
        }
    }

    /// Builds the same clauses for the rows of a span. They may also match rows next to it.
    pub fn span_condition<D: SourceDialect>(&self, Span { after, last }: Span) -> String {
        match (&self.time, &self.incrementing, last.incrementing) {
            (None, Some(id), Some(last)) => {
                let start = after.incrementing.map(|number| format!("{id} > {number} AND "));
                format!(" WHERE {}{id} <= {last} ORDER BY {id}", start.unwrap_or_default())
            }
            _ => self.condition::<D>(after, self.limit_after_us(last.timestamp_us.unwrap_or(0))),
        }
    }

    /// Reads a row's position from its trailing values.
    ///
    /// # Errors
    /// A value cannot be used as an offset, so every query would read the row again.
    pub fn position<D: SourceDialect>(&self, row: &Row) -> Result<Position, String> {
        let mut values =
            row.iter().rev().map(|value| value.as_deref().map(String::from_utf8_lossy));
        let mut position = Position::default();
        if let Some(id) = &self.incrementing
            && let Some(text) = values.next().flatten()
        {
            let invalid = |_| format!("{id} is not a 64-bit integer");
            position.incrementing = Some(text.parse().map_err(invalid)?);
        }
        if let Some(TimeColumns { sql, .. }) = &self.time {
            let text = values.next().flatten().unwrap_or_default();
            let us = match sql.kind {
                TimeKind::Local => time::timestamp_us(&text),
                TimeKind::Instant => D::instant_us(&text),
            };
            let invalid = || format!("{} is not a valid time", sql.order);
            position.timestamp_us = Some(us.ok_or_else(invalid)?);
        }
        Ok(position)
    }
}

fn find<'a, Form>(
    table: &str,
    columns: &'a [SourceColumn<Form>],
    name: &str,
) -> Result<&'a SourceColumn<Form>, ConnectError> {
    let exact = columns.iter().find(|column| column.name == name);
    let similar = || columns.iter().find(|column| column.name.eq_ignore_ascii_case(name));
    exact.or_else(similar).ok_or_else(|| {
        ConnectError::connect(format!(
            "{table} has no column {name}, which the configured mode requires"
        ))
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_connect_api::data::{Schema, SchemaType};
    use ottla_connectors_common::time::SECOND_US;
    use ottla_connectors_mysql::client::ColumnType;

    use super::*;
    use crate::mysql::MySql;

    fn columns(timestamps: &str, incrementing: &str) -> ModeColumns {
        let time = |kind, resolution_us| ColumnRole::Time { kind, resolution_us };
        let all = [
            ("id", ColumnRole::Integer),
            ("at", time(TimeKind::Local, SECOND_US)),
            ("day", time(TimeKind::Local, DAY_US)),
            ("instant", time(TimeKind::Instant, SECOND_US)),
        ];
        let all = all.map(|(name, role)| SourceColumn {
            name: name.to_owned(),
            selected: String::new(),
            schema: Arc::new(Schema::new(SchemaType::Int64)),
            form: ColumnType::Null,
            role,
        });
        let mode = Mode {
            timestamps: timestamps.split_terminator(',').map(str::to_owned).collect(),
            incrementing: Some(incrementing.to_owned()).filter(|name| !name.is_empty()),
        };
        ModeColumns::new::<MySql>(&mode, "t", &all).expect("valid columns")
    }

    #[test]
    fn conditions_begin_after_the_position_and_end_at_a_value_that_the_column_can_store() {
        let position = Position { timestamp_us: Some(1_500_000), incrementing: Some(7) };
        let condition = |timestamps, incrementing| {
            columns(timestamps, incrementing).condition::<MySql>(position, DAY_US + 2_700_000)
        };
        assert_eq!(condition("", ""), "");
        assert_eq!(condition("", "id"), " WHERE `id` > 7 ORDER BY `id`");
        assert_eq!(
            condition("at", ""),
            " WHERE `at` > '1970-01-01 00:00:01.500000' AND `at` < '1970-01-02 00:00:02.000000' ORDER BY `at`"
        );
        for (timestamps, incrementing, part) in [
            ("at", "id", "`id` > 7) OR `at` > '1970"),
            ("at,instant", "", "ORDER BY COALESCE(`at`, `instant`)"),
            ("day", "", "`day` < '1970-01-02 00:00:00.000000'"),
            ("day", "id", "`day` < '1970-01-02 00:00:02.700000'"),
            ("day", "id", "`day` = '1970-01-01 00:00:00.000000' AND `id` > 7"),
            ("instant", "", "UNIX_TIMESTAMP(`instant`) < 86402.000000 ORDER BY `instant`"),
        ] {
            let condition = condition(timestamps, incrementing);
            assert!(condition.contains(part), "{condition}");
        }
    }

    #[test]
    fn only_a_row_limit_in_timestamp_mode_splits_rows_with_the_same_position() {
        for suffix in ["LIMIT 100", ", id limit 5", "FETCH FIRST 10 ROWS ONLY"] {
            assert!(columns("at", "").is_split_by(suffix), "{suffix}");
            assert!(!columns("at", "id").is_split_by(suffix), "{suffix}");
            assert!(!columns("", "").is_split_by(suffix), "{suffix}");
        }
        for suffix in ["", "LOCK IN SHARE MODE", ", credit_limit"] {
            assert!(!columns("at", "").is_split_by(suffix), "{suffix}");
        }
    }

    #[test]
    fn versions_of_a_row_share_a_position_within_one_second() {
        assert!(columns("at", "id").shares_positions());
        assert!(!columns("", "id").shares_positions());
    }

    #[test]
    fn the_limit_is_on_the_clock_of_the_column() {
        let hours = |count: i64| count * 3600 * SECOND_US;
        let clock = Clock { instant_us: hours(100), local_us: hours(95) };
        let limit = |column, zone| {
            columns(column, "").earliest_time_us(clock, &Zone::from_name(zone).unwrap(), hours(1))
        };
        assert_eq!(limit("at", "UTC"), hours(94));
        assert_eq!(limit("at", "+02:00"), hours(101));
        assert_eq!(limit("instant", "+02:00"), hours(99));
    }

    #[test]
    fn values_that_cannot_be_offsets_are_errors() {
        let position = |values: [&str; 2]| {
            let row = values.map(|value| Some(value.as_bytes().to_vec())).to_vec();
            columns("at", "id").position::<MySql>(&row)
        };
        let valid = Position { timestamp_us: Some(SECOND_US), incrementing: Some(7) };
        assert_eq!(position(["1970-01-01 00:00:01", "7"]), Ok(valid));
        assert!(position(["2024-00-00 00:00:00", "7"]).is_err());
        assert!(position(["1970-01-01 00:00:01", "9223372036854775808"]).is_err());
    }
}
