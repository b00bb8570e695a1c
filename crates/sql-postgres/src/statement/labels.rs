//! Names a result's columns as PostgreSQL does. The SQL server generates other names, because its
//! REST clients need unique ones.

use ottla_sql::parser::syntax::{
    Expr, FromBody, FromSource, JoinForm, Query, SLICE, SelectItem, SubqueryKind, TYPE_LIMIT,
    is_operator,
};
use ottla_sql::types::Column;

use super::{Resolved, shown_name};
use crate::types::WireType;

const UNNAMED: &str = "?column?";
const GENERATED_PREFIX: &str = "KSQL_COL_";
/// The functions that the parser substitutes for other notations, and the names of these.
const NOTATIONS: [(&str, &str); 7] = [
    ("COALESCE", "array"),
    ("BTRIM", "btrim"),
    ("LTRIM", "ltrim"),
    ("RTRIM", "rtrim"),
    ("SUBSTR", "substring"),
    ("POSITION", "position"),
    ("CURRENT_USER", "user"),
];

/// Returns the name of each column of a query's result.
pub(crate) fn column_labels(
    query: &Query,
    columns: &[Column],
    statement: &Resolved,
) -> Vec<String> {
    let labeler = Labeler { text: statement.text.to_ascii_uppercase() };
    let names: Vec<_> = columns.iter().map(|column| column.name.clone()).collect();
    let shown = |name: String| {
        if statement.uppercase_aliases.contains(&name) { name } else { shown_name(&name) }
    };
    labeler.labels(query, names).into_iter().map(shown).collect()
}

struct Labeler {
    /// The statement in uppercase.
    text: String,
}

impl Labeler {
    fn labels(&self, query: &Query, mut names: Vec<String>) -> Vec<String> {
        if let Some(inner) = passed_through(query) {
            return self.labels(inner, names);
        }
        // The number of columns that a `*` selects is unknown, so the other items are counted from
        // both ends.
        let item_name = |item: &SelectItem| match item {
            SelectItem::Expression(_, Some(alias)) => Some(alias.clone()),
            SelectItem::Expression(expression, None) => {
                Some(self.name(expression).unwrap_or_else(|| UNNAMED.to_owned()))
            }
            SelectItem::Star(..) | SelectItem::Fields(_) => None,
        };
        let leading: Vec<_> = query.items.iter().map_while(item_name).collect();
        let trailing: Vec<_> =
            query.items[leading.len()..].iter().rev().map_while(item_name).collect();
        names.iter_mut().for_each(|name| *name = selected_name(query, name));
        names.iter_mut().zip(leading).for_each(|(name, label)| *name = label);
        names.iter_mut().rev().zip(trailing).for_each(|(name, label)| *name = label);
        names
    }

    fn name(&self, expression: &Expr) -> Option<String> {
        self.strong_name(expression).or_else(|| {
            let name = match expression {
                Expr::Cast(_, kind) if !self.is_parameter(expression) => {
                    WireType::from_sql(kind).base.name
                }
                Expr::Call(name, _) if name == "NUMERIC" => "numeric",
                Expr::Call(name, parts) if name == TYPE_LIMIT => return self.name(parts.first()?),
                Expr::Case(..) | Expr::SimpleCase(..) => "case",
                Expr::Interval(..) => "interval",
                Expr::Literal(value) if value.as_i64().is_some() && !self.text.contains('$') => {
                    let name = value.base_type_name();
                    ["DATE", "TIME", "TIMESTAMP"].contains(&name).then_some(name)?
                }
                _ => return None,
            };
            Some(name.to_owned())
        })
    }

    /// Returns true for the cast that gives a parameter's NULL or array its type.
    fn is_parameter(&self, expression: &Expr) -> bool {
        matches!(expression, Expr::Cast(..))
            && !self.text.contains("::")
            && !self.text.contains("CAST")
    }

    /// Returns a name that an enclosing cast keeps.
    fn strong_name(&self, expression: &Expr) -> Option<String> {
        match expression {
            Expr::Column(_, name, _) | Expr::Field(_, name) => Some(name.clone()),
            Expr::Cast(inner, _) | Expr::Subscript(inner, _) => self.strong_name(inner),
            Expr::Case(_, otherwise) | Expr::SimpleCase(_, _, otherwise) => {
                self.strong_name(otherwise.as_ref()?)
            }
            Expr::Call(name, arguments)
                if name == "NUMERIC" || name.starts_with("REG") && arguments.len() == 1 =>
            {
                self.strong_name(arguments.first()?)
            }
            Expr::Call(name, _) if is_operator(name) => None,
            Expr::Call(name, parts) if name == SLICE || name == TYPE_LIMIT => {
                self.strong_name(parts.first()?)
            }
            Expr::Call(name, _) if self.is_called(name) => Some(name.clone()),
            Expr::Call(name, _) => {
                let notation = NOTATIONS.iter().find(|(function, _)| function == name);
                notation.map(|(_, label)| (*label).to_owned())
            }
            Expr::Aggregate(call) => Some(call.name.clone()),
            Expr::Over(over) => Some(over.call.name.clone()),
            Expr::Array(_) => Some("array".to_owned()),
            Expr::Subquery(subquery) => match subquery.kind {
                SubqueryKind::Scalar => {
                    self.labels(&subquery.query, vec![UNNAMED.to_owned()]).pop()
                }
                SubqueryKind::Exists => Some("exists".to_owned()),
                SubqueryKind::Any(_) => None,
            },
            _ => None,
        }
    }

    /// Returns false if the function is only the parser's form of an operator, such as `||`.
    fn is_called(&self, function: &str) -> bool {
        self.text
            .match_indices(function)
            .any(|(start, _)| self.text[start + function.len()..].trim_start().starts_with('('))
    }
}

/// Returns the query whose columns a `SELECT *` has.
fn passed_through(query: &Query) -> Option<&Query> {
    if !matches!(query.items[..], [SelectItem::Star(..)])
        || query.has_join()
        || !query.from.columns.is_empty()
    {
        return None;
    }
    match &query.from.body {
        FromBody::Subquery(inner) => Some(inner),
        FromBody::Set(_, branches) => branches.first(),
        FromBody::Named => {
            let named = query.with.iter().rfind(|named| named.name == query.from.name)?;
            named.columns.is_empty().then_some(&named.query)
        }
        _ => None,
    }
}

/// Returns the name of a column that `*` selects. In a join, the SQL server prefixes it with the
/// alias of its source.
fn selected_name(query: &Query, name: &str) -> String {
    let is_merged = query.joins.iter().any(|join| match &join.form {
        JoinForm::Using(columns) => columns.iter().any(|column| column == name),
        _ => false,
    });
    let mut plain = name;
    if query.has_join() && !is_merged {
        let mut aliases = Vec::new();
        query.inputs().for_each(|input| collect_aliases(input, &mut aliases));
        let stripped =
            aliases.iter().filter_map(|alias| name.strip_prefix(alias)?.strip_prefix('_'));
        plain = stripped.min_by_key(|rest| rest.len()).unwrap_or(name);
    }
    if plain.starts_with(GENERATED_PREFIX) && plain != name { UNNAMED } else { plain }.to_owned()
}

fn collect_aliases<'q>(source: &'q FromSource, aliases: &mut Vec<&'q str>) {
    match &source.body {
        FromBody::Joined(first, joins) => {
            collect_aliases(first, aliases);
            joins.iter().for_each(|join| collect_aliases(&join.source, aliases));
        }
        _ if source.alias.is_empty() => {}
        _ => aliases.push(&source.alias),
    }
}
