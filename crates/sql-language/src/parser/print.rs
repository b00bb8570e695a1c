//! Formats expressions and queries as SQL text for messages.

use std::fmt;

use super::from::is_set_function;
use super::lexer::scan;
use super::query::unit_milliseconds;
use super::syntax::{
    ANY_OF, AggregateExpr, Arithmetic, Comparison, CreateAs, ELEMENTS, Emit, Expr, FrameBound,
    FrameDistance, FrameUnit, FromBody, FromSource, JoinClause, JoinForm, JoinType, LIST,
    OrderItem, Over, PADDED, Query, SLICE, SelectItem, SourceKind, Subquery, SubqueryKind,
    TYPE_LIMIT, UNNAMED, WITH_DETAILS, WindowFrame, WindowFunction, WindowKind, Within,
    is_operator,
};
use super::{TokenKind, is_plain_name};
use crate::datum::Datum;
use crate::interval::Interval;
use crate::stack::ensure_stack;

/// Returns an identifier, quoted with backticks if necessary.
pub fn quoted(name: &str) -> String {
    if is_plain_name(name) { name.to_owned() } else { crate::types::quoted(name) }
}

/// Removes the backticks that a printed text in PostgreSQL's language does not need.
pub fn without_needless_quotes(text: String) -> String {
    if !text.contains('`') {
        return text;
    }
    let mut plain = String::with_capacity(text.len());
    let mut start = 0;
    for token in scan(&text) {
        if let TokenKind::Quoted(name) = &token.kind
            && !name.contains(char::is_uppercase)
            && is_plain_name(&name.to_uppercase())
        {
            plain += &text[start..token.bytes.0];
            plain += name;
            start = token.bytes.1;
        }
    }
    plain + &text[start..]
}

fn list<T: fmt::Display>(items: &[T]) -> String {
    items.iter().map(T::to_string).collect::<Vec<_>>().join(", ")
}

/// Formats an interval in the largest unit that divides it.
fn interval(length_ms: i64) -> String {
    let in_unit = |unit| {
        let unit_ms = unit_milliseconds(unit).filter(|unit_ms| length_ms % unit_ms == 0)?;
        Some(format!("INTERVAL '{}' {unit}", length_ms / unit_ms))
    };
    let units = ["DAY", "HOUR", "MINUTE", "SECOND", "MILLISECOND"];
    units.into_iter().find_map(in_unit).expect("the last unit divides every length")
}

fn interval_literal(length: Interval) -> String {
    length.fixed_ms().map_or_else(|| format!("INTERVAL '{length}'"), interval)
}

/// Formats a column list, with a leading space unless it is empty.
fn column_names(names: &[String]) -> String {
    let names: Vec<_> = names.iter().map(|name| quoted(name)).collect();
    if names.is_empty() { String::new() } else { format!(" ({})", names.join(", ")) }
}

impl fmt::Display for Arithmetic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Add => "+",
            Self::Subtract => "-",
            Self::Multiply => "*",
            Self::Divide => "/",
            Self::Modulo => "%",
        })
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Equal => "=",
            Self::NotEqual => "<>",
            Self::Less => "<",
            Self::LessOrEqual => "<=",
            Self::Greater => ">",
            Self::GreaterOrEqual => ">=",
            Self::Distinct => "IS DISTINCT FROM",
            Self::NotDistinct => "IS NOT DISTINCT FROM",
        })
    }
}

impl Comparison {
    /// Returns the operator's name for type errors.
    pub fn name(self) -> &'static str {
        match self {
            Self::Equal => "EQUAL",
            Self::NotEqual => "NOT_EQUAL",
            Self::Less => "LESS_THAN",
            Self::LessOrEqual => "LESS_THAN_OR_EQUAL",
            Self::Greater => "GREATER_THAN",
            Self::GreaterOrEqual => "GREATER_THAN_OR_EQUAL",
            Self::Distinct => "IS_DISTINCT_FROM",
            Self::NotDistinct => "IS_NOT_DISTINCT_FROM",
        }
    }
}

impl fmt::Display for Expr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        ensure_stack(|| self.print(f))
    }
}

