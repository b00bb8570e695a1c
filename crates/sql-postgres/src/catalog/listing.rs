//! Lists the streams, tables, views and topics as the rows that the catalog derives from.

use std::collections::{BTreeMap, BTreeSet};

use ottla_sql::datum::Datum;
use ottla_sql::names::shown;
use ottla_sql::parser::syntax::{
    ColumnRule, Expr, FromBody, FromSource, Location, NamedQuery, Query, SelectItem, SourceKind,
};
use ottla_sql::parser::{TokenKind, tokenize};
use ottla_sql::types::{Column, ColumnRole, SqlType};
use ottla_sql_server::connection::{Connection, Snapshot};
use twox_hash::XxHash3_64;

use crate::error::Result;
use crate::statement::relation_columns;
use crate::types::{BASE_TYPES, WireType, modifier};

const RELATIONS: &str = "OTTLA_CATALOG_RELATIONS";
pub(super) const COLUMNS: &str = "OTTLA_CATALOG_COLUMNS";
const TYPES: &str = "OTTLA_CATALOG_TYPES";

/// Lower OIDs belong to PostgreSQL's own objects.
const FIRST_OID: i32 = 16_384;

/// A stream, table, view or topic.
pub(super) struct Relation {
    /// The name in the SQL server.
    source: String,
    pub name: String,
    /// `r` for a table, `v` for a view, and `m` for a materialized view.
    kind: &'static str,
    is_writable: bool,
    has_primary_key: bool,
    /// The rule for each column, if a statement has given them.
    rules: Vec<ColumnRule>,
    /// Whether the columns depend on the records of a topic.
    needs_sample: bool,
    columns: Vec<Column>,
    /// The query of a view.
    pub definition: Option<String>,
}

/// The relations by their OIDs.
#[derive(Default)]
pub(super) struct Listing {
    pub relations: BTreeMap<i32, Relation>,
    names: BTreeSet<String>,
}

impl Listing {
    pub async fn new(connection: &Connection, snapshot: &Snapshot) -> Result<Self> {
        let topics = connection.topics().await?;
        let catalog = &snapshot.engine().catalog;
        let mut listing = Self::default();
        for source in catalog.sources.values() {
            let is_view = source.view.is_some();
            listing.add(Relation {
                is_writable: !source.is_read_only,
                has_primary_key: !is_view && source.kind == SourceKind::Table,
                rules: source.rules.clone().unwrap_or_default(),
                definition: snapshot
                    .statement(&source.name)
                    .filter(|_| is_view)
                    .and_then(view_query),
                ..Relation::new(&source.name, if is_view { "m" } else { "r" })
            });
        }
        for (name, view) in &catalog.plain_views {
            let query = catalog.expand_views(&view.definition.query);
            listing.add(Relation {
                needs_sample: query.sources().any(|name| catalog.type_name(name).is_none()),
                definition: view_query(&view.statement),
                ..Relation::new(name, "v")
            });
        }
        // A declared name hides the topic that a client would refer to in the same way.
        let declared = listing.names.clone();
        for topic in topics.iter().filter(|topic| !declared.contains(&shown(topic))) {
            let mut relation = Relation { needs_sample: true, ..Relation::new(topic, "r") };
            // The topics are sorted. Of `LOGS` and `logs`, only the latter is shown in lowercase.
            if topics.binary_search(&relation.name).is_ok() {
                relation.name.clone_from(topic);
            }
            listing.add(relation);
        }
        Ok(listing)
    }

    /// Adds a relation. Its OID derives from its name, so that it is the same in every query.
    fn add(&mut self, relation: Relation) {
        let hash = XxHash3_64::oneshot(relation.name.as_bytes());
        let mut oid = FIRST_OID + i32::try_from(hash >> 34).expect("30 bits fit");
        while self.relations.contains_key(&oid) {
            oid += 1;
        }
        self.names.insert(relation.name.clone());
        self.relations.insert(oid, relation);
    }

    /// Finds the columns. A topic is sampled only if its name or its OID is among the `constants`
    /// of the query.
    pub async fn load_columns(
        &mut self,
        connection: &Connection,
        snapshot: &Snapshot,
        constants: &BTreeSet<String>,
    ) -> Result<()> {
        // A constant may be a pattern for `LIKE`, or a name with a schema and quotes.
        let plain = |text: &String| text.trim_start_matches("public.").replace(['\\', '"'], "");
        let named: BTreeSet<_> = constants.iter().map(plain).collect();
        for (oid, relation) in &mut self.relations {
            let is_named = named.contains(&relation.name) || named.contains(&oid.to_string());
            if relation.needs_sample && !is_named {
                continue;
            }
            match relation_columns(connection, snapshot, &relation.source).await {
                Ok(columns) => relation.columns = columns,
                Err(error) if is_named => return Err(error),
                Err(error) => tracing::debug!(error.message, "cannot list the columns of a view"),
            }
        }
        Ok(())
    }

    /// Returns the rows of a base relation, if `name` is one.
    pub fn named_query(&self, name: &str) -> Option<NamedQuery> {
        let table = match name {
            RELATIONS => self.relation_table(),
            COLUMNS => self.column_table(),
            TYPES => type_table(),
            _ => return None,
        };
        let (columns, arrays) = table.0.into_iter().unzip();
        let body = FromBody::Unnest { arrays, has_ordinality: false };
        let query = Query {
            items: vec![SelectItem::Star(None, Location::default())],
            from: FromSource { alias: name.to_owned(), columns, body, ..FromSource::default() },
            ..Query::default()
        };
        let location = Location::default();
        Some(NamedQuery {
            name: name.to_owned(),
            columns: Vec::new(),
            query,
            location,
            is_view: true,
        })
    }

