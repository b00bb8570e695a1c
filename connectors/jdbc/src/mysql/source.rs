//! The MySQL and MariaDB source dialect: lists tables and maps column types as Confluent's source
//! does.
//!
//! The server sends and compares `TIMESTAMP` values in the session's zone, where the hour before a
//! clock change is ambiguous. They are therefore read and compared as `UNIX_TIMESTAMP(column)`,
//! which is the stored number.

use std::ops::Range;
use std::str::FromStr;
use std::sync::Arc;

use ottla_connect_api::data::instants::{MICRO_TIME, MICRO_TIMESTAMP};
use ottla_connect_api::data::{Schema, SchemaType, Value, logical, long_decimal};
use ottla_connectors_cdc::representations::decimal_schema;
use ottla_connectors_common::time::{self, DAY_US, SECOND_US};
use ottla_connectors_mysql::binlog::{Date, DateTime};
use ottla_connectors_mysql::client::{self, Column, ColumnType, MySqlError};

use super::session::{MySql, cell};
use crate::source::{
    Clock, ColumnRole, NumericMapping, OpenTransaction, Origin, Row, RowTime, SourceColumn,
    SourceDialect, TableType, TimeKind, has_microseconds,
};
use crate::{Dialect as _, Quotes, TableName};

const QUOTES: Quotes = Quotes(Some(MySql::QUOTE));
/// The range of epoch seconds that `FROM_UNIXTIME` can convert on every server, with a one-day
/// margin.
const CONVERTIBLE_SECONDS: Range<i64> = 86_400..i32::MAX as i64 - 86_400;

impl SourceDialect for MySql {
    type Form = ColumnType;
    const NO_TIME: &'static str = "0";
    const READ_UNCOMMITTED: Option<&'static str> =
        Some("SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED");

    fn row_time(columns: &[(&str, TimeKind)]) -> RowTime {
        let names = columns.iter().map(|(name, _)| QUOTES.name(name));
        if columns.iter().any(|(_, kind)| *kind == TimeKind::Local) {
            return RowTime::first_of(names, TimeKind::Local);
        }
        let seconds = names.map(|name| format!("UNIX_TIMESTAMP({name})"));
        let mut time = RowTime::first_of(seconds, TimeKind::Instant);
        if let [(name, _)] = columns {
            time.order = QUOTES.name(name);
        }
        time
    }

    fn local_time(us: i64) -> String {
        format!("'{}'", time::timestamp_text(us))
    }

    fn instant(us: i64) -> String {
        let us = us.max(0);
        format!("{}.{:06}", us / SECOND_US, us % SECOND_US)
    }

    fn instant_us(text: &str) -> Option<i64> {
        let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
        format!("{seconds}{fraction:0<6.6}").parse().ok()
    }

    fn index_condition(time: &RowTime, since_us: i64) -> Option<String> {
        let seconds = since_us / SECOND_US;
        // The second term is the earlier one if clocks are set back within three hours.
        (time.order != time.value && CONVERTIBLE_SECONDS.contains(&seconds)).then(|| {
            format!(
                "{} >= LEAST(FROM_UNIXTIME({seconds}), FROM_UNIXTIME({seconds} + 10800) - INTERVAL 3 HOUR)",
                time.order
            )
        })
    }

    async fn clock(&mut self) -> Result<Clock, MySqlError> {
        let rows = self.connection.query("SELECT UTC_TIMESTAMP(), NOW()").await?;
        let us = |index| time::timestamp_us(cell(rows.first()?, index));
        let clock = us(0).zip(us(1)).map(|(instant_us, local_us)| Clock { instant_us, local_us });
        clock.ok_or_else(|| MySqlError::protocol("the server returned an invalid current time"))
    }

    async fn open_transactions(&mut self, _: &Origin) -> Result<Vec<OpenTransaction>, MySqlError> {
        // The list of transactions requires the PROCESS privilege.
        Ok(Vec::new())
    }

    async fn auto_increment_column(
        &mut self,
        origin: &Origin,
    ) -> Result<Option<String>, MySqlError> {
        let columns = self.describe(origin).await?;
        Ok(columns.into_iter().find(Column::is_auto_increment).map(|column| column.name))
    }

    fn value(
        column: &SourceColumn<ColumnType>,
        raw: &[u8],
        report: impl Fn(&str),
    ) -> Result<Value, String> {
        read(column.form, &column.schema, raw, report).ok_or_else(|| {
            let kind = column.schema.name.as_deref().unwrap_or(column.schema.kind.name());
            format!("the value is not a valid {kind}; hint: cast the column to CHAR in `query`")
        })
    }

    async fn tables(&mut self, types: &[TableType]) -> Result<Vec<TableName>, MySqlError> {
        let sql = "SELECT table_schema, table_name, table_type FROM information_schema.tables \
                   WHERE table_schema NOT IN ('information_schema', 'mysql', 'performance_schema', 'sys') ORDER BY 1, 2";
        let is_included = |row: &&client::Row| match cell(row, 2) {
            "BASE TABLE" | "SYSTEM VERSIONED" => types.contains(&TableType::Table),
            "VIEW" => types.contains(&TableType::View),
            _ => false,
        };
        let name = |row: &client::Row| TableName {
            schema: Some(cell(row, 0).to_owned()),
            name: cell(row, 1).to_owned(),
        };
        Ok(self.connection.query(sql).await?.iter().filter(is_included).map(name).collect())
    }