impl Expr {
    fn print(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whens =
            |f: &mut fmt::Formatter<'_>, whens: &[(Expr, Expr)], rest: &Option<Box<Expr>>| {
                for (when, then) in whens {
                    write!(f, " WHEN {when} THEN {then}")?;
                }
                if let Some(rest) = rest {
                    write!(f, " ELSE {rest}")?;
                }
                f.write_str(" END)")
            };
        match self {
            Self::Literal(Datum::String(text)) => write!(f, "'{}'", text.replace('\'', "''")),
            Self::Literal(value @ (Datum::Json(_) | Datum::Jsonb(_))) => {
                write!(
                    f,
                    "{} {}",
                    value.base_type_name(),
                    Self::Literal(Datum::string(value.to_string()))
                )
            }
            Self::Literal(
                value @ (Datum::Date(_)
                | Datum::Time(_)
                | Datum::Timestamp(_)
                | Datum::LocalTime(_)
                | Datum::LocalTimestamp(_)
                | Datum::Timestamptz(_)),
            ) => {
                write!(f, "'{value}'")
            }
            Self::Literal(Datum::Null) => f.write_str("null"),
            Self::Literal(value) => write!(f, "{value}"),
            Self::Placeholder(_) => f.write_str("?"),
            Self::Column(Some(source), name, _) => write!(f, "{}.{}", quoted(source), quoted(name)),
            Self::Column(None, name, location) if name == "*" || location.is_folded => {
                f.write_str(name)
            }
            Self::Column(None, name, _) => f.write_str(&quoted(name)),
            Self::Variable(name) | Self::Unit(name) => f.write_str(name),
            Self::Field(inner, name) => write!(f, "{inner}->{}", quoted(name)),
            Self::Subscript(inner, index) => write!(f, "{inner}[{index}]"),
            Self::Call(name, arguments) if name == "EXTRACT" && arguments.len() == 2 => {
                write!(f, "EXTRACT({} FROM {})", arguments[0], arguments[1])
            }
            Self::Call(name, operands) if is_operator(name) && operands.len() == 2 => {
                write!(f, "({} {name} {})", operands[0], operands[1])
            }
            Self::Call(name, parts)
                if [ELEMENTS, PADDED, TYPE_LIMIT, WITH_DETAILS].contains(&&name[..]) =>
            {
                write!(f, "{}", parts[0])
            }
            Self::Call(name, parts)
                if name == ANY_OF
                    && let [value, array, Self::Literal(operator)] = &parts[..] =>
            {
                write!(f, "({value} {operator} ANY ({array}))")
            }
            Self::Call(name, parts) if name == SLICE && parts.len() == 3 => {
                write!(f, "{}[{}:{}]", parts[0], parts[1], parts[2])
            }
            Self::Call(name, items) if name == LIST => write!(f, "ARRAY[{}]", list(items)),
            Self::Aggregate(call) => write!(f, "{call}"),
            Self::Over(over) => write!(f, "{over}"),
            Self::Interval(length, _) => f.write_str(&interval_literal(*length)),
            Self::Subquery(subquery) => write!(f, "{subquery}"),
            Self::Resolved(column) | Self::Outer(column) => write!(f, "#{column}"),
            Self::Call(name, arguments) => write!(f, "{name}({})", list(arguments)),
            Self::Lambda(names, body) if names.len() == 1 => write!(f, "{} => {body}", names[0]),
            Self::Lambda(names, body) => write!(f, "({}) => {body}", names.join(", ")),
            Self::Negate(inner) => write!(f, "-{inner}"),
            Self::Plus(inner) => write!(f, "+{inner}"),
            Self::Arithmetic(operator, left, right) => write!(f, "({left} {operator} {right})"),
            Self::Compare(operator, left, right) => write!(f, "({left} {operator} {right})"),
            Self::And(left, right) => write!(f, "({left} AND {right})"),
            Self::Or(left, right) => write!(f, "({left} OR {right})"),
            Self::Not(inner) => write!(f, "(NOT {inner})"),
            Self::Between(value, low, high) => write!(f, "({value} BETWEEN {low} AND {high})"),
            Self::In(value, items) => write!(f, "({value} IN ({}))", list(items)),
            Self::Like(value, pattern, None) => write!(f, "({value} LIKE {pattern})"),
            Self::Like(value, pattern, Some(escape)) => {
                write!(f, "({value} LIKE {pattern} ESCAPE '{escape}')")
            }
            Self::IsNull(inner) => write!(f, "({inner} IS NULL)"),
            Self::IsNotNull(inner) => write!(f, "({inner} IS NOT NULL)"),
            Self::Case(cases, rest) => {
                f.write_str("(CASE")?;
                whens(f, cases, rest)
            }
            Self::SimpleCase(value, cases, rest) => {
                write!(f, "(CASE {value}")?;
                whens(f, cases, rest)
            }
            Self::Cast(inner, kind) => write!(f, "CAST({inner} AS {kind})"),
            Self::Array(items) => write!(f, "ARRAY[{}]", list(items)),
            Self::Map(entries) => {
                let entries: Vec<_> =
                    entries.iter().map(|(key, value)| format!("{key}:={value}")).collect();
                write!(f, "MAP({})", entries.join(", "))
            }
            Self::Struct(fields) => {
                let fields: Vec<_> = fields
                    .iter()
                    .map(|(name, value)| format!("{}:={value}", quoted(name)))
                    .collect();
                write!(f, "STRUCT({})", fields.join(", "))
            }
        }
    }
}