    fn relation_table(&self) -> Table {
        let relations = self.relations.values();
        Table::default()
            .integers("oid", self.relations.keys().copied())
            .strings("name", relations.clone().map(|relation| &relation.name))
            .strings("kind", relations.clone().map(|relation| relation.kind))
            .booleans("is_writable", relations.map(|relation| relation.is_writable))
    }

    fn column_table(&self) -> Table {
        struct Attribute<'r> {
            oid: i32,
            number: i32,
            is_required: bool,
            default: Option<&'r str>,
            column: &'r Column,
        }
        let all = self.relations.iter().flat_map(|(oid, relation)| {
            relation.columns.iter().zip(1..).map(|(column, number)| {
                let rule = relation.rules.get(number as usize - 1);
                let default = rule.and_then(|rule| rule.default.as_deref());
                let is_required = relation.has_primary_key && column.role == ColumnRole::Key
                    || rule.is_some_and(|rule| rule.is_required);
                Attribute { oid: *oid, number, is_required, default, column }
            })
        });
        let types = all.clone().map(|attribute| WireType::from_sql(&attribute.column.kind));
        let defaults = all.clone().map(|attribute| {
            let shown = attribute.default.map(|text| default_text(text, &attribute.column.kind));
            shown.map_or(Datum::Null, Datum::string)
        });
        Table::default()
            .column("default_text", SqlType::String, defaults)
            .integers("relation", all.clone().map(|attribute| attribute.oid))
            .integers("number", all.clone().map(|attribute| attribute.number))
            .strings("name", all.clone().map(|attribute| &attribute.column.name))
            .integers("type_oid", types.clone().map(|kind| kind.oid().cast_signed()))
            .integers("type_length", types.map(|kind| kind.length().into()))
            .integers("modifier", all.clone().map(|attribute| modifier(&attribute.column.kind)))
            .booleans("is_required", all.map(|attribute| attribute.is_required))
    }
}

impl Relation {
    fn new(source: &str, kind: &'static str) -> Self {
        Self {
            source: source.to_owned(),
            name: shown(source),
            kind,
            is_writable: false,
            has_primary_key: false,
            rules: Vec::new(),
            needs_sample: false,
            columns: Vec::new(),
            definition: None,
        }
    }
}

/// Returns the query in the statement that created a view.
fn view_query(statement: &str) -> Option<String> {
    let tokens = tokenize(statement).ok()?;
    let keyword = tokens.iter().find(|token| token.text.eq_ignore_ascii_case("AS"))?;
    Some(format!("{};", statement[keyword.bytes.1..].trim().trim_end_matches(';')))
}

/// Returns a column's default as PostgreSQL shows a constant or a call: a string has the column's
/// type, and functions and booleans are in lowercase. Anything else stays as it was written.
fn default_text(written: &str, kind: &SqlType) -> String {
    let Ok(tokens) = tokenize(written) else { return written.to_owned() };
    let mut text = written.to_owned();
    for (index, token) in tokens.iter().enumerate() {
        let next = tokens.get(index + 1).map(|next| &next.kind);
        let (start, end) = token.bytes;
        match &token.kind {
            TokenKind::Text(_) if end - start == written.len() => {
                return format!("{written}::{}", WireType::from_sql(kind).title(-1));
            }
            TokenKind::Word(word)
                if word.starts_with("CURRENT_") || word.starts_with("LOCALTIME") =>
            {
                text[start..end].make_ascii_uppercase();
            }
            TokenKind::Word(word)
                if matches!(&word[..], "TRUE" | "FALSE")
                    || matches!(next, Some(TokenKind::Symbol("("))) =>
            {
                text[start..end].make_ascii_lowercase();
            }
            _ => {}
        }
    }
    text
}

/// Returns every type and its array type.
pub(super) fn all_types() -> impl Iterator<Item = WireType> + Clone {
    BASE_TYPES.iter().flat_map(|base| [false, true].map(|is_array| WireType { base, is_array }))
}

fn type_table() -> Table {
    let name =
        |kind: WireType| format!("{}{}", if kind.is_array { "_" } else { "" }, kind.base.name);
    let element = |kind: WireType| if kind.is_array { kind.base.oid } else { 0 };
    let array = |kind: WireType| if kind.is_array { 0 } else { kind.base.array_oid };
    Table::default()
        .integers("oid", all_types().map(|kind| kind.oid().cast_signed()))
        .strings("name", all_types().map(name))
        .integers("length", all_types().map(|kind| kind.length().into()))
        .integers("element", all_types().map(element).map(u32::cast_signed))
        .integers("array_oid", all_types().map(array).map(u32::cast_signed))
}

/// The names of a relation's columns, each with an array of its values.
#[derive(Default)]
struct Table(Vec<(String, Expr)>);

impl Table {
    fn column(mut self, name: &str, kind: SqlType, values: impl Iterator<Item = Datum>) -> Self {
        let array = Expr::constant(Datum::array(values), &SqlType::array(kind));
        self.0.push((name.to_owned(), array));
        self
    }

    fn integers(self, name: &str, values: impl Iterator<Item = i32>) -> Self {
        self.column(name, SqlType::Integer, values.map(Datum::Integer))
    }

    fn strings(self, name: &str, values: impl Iterator<Item = impl AsRef<str>>) -> Self {
        self.column(name, SqlType::String, values.map(Datum::string))
    }

    fn booleans(self, name: &str, values: impl Iterator<Item = bool>) -> Self {
        self.column(name, SqlType::Boolean, values.map(Datum::Boolean))
    }
}
