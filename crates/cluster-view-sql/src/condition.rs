//! Evaluates a SQL `WHERE` condition on records that have no declared columns. Performs no I/O.
//!
//! Each path becomes a column with the type of its value, so the condition is compiled once for
//! each combination of types that occurs. A comparison that cannot be evaluated for a record is
//! false, and the first such error is kept for the user.

use std::cell::{Cell, OnceCell};
use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::Arc;

use ottla_cluster_view::records::Record;
use ottla_sql_language::budget::MemoryBudget;
use ottla_sql_language::datum::{Datum, heap_bytes};
use ottla_sql_language::expression::{Compiler, Scope, Settings, TypedExpr};
use ottla_sql_language::functions::{FunctionContext, FunctionRegistry};
use ottla_sql_language::parser::syntax::{CONCATENATION, Comparison, Expr, Query, Statement};
use ottla_sql_language::parser::{CustomTypes, parse};
use ottla_sql_language::types::SqlType;

use crate::path::{self, Path};

/// Maximum number of type combinations in the cache of compiled conditions.
const COMPILED_MAX: usize = 256;
/// Maximum number of brackets and `CASE`s. Each can add a nesting level, and the condition runs on
/// every record.
const NESTING_MAX: usize = 64;
/// Maximum number of field references. Each can copy the whole value, as in `CONCAT`.
const REFERENCES_MAX: usize = 64;
/// The size up to which a record's values are not reserved, so that a query which exhausts the budget
/// does not fail ordinary searches. A thread tests only one record at a time.
const UNRESERVED_BYTES_MAX: usize = 1 << 20;
/// Functions that a filter may call. Anyone who can read a topic can run a filter, so this list
/// excludes functions that can produce a large output from a small input.
const FUNCTIONS: [&str; 25] = [
    "ABS",
    "ARRAY_CONTAINS",
    "ARRAY_LENGTH",
    "CEIL",
    "COALESCE",
    "CONCAT",
    "EXTRACTJSONFIELD",
    "FLOOR",
    "FROM_UNIXTIME",
    "IFNULL",
    "INSTR",
    "JSON_ARRAY_CONTAINS",
    "LCASE",
    "LEN",
    "LENGTH",
    "LOWER",
    "PARSE_TIMESTAMP",
    "REGEXP_EXTRACT",
    "SUBSTRING",
    "TIMESTAMPADD",
    "TIMESTAMPSUB",
    "TRIM",
    "UCASE",
    "UNIX_TIMESTAMP",
    "UPPER",
];

/// A parsed condition.
pub(crate) struct Condition {
    expression: Expr,
    paths: Vec<Path>,
    /// The number of references to the paths.
    references: usize,
    pub(crate) budget: Arc<MemoryBudget>,
    /// For each path, whether any record contained it.
    found: Vec<bool>,
    functions: FunctionRegistry,
    compiled: HashMap<Vec<Option<SqlType>>, Option<TypedExpr>>,
    /// Why a comparison failed even though its fields were present.
    error: Option<String>,
}

impl Condition {
    /// Parses a condition. `now_ms` is the value that `UNIX_TIMESTAMP()` returns.
    pub(crate) fn parse(text: &str, now_ms: i64) -> Result<Self, String> {
        if text.matches(['(', '[']).count() + text.to_uppercase().matches("CASE").count()
            > NESTING_MAX
        {
            return Err(format!("it has more than {NESTING_MAX} brackets and CASEs"));
        }
        let mut paths = Vec::<Path>::new();
        let mut references = 0;
        let expression = expression(&with_quoted_paths(text))?.replace(&mut |part| {
            let Some(path) = checked(part)? else { return Ok::<_, String>(None) };
            references += 1;
            if references > REFERENCES_MAX {
                return Err(format!(
                    "it references more than {REFERENCES_MAX} fields; use IN (…) to compare one \
                     field with many values"
                ));
            }
            let column = Expr::column(&path.text);
            if paths.iter().all(|known| known.text != path.text) {
                paths.push(path);
            }
            Ok(Some(column))
        })?;
        let functions = FunctionRegistry::new(&FunctionContext {
            now: Arc::new(move || now_ms),
            ..FunctionContext::default()
        });
        let found = vec![false; paths.len()];
        Ok(Self {
            expression,
            paths,
            references,
            budget: MemoryBudget::unlimited(),
            found,
            functions,
            compiled: HashMap::new(),
            error: None,
        })
    }

