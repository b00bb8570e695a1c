//! Sends a result's rows as fast as the client reads them.

use std::collections::VecDeque;

use bytes::BytesMut;
use ottla_sql::datum::{Datum, Row};
use ottla_sql::names::shown;
use ottla_sql::parser::syntax::Query;
use ottla_sql::types::{Column, SqlType};
use ottla_sql_server::connection::{Item, Rows};
use pgwire::messages::copy::{CopyData, CopyDone, CopyOutResponse};
use pgwire::messages::data::{DataRow, FieldDescription, RowDescription};
use pgwire::messages::extendedquery::PortalSuspended;

use super::Session;
use crate::client::without_nulls;
use crate::copy::{CopyOptions, Header, encode_line};
use crate::error::{Error, Result, SqlState};
use crate::types::{WireType, modifier};
use crate::values::{self, Format};

/// A column of a result.
pub(super) struct Field {
    pub name: String,
    pub kind: WireType,
    modifier: i32,
}

impl Field {
    pub fn new(name: String, kind: &SqlType) -> Self {
        Self { name, kind: WireType::from_sql(kind), modifier: modifier(kind) }
    }
}

/// Returns the columns that a client sees for a query.
pub(super) fn query_fields(query: &Query, columns: &[Column]) -> Vec<Field> {
    let is_push = query.emit.is_some() && !query.is_subscription();
    let name = |column: &Column| if is_push { shown(&column.name) } else { column.name.clone() };
    let mut fields: Vec<_> =
        columns.iter().map(|column| Field::new(name(column), &column.kind)).collect();
    if query.is_subscription() {
        // Some drivers keep only the last of two columns with the same name.
        let mut name = "deleted".to_owned();
        while fields.iter().any(|field| field.name == name) {
            name.insert(0, '_');
        }
        fields.push(Field::new(name, &SqlType::Boolean));
    }
    fields
}

pub(super) fn describe_fields(fields: &[Field], formats: &[i16]) -> Result<RowDescription> {
    column_count(fields.len())?;
    let describe = |(field, format): (&Field, Format)| {
        let Field { name, kind, modifier } = field;
        FieldDescription::new(
            without_nulls(name),
            0,
            0,
            kind.oid(),
            kind.length(),
            *modifier,
            format as i16,
        )
    };
    let formats = Format::expand(formats, fields.len())?;
    Ok(RowDescription::new(fields.iter().zip(formats).map(describe).collect()))
}

pub(super) fn column_count(count: usize) -> Result<i16> {
    i16::try_from(count)
        .map_err(|_| Error::new(SqlState::ProgramLimitExceeded, "There are too many columns."))
}

/// The rows of a statement that the client has not received yet.
pub(super) struct ResultSet {
    pub fields: Vec<Field>,
    /// The query, until it has ended.
    source: Option<Rows>,
    pending: VecDeque<Item>,
    is_subscription: bool,
    /// The latest warning, if it has not been sent. It includes the earlier ones.
    warning: Option<String>,
    /// The command tag, unless it is `SELECT` and the number of rows.
    tag: Option<String>,
}

impl ResultSet {
    pub fn streamed(fields: Vec<Field>, rows: Rows, is_subscription: bool) -> Self {
        let pending = VecDeque::new();
        Self { fields, source: Some(rows), pending, is_subscription, warning: None, tag: None }
    }

    pub fn from_texts(header: &[&str], rows: Vec<Vec<String>>, tag: &str) -> Self {
        let row = |texts: Vec<String>| Item::Row(texts.iter().map(Datum::string).collect());
        Self {
            fields: header
                .iter()
                .map(|name| Field::new((*name).to_owned(), &SqlType::String))
                .collect(),
            source: None,
            pending: rows.into_iter().map(row).collect(),
            is_subscription: false,
            warning: None,
            tag: Some(tag.to_owned()),
        }
    }

    pub fn description(&self, formats: &[i16]) -> Result<RowDescription> {
        describe_fields(&self.fields, formats)
    }
}

impl Session {
    /// Sends the remaining rows, or suspends the result after `limit` rows.
    pub(super) async fn send_rows(
        &mut self,
        result: &mut ResultSet,
        formats: &[i16],
        limit: Option<u64>,
    ) -> Result<()> {
        let formats = Format::expand(formats, result.fields.len())?;
        let zone = self.settings.zone();
        let mut message = DataRow::new(BytesMut::new(), column_count(formats.len())?);
        let mut count = 0;
        while let Some(row) = self.next_row(result).await? {
            message.data.clear();
            for ((value, field), format) in row.iter().zip(&result.fields).zip(&formats) {
                values::encode(value, field.kind, *format, &zone, &mut message.data)?;
            }
            self.client.send(&message)?;
            count += 1;
            if Some(count) == limit {
                self.send_pending_warning(result)?;
                return self.client.send(&PortalSuspended::new());
            }
        }
        self.send_complete(result.tag.clone().unwrap_or_else(|| format!("SELECT {count}")))
    }

    /// Sends the rows as the data of `COPY`, and returns their number.
    pub(super) async fn export(
        &mut self,
        result: &mut ResultSet,
        options: &CopyOptions,
    ) -> Result<u64> {
        let columns = result.fields.len();
        let zone = self.settings.zone();
        self.client.send(&CopyOutResponse::new(0, column_count(columns)?, vec![0; columns]))?;
        if options.header != Header::Absent {
            let names: Vec<_> = result.fields.iter().map(|field| Some(&field.name)).collect();
            self.client.send(&CopyData::new(encode_line(&names, options).into()))?;
        }
        let mut count = 0;
        while let Some(row) = self.next_row(result).await? {
            let values = row.iter().zip(&result.fields);
            let texts: Vec<_> = values
                .map(|(value, field)| {
                    (!value.is_null()).then(|| values::text(value, field.kind, &zone))
                })
                .collect();
            self.client.send(&CopyData::new(encode_line(&texts, options).into()))?;
            count += 1;
        }
        self.client.send(&CopyDone::new())?;
        Ok(count)
    }

    async fn next_row(&mut self, result: &mut ResultSet) -> Result<Option<Row>> {
        self.client.flush_if_full().await?;
        loop {
            let (mut row, is_deleted) = match (result.pending.pop_front(), &mut result.source) {
                (Some(Item::Row(row)), _) => (row, false),
                (Some(Item::Deletion(row)), _) => (row, true),
                (Some(Item::Warning(warning)), source) => {
                    result.warning = Some(warning);
                    // A query without an end has no last warning.
                    if source.as_ref().is_some_and(|rows| rows.is_continuous) {
                        self.send_pending_warning(result)?;
                    }
                    continue;
                }
                (Some(Item::Error(error)), _) => {
                    self.send_pending_warning(result)?;
                    return Err((*error).into());
                }
                (None, Some(rows)) => {
                    match self.client.supervise(rows.next()).await? {
                        Some(items) => result.pending = items.into(),
                        None => result.source = None,
                    }
                    self.client.flush_if_full().await?;
                    continue;
                }
                (None, None) => return self.send_pending_warning(result).map(|()| None),
            };
            row.extend(result.is_subscription.then_some(Datum::Boolean(is_deleted)));
            assert_eq!(row.len(), result.fields.len(), "a row has a value for each column");
            return Ok(Some(row));
        }
    }

    fn send_pending_warning(&mut self, result: &mut ResultSet) -> Result<()> {
        result.warning.take().map_or(Ok(()), |warning| self.send_warning(&warning))
    }
}
