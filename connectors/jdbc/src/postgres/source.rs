//! The PostgreSQL source dialect: lists tables and maps columns to Kafka Connect types.

use std::sync::Arc;

use ottla_connect_api::data::{Schema, SchemaType, Value, long_decimal};
use ottla_connectors_common::time::{self, DAY_US};
use ottla_connectors_postgres::connection::Connection;
use ottla_connectors_postgres::error::PgError;
use ottla_connectors_postgres::source::catalog::{self, HAS_NO_NULLS};
use ottla_connectors_postgres::source::types::{
    BinaryMode, ColumnConverter, DecimalMode, Modes, PgTypes, TimeMode, numeric,
};

use super::Postgres;
use super::session::RowSecurity;
use super::values::in_utc;
use crate::precision::Precision;
use crate::source::{
    Clock, ColumnRole, NumericMapping, OpenTransaction, Origin, Position, Row, RowTime,
    SourceColumn, SourceDialect, TableType, TimeKind, has_microseconds,
};
use crate::{Dialect as _, Quotes, TableName};

/// OIDs of `timestamp` and `timestamptz`, which this source represents in the same way.
const TIMESTAMP: u32 = 1114;
const TIMESTAMPTZ: u32 = 1184;
/// OID of `text`, which represents the types that have no equivalent in Kafka Connect.
const TEXT: u32 = 25;
/// SQLSTATE for a missing privilege.
const INSUFFICIENT_PRIVILEGE: &str = "42501";
const QUOTES: Quotes = Quotes(Some(Postgres::QUOTE));

/// A column of a table or query.
struct Column {
    name: String,
    type_id: u32,
    modifier: i32,
    is_required: bool,
}

/// How a column's values are parsed.
pub struct Form {
    converter: ColumnConverter,
    /// Whether the values are decimals that are read as doubles, although the user has not asked for it.
    is_exact_double: bool,
}

impl SourceDialect for Postgres {
    type Form = Form;
    const NO_TIME: &'static str = "'-infinity'";
    const READ_UNCOMMITTED: Option<&'static str> = None;

    fn row_time(columns: &[(&str, TimeKind)]) -> RowTime {
        let has_instant = columns.iter().any(|(_, kind)| *kind == TimeKind::Instant);
        let kind = if has_instant { TimeKind::Instant } else { TimeKind::Local };
        RowTime::first_of(columns.iter().map(|(name, _)| catalog::identifier(name)), kind)
    }

    fn local_time(us: i64) -> String {
        // An untyped literal takes the column's type, so a date column would drop the time of day.
        format!("TIMESTAMP '{}'", time::timestamp_text(us))
    }

    fn instant(us: i64) -> String {
        format!("'{}'", in_utc(&time::timestamp_text(us)))
    }

    fn instant_us(text: &str) -> Option<i64> {
        time::timestamp_us(text)
    }

    fn index_condition(_time: &RowTime, _since_us: i64) -> Option<String> {
        None
    }

    async fn clock(&mut self) -> Result<Clock, PgError> {
        let sql = format!("{}; SELECT now(), localtimestamp; COMMIT", self.begin_sql);
        let rows = self.connection.query(&sql).await?;
        let us = |index: usize| time::timestamp_us(rows.last()?.get(index)?.as_deref()?);
        let clock = us(0).zip(us(1)).map(|(instant_us, local_us)| Clock { instant_us, local_us });
        clock.ok_or_else(|| PgError::protocol("the server returned an invalid current time"))
    }

    async fn open_transactions(
        &mut self,
        origin: &Origin,
    ) -> Result<Vec<OpenTransaction>, PgError> {
        // A query or view may read any table.
        let is_read = match origin {
            Origin::Query(_) => "true".to_owned(),
            Origin::Table(table) => format!(
                "(SELECT relkind NOT IN ('r', 'p') OR oid = relation FROM pg_class WHERE oid = to_regclass({}))",
                catalog::literal(&QUOTES.table(table))
            ),
        };
        // Every transaction holds a lock, even before it writes. A prepared one has no process.
        let sql = format!(
            "SELECT virtualtransaction, bool_or(mode = 'RowExclusiveLock' AND {is_read}), bool_or(pid IS NULL) \
             FROM pg_locks WHERE pid IS NULL OR pid IN (SELECT pid FROM pg_stat_activity \
               WHERE datname = current_database() AND usesysid IS NOT NULL AND pid <> pg_backend_pid()) \
             GROUP BY 1"
        );
        let rows = match self.connection.query(&sql).await {
            Err(error) if error.code() == INSUFFICIENT_PRIVILEGE => Vec::new(),
            rows => rows?,
        };
        let transaction = |row: &Vec<Option<String>>| {
            let [id, is_writing, is_prepared] = row.as_slice() else { return None };
            Some(OpenTransaction {
                id: id.clone()?,
                is_writing: is_writing.as_deref() == Some("t"),
                // Preparing a transaction can change its ID, so its age is unknown.
                after: (is_prepared.as_deref() == Some("t")).then(Position::default),
            })
        };
        Ok(rows.iter().filter_map(transaction).collect())
    }

