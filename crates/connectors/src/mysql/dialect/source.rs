//! MySQL and MariaDB for the source: their tables, and columns with the types that Confluent's source gives them.

use std::str::FromStr;
use std::sync::Arc;

use ottla_connect_api::data::calendar::DAY_MS;
use ottla_connect_api::data::{Schema, SchemaType, Value, logical, long_decimal};

use super::session::{MySql, cell};
use crate::cdc::forms::decimal_schema;
use crate::cdc::time;
use crate::jdbc::source::{Numbers, Origin, Row, SourceColumn, SourceDialect, TableType};
use crate::jdbc::{Dialect as _, Quotes, TableName};
use crate::mysql::binlog::{Date, DateTime};
use crate::mysql::client::{self, Column, ColumnType, MySqlError};

const QUOTES: Quotes = Quotes(Some(MySql::QUOTE));

impl SourceDialect for MySql {
    type Form = ColumnType;

    fn time_ago(ms: i64) -> String {
        // In whole seconds: a column without fractions gives the present second to rows that are yet to come.
        format!("(NOW() - INTERVAL {} SECOND)", ms.unsigned_abs().div_ceil(1000))
    }

    fn value(column: &SourceColumn<ColumnType>, sent: &[u8]) -> Result<Value, String> {
        read(column.form, &column.schema, sent).ok_or_else(|| {
            format!("{} is no {}", String::from_utf8_lossy(sent), column.schema.kind.name())
        })
    }

    async fn tables(&mut self, types: &[TableType]) -> Result<Vec<TableName>, MySqlError> {
        let sql = "SELECT table_schema, table_name, table_type FROM information_schema.tables \
                   WHERE table_schema NOT IN ('information_schema', 'mysql', 'performance_schema', 'sys') ORDER BY 1, 2";
        let is_wanted = |row: &&client::Row| match cell(row, 2) {
            "BASE TABLE" | "SYSTEM VERSIONED" => types.contains(&TableType::Table),
            "VIEW" => types.contains(&TableType::View),
            _ => false,
        };
        let name = |row: &client::Row| TableName {
            schema: Some(cell(row, 0).to_owned()),
            name: cell(row, 1).to_owned(),
        };
        Ok(self.connection.query(sql).await?.iter().filter(is_wanted).map(name).collect())
    }

    async fn columns(
        &mut self,
        origin: &Origin,
        _numbers: Numbers,
    ) -> Result<Vec<SourceColumn<ColumnType>>, MySqlError> {
        let sql = format!("SELECT * FROM {} LIMIT 0", origin.sql(QUOTES));
        let all = self.connection.select(&sql).await?;
        while self.connection.next_row().await?.is_some() {}
        let known = all.into_iter().filter_map(|column| {
            let schema = Schema { optional: column.is_nullable(), ..schema_of(&column)? };
            let selected = match column.kind {
                // The server writes six digits of a FLOAT.
                ColumnType::Float => format!("{} + 0e0", QUOTES.name(&column.name)),
                ColumnType::Bit => format!("{} + 0", QUOTES.name(&column.name)),
                _ => QUOTES.name(&column.name),
            };
            Some(SourceColumn {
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
                Some(row) => rows.push(row.map(|sent| sent.map(<[u8]>::to_vec)).collect()),
                None => self.has_rows = false,
            }
        }
        Ok(rows)
    }
}

/// Schema of a column's values; `None` for types that records leave out.
fn schema_of(column: &Column) -> Option<Schema> {
    let by_sign = |signed, unsigned| if column.is_unsigned() { unsigned } else { signed };
    Some(Schema::new(match column.kind {
        ColumnType::Tiny => by_sign(SchemaType::Int8, SchemaType::Int16),
        ColumnType::Short => by_sign(SchemaType::Int16, SchemaType::Int32),
        ColumnType::Medium | ColumnType::Long => by_sign(SchemaType::Int32, SchemaType::Int64),
        ColumnType::Bit if column.length < 8 => SchemaType::Int8,
        ColumnType::LongLong | ColumnType::Bit => SchemaType::Int64,
        ColumnType::Float => SchemaType::Float32,
        ColumnType::Double => SchemaType::Float64,
        ColumnType::Decimal => {
            // The length counts sign and point.
            let others = u32::from(!column.is_unsigned()) + u32::from(column.decimals > 0);
            let precision = i32::try_from(column.length.saturating_sub(others)).ok();
            return Some(decimal_schema(column.decimals.into(), precision));
        }
        ColumnType::Date | ColumnType::Year => return Some(Schema::logical(logical::DATE, 0)),
        ColumnType::Time => return Some(Schema::logical(logical::TIME, 0)),
        ColumnType::DateTime | ColumnType::Timestamp => {
            return Some(Schema::logical(logical::TIMESTAMP, 0));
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

fn read(form: ColumnType, schema: &Schema, sent: &[u8]) -> Option<Value> {
    fn number<T: FromStr>(sent: &[u8]) -> Option<T> {
        std::str::from_utf8(sent).ok()?.parse().ok()
    }
    // A date with a part that is zero is null, or 1970 in a column that has no null.
    let date =
        |ms: Option<i64>| ms.or((!schema.optional).then_some(0)).map_or(Value::Null, Value::Date);
    let day = |day: Date| date(day.days().map(|days| i64::from(days) * DAY_MS));
    Some(match (form, schema.kind) {
        (ColumnType::Decimal, _) => {
            long_decimal::value(std::str::from_utf8(sent).ok()?, schema.scale()?)?
        }
        (ColumnType::Date, _) => day(Date::parse(sent)?),
        (ColumnType::Year, _) => match number(sent)? {
            0 => date(None),
            year => day(Date { year, month: 1, day: 1 }),
        },
        (ColumnType::Time, _) => {
            let text = std::str::from_utf8(sent).ok()?;
            let ms = time::time_us(text.trim_start_matches('-'))? / 1000;
            Value::Date(if text.starts_with('-') { -ms } else { ms })
        }
        (ColumnType::DateTime | ColumnType::Timestamp, _) => {
            date(DateTime::parse(sent)?.epoch_us().map(|us| us.div_euclid(1000)))
        }
        (_, SchemaType::Int8) => Value::Int8(number(sent)?),
        (_, SchemaType::Int16) => Value::Int16(number(sent)?),
        (_, SchemaType::Int32) => Value::Int32(number(sent)?),
        (_, SchemaType::Int64) => Value::Int64(number(sent)?),
        (_, SchemaType::Float32) => Value::Float32(number(sent)?),
        (_, SchemaType::Float64) => Value::Float64(number(sent)?),
        (_, SchemaType::Bytes) => Value::Bytes(sent.to_vec().into()),
        _ => Value::String(String::from_utf8_lossy(sent).into_owned()),
    })
}