impl fmt::Display for AggregateExpr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let distinct = if self.is_distinct { "DISTINCT " } else { "" };
        write!(f, "{}({distinct}{}", self.name, list(&self.arguments))?;
        if !self.order_by.is_empty() {
            write!(f, " ORDER BY {}", list(&self.order_by))?;
        }
        f.write_str(")")?;
        self.filter.iter().try_for_each(|filter| write!(f, " FILTER (WHERE {filter})"))
    }
}

impl fmt::Display for Over {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut clauses = Vec::from_iter(self.window.as_deref().map(quoted));
        if !self.partition_by.is_empty() {
            clauses.push(format!("PARTITION BY {}", list(&self.partition_by)));
        }
        if !self.order_by.is_empty() {
            clauses.push(format!("ORDER BY {}", list(&self.order_by)));
        }
        clauses.extend(self.frame.as_ref().map(WindowFrame::to_string));
        write!(f, "{} OVER ({})", self.call, clauses.join(" "))
    }
}

impl fmt::Display for WindowFrame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let unit = match self.unit {
            FrameUnit::Rows => "ROWS",
            FrameUnit::Range => "RANGE",
            FrameUnit::Groups => "GROUPS",
        };
        let bound = |bound, outward| match bound {
            FrameBound::Unbounded => format!("UNBOUNDED {outward}"),
            FrameBound::Preceding(distance) => format!("{distance} PRECEDING"),
            FrameBound::CurrentRow => "CURRENT ROW".to_owned(),
            FrameBound::Following(distance) => format!("{distance} FOLLOWING"),
        };
        write!(
            f,
            "{unit} BETWEEN {} AND {}",
            bound(self.start, "PRECEDING"),
            bound(self.end, "FOLLOWING")
        )?;
        self.exclusion.map_or(Ok(()), |rows| write!(f, " {}", rows.keywords().join(" ")))
    }
}

impl fmt::Display for FrameDistance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Count(count) => write!(f, "{count}"),
            Self::Interval(length) => f.write_str(&interval_literal(*length)),
        }
    }
}

impl fmt::Display for Subquery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.kind, &self.value) {
            (SubqueryKind::Any(Comparison::Equal), Some(value)) => write!(f, "({value} IN ")?,
            (SubqueryKind::Any(operator), Some(value)) => write!(f, "({value} {operator} ANY ")?,
            (SubqueryKind::Exists, _) => f.write_str("(EXISTS ")?,
            _ => return self.query.print_nested(f),
        }
        self.query.print_nested(f)?;
        f.write_str(")")
    }
}

impl fmt::Display for WindowFunction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TABLE({}(TABLE ", self.kind.function_name())?;
        match &self.input.body {
            FromBody::Subquery(query) => query.print_nested(f)?,
            _ => f.write_str(&quoted(&self.input.name))?,
        }
        if !self.partition_by.is_empty() {
            write!(f, " PARTITION BY ({})", list(&self.partition_by))?;
        }
        let intervals = match self.kind {
            WindowKind::Tumbling(length) | WindowKind::Session(length) => interval(length),
            WindowKind::Hopping(size, slide) => list(&[slide, size].map(interval)),
        };
        write!(f, ", DESCRIPTOR({}), {intervals}))", self.time)
    }
}