    async fn auto_increment_column(&mut self, origin: &Origin) -> Result<Option<String>, PgError> {
        let rows = format!("SELECT * FROM {}", origin.sql(QUOTES));
        for column in self.connection.describe(&rows).await? {
            let (table, number) = column.origin;
            let sql = format!(
                "SELECT 1 FROM pg_attribute a LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum \
                 WHERE a.attrelid = {table} AND a.attnum = {number} \
                 AND (a.attidentity <> '' OR pg_get_expr(d.adbin, d.adrelid) LIKE 'nextval(%')"
            );
            if !self.connection.query(&sql).await?.is_empty() {
                return Ok(Some(column.name));
            }
        }
        Ok(None)
    }

    fn value(
        column: &SourceColumn<Form>,
        raw: &[u8],
        report: impl Fn(&str),
    ) -> Result<Value, String> {
        let text = String::from_utf8_lossy(raw);
        let Form { converter, is_exact_double } = &column.form;
        if *is_exact_double && !Precision::Double.holds(&text) {
            report(
                "numbers that are rounded to doubles; hint: cast them to a numeric with a scale in \
                 `query`, or set numeric.mapping=best_fit_eager_double if this is intended",
            );
        }
        let reason = if converter.is_non_finite(&text) {
            "NaN or infinity has no decimal form"
        } else if let Ok(value) = converter.read(&text) {
            return Ok(value);
        } else {
            "the field's type cannot hold the value"
        };
        Err(format!("{reason}; hint: cast the column to text in `query`"))
    }

    async fn tables(&mut self, types: &[TableType]) -> Result<Vec<TableName>, PgError> {
        let letter = |kind: &TableType| match kind {
            TableType::Table => 'r',
            TableType::Partitioned => 'p',
            TableType::View => 'v',
            TableType::MaterializedView => 'm',
            TableType::Foreign => 'f',
        };
        let letters: String = types.iter().map(letter).collect();
        // A standby cannot read unlogged tables.
        let condition = format!(
            "strpos('{letters}', relkind::text) > 0 AND (relpersistence = 'p' OR NOT pg_is_in_recovery())"
        );
        tables_where(&mut self.connection, &condition).await
    }

    async fn unlogged_tables(&mut self) -> Result<Vec<TableName>, PgError> {
        tables_where(&mut self.connection, "relpersistence = 'u' AND relkind IN ('r', 'p')").await
    }

    async fn hides_rows(&mut self, table: &TableName) -> Result<bool, PgError> {
        let table = QUOTES.table(table);
        if self.row_security(&table).await? == RowSecurity::Intended {
            return Ok(false);
        }
        let sql = format!(
            "SELECT 1 FROM pg_class WHERE oid = to_regclass({}) AND (relkind = 'p' OR pg_relation_size(oid) > 0)",
            catalog::literal(&table)
        );
        Ok(!self.connection.query(&sql).await?.is_empty())
    }

    async fn may_repeat(&mut self, table: &TableName, column: &str) -> Result<bool, PgError> {
        let sql = format!(
            "SELECT 1 FROM pg_attribute JOIN pg_class c ON c.oid = attrelid \
             WHERE attrelid = to_regclass({}) AND relkind IN ('r', 'p') AND lower(attname) = lower({}) AND attidentity = '' \
             AND NOT EXISTS (SELECT FROM pg_attrdef WHERE adrelid = attrelid AND adnum = attnum \
               AND pg_get_expr(adbin, adrelid) LIKE 'nextval(%') \
             AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = attrelid AND indisunique \
               AND indpred IS NULL AND cardinality(indoption) = 1 AND indkey[0] = attnum)",
            catalog::literal(&QUOTES.table(table)),
            catalog::literal(column)
        );
        Ok(!self.connection.query(&sql).await?.is_empty())
    }