    async fn unlogged_tables(&mut self) -> Result<Vec<TableName>, MySqlError> {
        Ok(Vec::new())
    }

    async fn hides_rows(&mut self, _table: &TableName) -> Result<bool, MySqlError> {
        Ok(false)
    }

    async fn may_repeat(&mut self, table: &TableName, column: &str) -> Result<bool, MySqlError> {
        let is_table = format!(
            "table_schema = {} AND table_name = {}",
            client::quoted_text(table.schema.as_deref().unwrap_or_default()),
            client::quoted_text(&table.name)
        );
        let column = client::quoted_text(column);
        let sql = format!(
            "SELECT 1 FROM information_schema.columns \
             WHERE {is_table} AND column_name = {column} AND extra NOT LIKE '%auto_increment%' \
             AND EXISTS (SELECT 1 FROM information_schema.tables WHERE {is_table} AND table_type <> 'VIEW') \
             AND NOT EXISTS (SELECT 1 FROM information_schema.statistics WHERE {is_table} AND non_unique = 0 \
               GROUP BY index_name HAVING count(*) = 1 AND min(column_name) = {column})"
        );
        Ok(!self.connection.query(&sql).await?.is_empty())
    }

    async fn columns(
        &mut self,
        origin: &Origin,
        _numbers: NumericMapping,
        _keeps_doubles: bool,
    ) -> Result<Vec<SourceColumn<ColumnType>>, MySqlError> {
        let all = self.describe(origin).await?;
        let known = all.into_iter().filter_map(|column| {
            let schema = Schema { optional: column.is_nullable(), ..schema_of(&column)? };
            let selected = match column.kind {
                // The server prints only six digits of a FLOAT, so convert it to a double.
                ColumnType::Float => format!("{} + 0e0", QUOTES.name(&column.name)),
                ColumnType::Bit => format!("{} + 0", QUOTES.name(&column.name)),
                // MariaDB converts the zero timestamp to null.
                ColumnType::Timestamp if !column.is_nullable() => {
                    format!("COALESCE(UNIX_TIMESTAMP({}), 0)", QUOTES.name(&column.name))
                }
                ColumnType::Timestamp => format!("UNIX_TIMESTAMP({})", QUOTES.name(&column.name)),
                _ => QUOTES.name(&column.name),
            };
            Some(SourceColumn {
                role: role_of(&column),
                name: column.name,
                selected,
                schema: Arc::new(schema),
                form: column.kind,
            })
        });
        Ok(known.collect())
    }

    async fn select(&mut self, sql: &str) -> Result<(), MySqlError> {
        self.run("START TRANSACTION READ ONLY").await?;
        self.connection.select(sql).await?;
        self.has_rows = true;
        Ok(())
    }

    async fn fetch(&mut self, rows_max: usize) -> Result<Vec<Row>, MySqlError> {
        let mut rows: Vec<Row> = Vec::new();
        while self.has_rows && rows.len() < rows_max {
            match self.connection.next_row().await? {
                Some(row) => rows.push(row.map(|raw| raw.map(<[u8]>::to_vec)).collect()),
                None => self.has_rows = false,
            }
        }
        Ok(rows)
    }
}

impl MySql {
    async fn describe(&mut self, origin: &Origin) -> Result<Vec<Column>, MySqlError> {
        let sql = format!("SELECT * FROM {} LIMIT 0", origin.sql(QUOTES));
        let columns = self.connection.select(&sql).await?;
        while self.connection.next_row().await?.is_some() {}
        Ok(columns)
    }
}

fn role_of(column: &Column) -> ColumnRole {
    // `NOW()` returns whole seconds, even for a column that stores fractional seconds.
    let time = |kind| ColumnRole::Time { kind, resolution_us: SECOND_US };
    match column.kind {
        ColumnType::Timestamp => time(TimeKind::Instant),
        ColumnType::DateTime => time(TimeKind::Local),
        ColumnType::Date => ColumnRole::Time { kind: TimeKind::Local, resolution_us: DAY_US },
        ColumnType::Tiny
        | ColumnType::Short
        | ColumnType::Medium
        | ColumnType::Long
        | ColumnType::LongLong => ColumnRole::Integer,
        ColumnType::Decimal if column.decimals == 0 => ColumnRole::Integer,
        _ => ColumnRole::Other,
    }
}