    pub(crate) fn matches(&mut self, record: &Record) -> Result<bool, String> {
        let mut row = Vec::with_capacity(2 * self.paths.len());
        for (path, was_found) in self.paths.iter().zip(&mut self.found) {
            let value = path.find(record);
            *was_found |= value.is_some();
            let value = value.unwrap_or_default();
            let converted = path::converted(&value);
            row.extend([value, converted]);
        }
        let copied_bytes = self.references * row.iter().map(heap_bytes).max().unwrap_or(0);
        let reservation = self.budget.reserve();
        if copied_bytes > UNRESERVED_BYTES_MAX {
            reservation.resize(copied_bytes)?;
        }
        let types: Vec<_> = row.iter().map(path::type_of).collect();
        if !self.compiled.contains_key(&types) {
            if self.compiled.len() == COMPILED_MAX {
                self.compiled.clear();
            }
            let compiled = self.compile(&types);
            self.compiled.insert(types.clone(), compiled);
        }
        let Some(Some(compiled)) = self.compiled.get(&types) else { return Ok(false) };
        let problem = OnceCell::new();
        let note = |text: &str| {
            problem.get_or_init(|| text.to_owned());
        };
        let held_bytes = Cell::new(0);
        let scope = Scope { on_error: Some(&note), ..Scope::new(row[..].into(), &held_bytes) };
        let matches = matches!((compiled.eval)(scope), Ok(Datum::Boolean(true)));
        if self.error.is_none() && types.iter().all(Option::is_some) {
            self.error = problem.into_inner();
        }
        Ok(matches)
    }

    /// Returns the paths that no record contained.
    pub(crate) fn missing(&self) -> impl Iterator<Item = &str> {
        self.paths
            .iter()
            .zip(&self.found)
            .filter(|(_, found)| !**found)
            .map(|(path, _)| path.text.as_str())
    }

    pub(crate) fn error(&self) -> Option<&str> {
        self.error.as_deref()
    }

    /// Compiles the condition for rows with two columns per path: the original value and the
    /// [converted](path::converted) value.
    fn compile(&mut self, types: &[Option<SqlType>]) -> Option<TypedExpr> {
        let names = self
            .paths
            .iter()
            .flat_map(|path| [path.text.clone(), format!("converted {}", path.text)]);
        let columns: Vec<_> = names
            .zip(types)
            .map(|(name, kind)| (name, kind.clone().unwrap_or(SqlType::String)))
            .collect();
        let settings = Settings::new();
        let mut compiler = Compiler::new(&columns, &self.functions, &settings);
        let bound = |test: &Expr, reading: usize| {
            replaced(test, |part| {
                let Expr::Column(_, name, _) = part else { return None };
                let index = columns.iter().position(|(column, _)| column == name)? + reading;
                Some(
                    types[index]
                        .as_ref()
                        .map_or(Expr::Literal(Datum::Null), |_| Expr::column(&columns[index].0)),
                )
            })
        };
        let whole = replaced(&self.expression, |test| {
            if matches!(test, Expr::And(..) | Expr::Or(..) | Expr::Not(_)) {
                return None;
            }
            let own = bound(test, 0);
            let has_null = nulls(&own) > nulls(test);
            Some(match guarded(&mut compiler, own) {
                Ok(guarded) => guarded,
                Err(problem) => guarded(&mut compiler, bound(test, 1)).unwrap_or_else(|_| {
                    if !has_null {
                        self.error.get_or_insert(problem);
                    }
                    Expr::Literal(Datum::Boolean(false))
                }),
            })
        });
        compiler.compile(&whole).ok()
    }
}

/// Wraps a predicate so that it is false instead of failing or being null.
fn guarded(compiler: &mut Compiler<'_>, test: Expr) -> Result<Expr, String> {
    let kind = compiler.compile(&test).map_err(|error| error.message.replace('\n', ". "))?.kind;
    if kind != Some(SqlType::Boolean) {
        return Err(format!("{test} is neither true nor false."));
    }
    let test = Expr::Cast(Box::new(test), SqlType::Boolean);
    let truth = Expr::Literal(Datum::Boolean(true));
    Ok(Expr::Compare(Comparison::NotDistinct, Box::new(test), Box::new(truth)))
}