    async fn columns(
        &mut self,
        origin: &Origin,
        numbers: NumericMapping,
        keeps_doubles: bool,
    ) -> Result<Vec<SourceColumn<Form>>, PgError> {
        if self.types.is_empty() {
            self.types = catalog::types(&mut self.connection).await?;
        }
        // Unlike describing a query, running it checks the user's privileges.
        self.run(&format!("SELECT * FROM {} LIMIT 0", origin.sql(QUOTES))).await?;
        let all = match origin {
            Origin::Query(query) => query_columns(&mut self.connection, query).await?,
            Origin::Table(table) => table_columns(&mut self.connection, table).await?,
        };
        let has_doubles =
            keeps_doubles || matches!(numbers, NumericMapping::BestFit | NumericMapping::All);
        let unscaled = if has_doubles { DecimalMode::Double } else { DecimalMode::Precise };
        let known = all.into_iter().filter_map(|column| {
            let kind =
                |id, modifier, time| kind_of(&self.types, id, modifier, numbers, unscaled, time);
            let kind = kind(column.type_id, column.modifier, TimeMode::Adaptive)
                .filter(|kind| has_microseconds(&kind.schema))
                .or_else(|| kind(column.type_id, column.modifier, TimeMode::Connect))
                .or_else(|| kind(TEXT, -1, TimeMode::Connect))?;
            // Kafka Connect has no types for microseconds, or for a decimal whose scale varies.
            let is_named = has_microseconds(&kind.schema)
                || (!has_doubles && long_decimal::is_variable(&kind.schema));
            let schema = if is_named { (*kind.schema).clone() } else { plain(&kind.schema) };
            let schema = Arc::new(Schema { optional: !column.is_required, ..schema });
            let is_exact_double = schema.kind == SchemaType::Float64
                && numbers != NumericMapping::All
                && is_numeric(&self.types, column.type_id);
            let form = Form { converter: kind.with_schema(Arc::clone(&schema)), is_exact_double };
            Some(SourceColumn {
                role: role_of(&self.types, column.type_id, column.modifier),
                selected: catalog::identifier(&column.name),
                name: column.name,
                schema,
                form,
            })
        });
        Ok(known.collect())
    }

    async fn select(&mut self, sql: &str) -> Result<(), PgError> {
        let declare = format!(
            "{}; SET TRANSACTION READ ONLY; DECLARE rows NO SCROLL CURSOR FOR {sql}",
            self.begin_sql
        );
        self.connection.query(&declare).await.map(drop)
    }

    async fn fetch(&mut self, rows_max: usize) -> Result<Vec<Row>, PgError> {
        let rows = self.connection.query(&format!("FETCH {rows_max} FROM rows")).await?.into_iter();
        Ok(rows
            .map(|row| row.into_iter().map(|text| text.map(String::into_bytes)).collect())
            .collect())
    }
}

/// Lists the non-system tables that meet a condition on `pg_class`.
async fn tables_where(
    connection: &mut Connection,
    condition: &str,
) -> Result<Vec<TableName>, PgError> {
    let names = catalog::table_names(connection, condition).await?.into_iter();
    Ok(names.map(|(schema, name)| TableName { schema: Some(schema), name }).collect())
}

/// Returns a table's columns, including generated ones. Unlike the description of a query, the
/// catalog distinguishes a domain from its base type.
async fn table_columns(
    connection: &mut Connection,
    table: &TableName,
) -> Result<Vec<Column>, PgError> {
    let sql = format!(
        "SELECT attname, atttypid, atttypmod, {HAS_NO_NULLS} FROM pg_attribute \
         WHERE attrelid = to_regclass({}) AND attnum > 0 AND NOT attisdropped ORDER BY attnum",
        catalog::literal(&QUOTES.table(table))
    );
    let column = |row: Vec<Option<String>>| {
        let mut cells = row.into_iter().flatten();
        Some(Column {
            name: cells.next()?,
            type_id: cells.next()?.parse().ok()?,
            modifier: cells.next()?.parse().ok()?,
            is_required: cells.next()? == "t",
        })
    };
    let columns: Option<Vec<Column>> =
        connection.query(&sql).await?.into_iter().map(column).collect();
    columns.ok_or_else(|| PgError::protocol("the server returned an invalid column"))
}

/// Returns the result columns of a query.
async fn query_columns(connection: &mut Connection, query: &str) -> Result<Vec<Column>, PgError> {
    let columns = catalog::columns_of(connection, query).await?.into_iter().map(|column| Column {
        name: column.name,
        type_id: column.type_id,
        modifier: column.modifier,
        is_required: column.is_required,
    });
    Ok(columns.collect())
}

fn is_numeric(types: &PgTypes, id: u32) -> bool {
    types.get(&id).is_some_and(|found| found.name == "numeric")
}