impl fmt::Display for SelectItem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Expression(value, Some(alias)) if alias != UNNAMED => {
                write!(f, "{value} {}", quoted(alias))
            }
            Self::Expression(value, _) => write!(f, "{value}"),
            Self::Star(Some(source), _) => write!(f, "{}.*", quoted(source)),
            Self::Star(None, _) => f.write_str("*"),
            Self::Fields(value) => write!(f, "{value}->*"),
        }
    }
}

impl JoinType {
    /// Returns the SQL keywords for the join type.
    pub fn keywords(self) -> &'static str {
        match self {
            Self::Inner => "INNER JOIN",
            Self::Left => "LEFT OUTER JOIN",
            Self::Right => "RIGHT OUTER JOIN",
            Self::Full => "FULL OUTER JOIN",
        }
    }
}

impl fmt::Display for OrderItem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let order = match (self.is_descending, self.has_highest_nulls) {
            (false, None) => "",
            (false, Some(false)) => " NULLS FIRST",
            (false, Some(true)) => " NULLS LAST",
            (true, None) => " DESC",
            (true, Some(false)) => " DESC NULLS LAST",
            (true, Some(true)) => " DESC NULLS FIRST",
        };
        write!(f, "{}{order}", self.expression)
    }
}

impl fmt::Display for FromSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.body {
            FromBody::Absent => {}
            FromBody::Named => f.write_str(&quoted(&self.name))?,
            FromBody::Subquery(query) => {
                f.write_str(if self.is_lateral { "LATERAL " } else { "" })?;
                query.print_nested(f)?;
            }
            FromBody::Windows(function) => write!(f, "{function}")?,
            FromBody::Set(operator, branches) => {
                for (index, branch) in branches.iter().enumerate() {
                    if index > 0 {
                        write!(f, "\n{}\n", operator.name())?;
                    }
                    branch.print_nested(f)?;
                }
            }
            FromBody::Values(rows) => {
                let rows: Vec<_> = rows.iter().map(|row| format!("({})", list(row))).collect();
                write!(f, "VALUES {}", rows.join(", "))?;
            }
            FromBody::Unnest { arrays, has_ordinality } => {
                let ordinality = if *has_ordinality { " WITH ORDINALITY" } else { "" };
                match &arrays[..] {
                    [call @ Expr::Call(name, _)] if is_set_function(name) => {
                        write!(f, "{call}{ordinality}")?;
                    }
                    _ => write!(f, "UNNEST({}){ordinality}", list(arrays))?,
                }
            }
            FromBody::Joined(first, joins) => {
                write!(f, "({first}")?;
                joins.iter().try_for_each(|join| join.print(f, true))?;
                f.write_str(")")?;
            }
        }
        if let Some(time) = &self.as_of {
            write!(f, " FOR SYSTEM_TIME AS OF {time}")?;
        }
        if !self.alias.is_empty() {
            write!(f, " {}", quoted(&self.alias))?;
        }
        f.write_str(&column_names(&self.columns))
    }
}

impl JoinClause {
    /// Prints the clause on a new line. See [`Query::print`] for `is_exact`.
    fn print(&self, f: &mut fmt::Formatter<'_>, is_exact: bool) -> fmt::Result {
        let Self { source, kind, on, .. } = self;
        match &self.form {
            JoinForm::Comma => write!(f, ",\n{source}")?,
            JoinForm::Cross => write!(f, "\nCROSS JOIN {source}")?,
            JoinForm::Natural => write!(f, "\nNATURAL {} {source}", kind.keywords())?,
            JoinForm::On | JoinForm::Using(_) => write!(f, "\n{} {source}", kind.keywords())?,
        }
        if let Some(Within { before, after, grace }) = self.within {
            if is_exact && before != after {
                write!(f, " WITHIN ({before} MILLISECONDS, {after} MILLISECONDS)")?;
            } else {
                write!(f, " WITHIN {before} MILLISECONDS")?;
            }
            if let Some(grace) = grace.filter(|_| is_exact) {
                write!(f, " GRACE PERIOD {grace} MILLISECONDS")?;
            }
        }
        match &self.form {
            JoinForm::On => write!(f, " ON ({on})"),
            JoinForm::Using(names) => write!(f, " USING{}", column_names(names)),
            _ => Ok(()),
        }
    }
}

impl fmt::Display for Query {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The alternate form is for a finite query, to which ksqlDB's printer would add `EMIT`.
        self.print(f, f.alternate() || self.has_standard_syntax())
    }
}