/// Returns a column's schema, or `None` for types that are omitted from records.
fn schema_of(column: &Column) -> Option<Schema> {
    let by_sign = |signed, unsigned| if column.is_unsigned() { unsigned } else { signed };
    let time = |connect, precise| match column.decimals {
        ..=3 => Schema::logical(connect, 0),
        _ => Schema { version: Some(1), ..Schema::new(SchemaType::Int64).named(precise) },
    };
    Some(Schema::new(match column.kind {
        ColumnType::Tiny => by_sign(SchemaType::Int8, SchemaType::Int16),
        ColumnType::Short => by_sign(SchemaType::Int16, SchemaType::Int32),
        ColumnType::Medium | ColumnType::Long => by_sign(SchemaType::Int32, SchemaType::Int64),
        ColumnType::Bit if column.length < 8 => SchemaType::Int8,
        ColumnType::LongLong | ColumnType::Bit => SchemaType::Int64,
        ColumnType::Float => SchemaType::Float32,
        ColumnType::Double => SchemaType::Float64,
        ColumnType::Decimal => {
            // The length includes the sign and the decimal point.
            let others = u32::from(!column.is_unsigned()) + u32::from(column.decimals > 0);
            let precision = i32::try_from(column.length.saturating_sub(others)).ok();
            return Some(decimal_schema(column.decimals.into(), precision));
        }
        ColumnType::Date | ColumnType::Year => return Some(Schema::logical(logical::DATE, 0)),
        ColumnType::Time => return Some(time(logical::TIME, MICRO_TIME)),
        ColumnType::DateTime | ColumnType::Timestamp => {
            return Some(time(logical::TIMESTAMP, MICRO_TIMESTAMP));
        }
        ColumnType::Char | ColumnType::VarChar | ColumnType::Blob if column.is_binary() => {
            SchemaType::Bytes
        }
        ColumnType::Geometry | ColumnType::Vector => SchemaType::Bytes,
        ColumnType::Char
        | ColumnType::VarChar
        | ColumnType::Blob
        | ColumnType::Enum
        | ColumnType::Set
        | ColumnType::Json => SchemaType::String,
        ColumnType::Null | ColumnType::Other(_) => return None,
    }))
}

fn read(form: ColumnType, schema: &Schema, raw: &[u8], report: impl Fn(&str)) -> Option<Value> {
    fn number<T: FromStr>(raw: &[u8]) -> Option<T> {
        std::str::from_utf8(raw).ok()?.parse().ok()
    }
    let time = |us: i64| {
        if has_microseconds(schema) { Value::Int64(us) } else { Value::Date(us.div_euclid(1000)) }
    };
    // The zero date means "no date". A date with a zero month or day has no equivalent either.
    let is_all_zero = || !raw.iter().any(|byte| matches!(byte, b'1'..=b'9'));
    let is_zero = || is_all_zero() || raw.windows(3).any(|part| part == b"-00");
    let no_date = || {
        if !schema.optional {
            report("zero dates or date parts, which are 1970-01-01 in records");
            return time(0);
        }
        if !is_all_zero() {
            report("dates with a zero month or day, which are null in records");
        }
        Value::Null
    };
    let date = |us: Option<i64>| us.map(time).or_else(|| is_zero().then(no_date));
    let day = |day: Date| date(day.days().map(|days| i64::from(days) * DAY_US));
    Some(match (form, schema.kind) {
        (ColumnType::Decimal, _) => {
            long_decimal::value(std::str::from_utf8(raw).ok()?, schema.scale()?)?
        }
        (ColumnType::Date, _) => day(Date::parse(raw)?)?,
        (ColumnType::Year, _) => match number(raw)? {
            0 => date(None)?,
            year => day(Date { year, month: 1, day: 1 })?,
        },
        (ColumnType::Time, _) => {
            let text = std::str::from_utf8(raw).ok()?;
            let us = time::time_us(text.trim_start_matches('-'))?;
            time(if text.starts_with('-') { -us } else { us })
        }
        (ColumnType::Timestamp, _) => {
            let us = MySql::instant_us(std::str::from_utf8(raw).ok()?)?;
            date((us != 0).then_some(us))?
        }
        (ColumnType::DateTime, _) => date(DateTime::parse(raw)?.epoch_us())?,
        (_, SchemaType::Int8) => Value::Int8(number(raw)?),
        (_, SchemaType::Int16) => Value::Int16(number(raw)?),
        (_, SchemaType::Int32) => Value::Int32(number(raw)?),
        (_, SchemaType::Int64) => Value::Int64(number(raw)?),
        (_, SchemaType::Float32) => Value::Float32(number(raw)?),
        (_, SchemaType::Float64) => Value::Float64(number(raw)?),
        (_, SchemaType::Bytes) => Value::Bytes(raw.to_vec().into()),
        _ => Value::String(String::from_utf8_lossy(raw).into_owned()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zero_dates_become_null_or_the_epoch() {
        let date = |text: &str, optional| {
            let schema = Schema { optional, ..Schema::logical(logical::DATE, 0) };
            read(ColumnType::Date, &schema, text.as_bytes(), |_| {
                assert!(!optional || text != "0000-00-00");
            })
        };
        assert_eq!(date("0000-00-00", true), Some(Value::Null));
        assert_eq!(date("0000-00-00", false), Some(Value::Date(0)));
        assert_eq!(date("2024-00-00", true), Some(Value::Null));
    }
}