fn role_of(types: &PgTypes, id: u32, modifier: i32) -> ColumnRole {
    let Some(found) = types.get(&id) else { return ColumnRole::Other };
    // A timestamp's type modifier is its number of fractional digits.
    let resolution_us = u32::try_from(modifier).map_or(1, |digits| 10_i64.pow(6 - digits.min(6)));
    match found.name.as_str() {
        _ if found.base.0 != 0 => role_of(types, found.base.0, found.base.1),
        "timestamp" => ColumnRole::Time { kind: TimeKind::Local, resolution_us },
        "timestamptz" => ColumnRole::Time { kind: TimeKind::Instant, resolution_us },
        "date" => ColumnRole::Time { kind: TimeKind::Local, resolution_us: DAY_US },
        "int2" | "int4" | "int8" | "oid" => ColumnRole::Integer,
        "numeric" if numeric(modifier).is_none_or(|(_, scale)| scale <= 0) => ColumnRole::Integer,
        _ => ColumnRole::Other,
    }
}

/// Maximum number of digits that always fit in a 64-bit integer.
const DIGITS_MAX: i32 = 18;

/// Returns the name of the primitive type that a `numeric` column is mapped to, if any.
fn number_type(modifier: i32, numbers: NumericMapping) -> Option<&'static str> {
    let (precision, scale) = numeric(modifier)?;
    let digits = precision - scale.min(0);
    let fits = digits <= DIGITS_MAX;
    let is_whole = match numbers {
        NumericMapping::Decimals => return None,
        NumericMapping::PrecisionOnly => scale == 0,
        NumericMapping::BestFit | NumericMapping::All => scale < 1,
    };
    match digits {
        _ if is_whole && !fits => None,
        // Neither the Debezium type mapping nor PostgreSQL has a one-byte integer.
        ..=4 if is_whole => Some("int2"),
        ..=9 if is_whole => Some("int4"),
        _ if is_whole => Some("int8"),
        _ if numbers == NumericMapping::All || (numbers == NumericMapping::BestFit && fits) => {
            Some("float8")
        }
        _ => None,
    }
}

/// Returns a column's converter.
fn kind_of(
    types: &PgTypes,
    id: u32,
    modifier: i32,
    numbers: NumericMapping,
    unscaled: DecimalMode,
    time: TimeMode,
) -> Option<ColumnConverter> {
    let is_numeric = is_numeric(types, id);
    let is_open = is_numeric && numeric(modifier).is_none();
    let number = is_numeric
        .then(|| number_type(modifier, numbers))
        .flatten()
        .and_then(|name| types.iter().find(|(_, known)| known.name == name));
    let (id, modifier) = number.map_or((id, modifier), |(id, _)| (*id, -1));
    let modes = Modes {
        // Without a declared scale, no single scale fits all rows.
        decimal: if is_open { unscaled } else { DecimalMode::Precise },
        time,
        binary: BinaryMode::Bytes,
        text_intervals: true,
        with_unknown: false,
        maps_hstore: false,
        money_digits: 2,
    };
    ColumnConverter::new(types, if id == TIMESTAMPTZ { TIMESTAMP } else { id }, modifier, modes)
}

/// Strips Debezium's semantic type from a schema.
fn plain(schema: &Schema) -> Schema {
    let is_own = schema.name.as_deref().is_some_and(|name| name.starts_with("io.debezium."));
    if !is_own {
        return schema.clone();
    }
    Schema { name: None, version: None, parameters: Vec::new(), ..schema.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_types_that_fit_them() {
        // numeric(precision,scale)
        let kind = |precision: i32, scale: i32, numbers| {
            number_type((precision << 16 | (scale & 0x7ff)) + 4, numbers).unwrap_or("decimal")
        };
        for (precision, scale, whole, fitting, all) in [
            (4, 0, "int2", "int2", "int2"),
            (9, 0, "int4", "int4", "int4"),
            (18, 0, "int8", "int8", "int8"),
            (19, 0, "decimal", "decimal", "decimal"),
            (10, 2, "decimal", "float8", "float8"),
            (30, 2, "decimal", "decimal", "float8"),
            (5, -2, "decimal", "int4", "int4"),
        ] {
            let found =
                [NumericMapping::PrecisionOnly, NumericMapping::BestFit, NumericMapping::All]
                    .map(|mode| kind(precision, scale, mode));
            assert_eq!(found, [whole, fitting, all], "numeric({precision},{scale})");
            assert_eq!(kind(precision, scale, NumericMapping::Decimals), "decimal");
        }
    }
}