impl Query {
    fn print_nested(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(")?;
        ensure_stack(|| self.print(f, true))?;
        f.write_str(")")
    }

    /// Unless `is_exact`, prints the form for ksqlDB's messages, which always has `EMIT` and omits
    /// the limit and some window options.
    fn print(&self, f: &mut fmt::Formatter<'_>, is_exact: bool) -> fmt::Result {
        let option = |keywords: &str, duration: Option<i64>| match duration {
            Some(duration) if is_exact => format!(" {keywords} {duration} MILLISECONDS"),
            _ => String::new(),
        };
        let keywords = if self.is_recursive { "WITH RECURSIVE" } else { "WITH" };
        for (index, named) in self.with.iter().enumerate() {
            let separator = if index == 0 { keywords } else { "," };
            write!(f, "{separator} {}{} AS ", quoted(&named.name), column_names(&named.columns))?;
            named.query.print_nested(f)?;
            f.write_str("\n")?;
        }
        if !matches!(self.from.body, FromBody::Set(..) | FromBody::Values(_)) {
            f.write_str(if self.distinct { "SELECT DISTINCT" } else { "SELECT" })?;
            if !self.distinct_on.is_empty() {
                write!(f, " DISTINCT ON ({})", list(&self.distinct_on))?;
            }
            let items: Vec<_> = self.items.iter().map(|item| format!("\n  {item}")).collect();
            let from = if self.from.body == FromBody::Absent { "" } else { "\nFROM " };
            write!(f, "{}{from}", items.join(","))?;
        }
        write!(f, "{}", self.from)?;
        self.joins.iter().try_for_each(|join| join.print(f, is_exact))?;
        if let Some(window) = &self.window {
            let kind = match window.kind {
                WindowKind::Tumbling(size) => format!("TUMBLING ( SIZE {size} MILLISECONDS"),
                WindowKind::Hopping(size, advance) => format!(
                    "HOPPING ( SIZE {size} MILLISECONDS , ADVANCE BY {advance} MILLISECONDS"
                ),
                WindowKind::Session(gap) => format!("SESSION ( {gap} MILLISECONDS"),
            };
            let retention = option(", RETENTION", window.retention);
            let grace = option(", GRACE PERIOD", window.grace);
            write!(f, "\nWINDOW {kind}{retention}{grace} ) ")?;
        }
        if let Some(filter) = &self.filter {
            write!(f, "\nWHERE {filter}")?;
        }
        if let Some(expressions) = &self.group_by {
            let groups = if expressions.is_empty() { "()".to_owned() } else { list(expressions) };
            write!(f, "\nGROUP BY {groups}")?;
        }
        if let Some(expressions) = &self.partition_by {
            write!(f, "\nPARTITION BY {}", list(expressions))?;
        }
        if let Some(having) = &self.having {
            write!(f, "\nHAVING {having}")?;
        }
        if !self.order_by.is_empty() {
            write!(f, "\nORDER BY {}", list(&self.order_by))?;
        }
        match self.emit {
            Some(Emit::Final | Emit::Subscription { is_final: true, .. }) => {
                f.write_str("\nEMIT FINAL")?;
            }
            Some(Emit::Subscription { .. }) => {}
            None if is_exact => {}
            _ => f.write_str("\nEMIT CHANGES")?,
        }
        if let Some(limit) = self.limit.filter(|_| is_exact) {
            write!(f, "\nLIMIT {limit}")?;
        }
        self.offset.iter().try_for_each(|offset| write!(f, "\nOFFSET {offset}"))
    }
}

impl fmt::Display for CreateAs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            SourceKind::Stream => "STREAM",
            SourceKind::Table => "TABLE",
        };
        let replace = if self.or_replace { "OR REPLACE " } else { "" };
        let exists = if self.if_not_exists { "IF NOT EXISTS " } else { "" };
        write!(f, "CREATE {replace}{kind} {exists}{}", quoted(&self.name))?;
        if !self.properties.is_empty() {
            let properties: Vec<_> = self
                .properties
                .iter()
                .map(|(name, value)| format!("{name}={}", Expr::Literal(value.clone())))
                .collect();
            write!(f, " WITH ({})", properties.join(", "))?;
        }
        write!(f, " AS {}", self.query)
    }
}