fn replaced(expression: &Expr, mut by: impl FnMut(&Expr) -> Option<Expr>) -> Expr {
    let Ok(replaced) = expression.replace::<Infallible>(&mut |part| Ok(by(part)));
    replaced
}

fn nulls(expression: &Expr) -> usize {
    let mut count = 0;
    expression.visit(&mut |part| count += usize::from(matches!(part, Expr::Literal(Datum::Null))));
    count
}

/// Quotes each multi-part path as one identifier, because SQL names have at most two parts and
/// cannot contain reserved words.
fn with_quoted_paths(text: &str) -> String {
    let mut result = String::new();
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        if let Some(path) = Path::parse_prefix(rest).filter(Path::has_segments) {
            result.push_str(&format!("`{}`", path.text.replace('`', "``")));
            rest = &rest[path.text.len()..];
        } else {
            let remainder = path::split_quoted(rest).or_else(|| path::split_identifier(rest));
            let remainder = remainder.map_or(&rest[first.len_utf8()..], |(_, remainder)| remainder);
            result.push_str(&rest[..rest.len() - remainder.len()]);
            rest = remainder;
        }
    }
    result
}

fn expression(text: &str) -> Result<Expr, String> {
    let statement = format!("SELECT * FROM records WHERE {text}\n;");
    let mut statements =
        parse(&statement, &mut CustomTypes::new()).map_err(|error| plain(&error.message))?;
    match statements.pop().map(|parsed| parsed.statement) {
        Some(Statement::Select(query)) if statements.is_empty() => match *query {
            Query {
                filter: Some(filter),
                group_by: None,
                partition_by: None,
                having: None,
                emit: None,
                limit: None,
                offset: None,
                order_by,
                ..
            } if order_by.is_empty() => Ok(filter),
            _ => Err("enter only the part after WHERE".to_owned()),
        },
        _ => Err("it has a semicolon".to_owned()),
    }
}

/// Rewrites a parser error so that it does not mention the generated statement around the
/// condition.
fn plain(message: &str) -> String {
    let message = message.split("\nStatement: ").next().unwrap_or_default();
    let reason = message
        .lines()
        .nth(1)
        .or(message.split_once(": ").map(|(_, reason)| reason))
        .unwrap_or(message);
    match reason.split(" at line ").next().unwrap_or_default() {
        "Syntax error at or near ';'" | "The statement ends too early" => {
            "it ends too early".to_owned()
        }
        reason => {
            reason.replace("Syntax error", "syntax error").replace("'`", "'").replace("`'", "'")
        }
    }
}

/// Returns the path if `part` is a field reference. Rejects expressions that cannot be valid for
/// any record.
fn checked(part: &Expr) -> Result<Option<Path>, String> {
    let is_null = |part: &Expr| matches!(part, Expr::Literal(Datum::Null));
    match part {
        Expr::Column(source, name, _) => {
            let path =
                Path::parse_prefix(name).filter(|path| source.is_none() && path.text == *name);
            path.map(Some).ok_or_else(|| {
                let name = source
                    .iter()
                    .chain([name])
                    .map(|word| word.to_lowercase())
                    .collect::<Vec<_>>()
                    .join(".");
                format!(
                    "{name} is unknown: use value.FIELD, key, headers.NAME, partition, offset \
                     or timestamp, and put strings in single quotes"
                )
            })
        }
        Expr::Aggregate(_) | Expr::Over(_) => {
            Err("filters have no aggregate or window functions".to_owned())
        }
        Expr::Call(name, _) if !FUNCTIONS.contains(&name.as_str()) && name != CONCATENATION => {
            Err(format!("filters have no function {name}, only {}", FUNCTIONS.join(", ")))
        }
        Expr::Compare(Comparison::Equal | Comparison::NotEqual, item, two)
            if is_null(item) || is_null(two) =>
        {
            Err("nothing is equal to NULL: write IS NULL or IS NOT NULL".to_owned())
        }
        _ => Ok(None),
    }
}
