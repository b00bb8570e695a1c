//! Compiles logic, comparisons, `IN`, `LIKE` and `CASE`.

use std::sync::Arc;

use super::form::Call;
use super::like::{Pattern, before_final_escape};
use super::operators::{evaluate_comparison, is_comparable, type_name};
use super::temporal::epoch_ms;
use super::{Compiler, Form, Scope, TypedExpr};
use crate::datum::Datum;
use crate::error::{Error, Result, refuse};
use crate::functions::signature::wider;
use crate::parser::syntax::{Comparison, Expr};
use crate::rules::Rules;
use crate::time;
use crate::types::SqlType;

const NULL_CONDITION: &str = "a condition is null";
const NO_TEXT: &str = "an operand of LIKE is not a string";
/// A longer list of constants is searched by bisection.
const LINEAR_LIST_MAX: usize = 8;

/// Returns true for the system columns of a source or join that hold a timestamp as a number.
fn is_time_column(expression: &Expr) -> bool {
    let Expr::Column(_, name, _) = expression else { return false };
    ["ROWTIME", "WINDOWSTART", "WINDOWEND"].iter().any(|column| {
        name.strip_suffix(column).is_some_and(|before| before.is_empty() || before.ends_with('_'))
    })
}

impl Compiler<'_> {
    pub(super) fn condition(&mut self, expression: &Expr) -> Result<TypedExpr> {
        let mut typed = self.compile_expression(expression)?;
        if self.rules == Rules::Postgresql && matches!(expression, Expr::Literal(Datum::String(_)))
        {
            typed = self.convert(typed, SqlType::Boolean)?;
        }
        match &typed.kind {
            Some(SqlType::Boolean) | None => Ok(self.operand(typed, NULL_CONDITION)),
            Some(kind) => refuse!("Expected a condition, but {expression} is of type {kind}"),
        }
    }

    /// Compiles a comparison whose left operand is already compiled, as `first`.
    pub(super) fn comparison(
        &mut self,
        operator: Comparison,
        left: &Expr,
        mut first: TypedExpr,
        right: &Expr,
    ) -> Result<TypedExpr> {
        let mut second = self.compile_expression(right)?;
        if [&first, &second]
            .iter()
            .all(|operand| operand.kind.as_ref().is_some_and(SqlType::is_string))
        {
            self.align_strings([left, right], [&mut first, &mut second])?;
        }
        let second = self.adapt(second, left, &first)?;
        let first = self.adapt(first, right, &second)?;
        let first = self.as_instant_beside(first, &second);
        let second = self.as_instant_beside(second, &first);
        match (&first.kind, &second.kind) {
            (Some(a), Some(b)) if !is_comparable(operator, a, b, self.rules) => {
                refuse!(
                    UndefinedFunction,
                    "Cannot compare {left} ({a}) to {right} ({b}) with {}.",
                    operator.name()
                );
            }
            (Some(_), Some(_)) => {}
            _ if matches!(operator, Comparison::Distinct | Comparison::NotDistinct) => {}
            _ if self.is_standard() => {}
            (a, b) => refuse!(
                "Comparison with NULL not supported: {} {operator} {}\nUse 'IS NULL' or 'IS NOT NULL' instead.",
                type_name(a.as_ref()),
                type_name(b.as_ref())
            ),
        }
        let (first, second) = self.convert_times(first, second)?;
        let rules = self.rules;
        let form = Form::Compare(operator, first.clone(), second.clone(), rules);
        Ok(self.predicate(TypedExpr::with_form(SqlType::Boolean, form, move |scope| {
            first.with_value(scope, |a| {
                second.with_value(scope, |b| truth(evaluate_comparison(operator, a, b, rules)))
            })?
        })))
    }

    /// Converts an operand of a comparison so that it fits the other: a time that is compared with
    /// `ROWTIME` becomes a number, and a string literal takes the other's type.
    fn adapt(
        &self,
        operand: TypedExpr,
        other: &Expr,
        other_typed: &TypedExpr,
    ) -> Result<TypedExpr> {
        if self.rules == Rules::Postgresql {
            let operand = self.for_record_time(operand, other_typed)?;
            return match (operand.as_literal(), &operand.kind, &other_typed.kind) {
                (Some(Datum::String(text)), Some(SqlType::String), Some(kind))
                    if !matches!(
                        kind,
                        SqlType::String | SqlType::Json | SqlType::Map(..) | SqlType::Struct(_)
                    ) =>
                {
                    self.adapted_literal(text, kind)
                }
                _ => Ok(operand),
            };
        }
        let text = operand.as_literal().and_then(Datum::as_str);
        let is_time_number = is_time_column(other) && other_typed.kind == Some(SqlType::Bigint);
        match (text, &operand.kind, &other_typed.kind) {
            (Some(text), ..)
                if is_time_column(other) && (is_time_number || !self.is_standard()) =>
            {
                let instant = time::parse_timestamp(text)
                    .ok_or_else(|| Error::new(format!("Failed to parse timestamp '{text}'")))?;
                Ok(TypedExpr::literal(Some(SqlType::Bigint), Datum::Bigint(instant)))
            }
            (_, Some(SqlType::Date | SqlType::Timestamp), _) if is_time_number => Ok(self
                .strict_call(SqlType::Bigint, vec![operand], |values| {
                    Ok(epoch_ms(&values[0]).map_or(Datum::Null, Datum::Bigint))
                })),
            (Some(text), _, Some(kind))
                if self.is_standard()
                    && (kind.is_numeric()
                        || matches!(kind, SqlType::Boolean | SqlType::Interval)) =>
            {
                self.adapted_literal(text, kind)
            }
            (Some(text), Some(SqlType::String), Some(kind @ (SqlType::Uuid | SqlType::Jsonb))) => {
                self.adapted_literal(text, kind)
            }
            _ => Ok(operand),
        }
    }

    /// Converts the operands to the wider type, if they are different kinds of times.
    fn convert_times(&self, left: TypedExpr, right: TypedExpr) -> Result<(TypedExpr, TypedExpr)> {
        let (Some(a), Some(b)) = (&left.kind, &right.kind) else { return Ok((left, right)) };
        let kind = match [a, b] {
            _ if a == b || !a.is_temporal() && !b.is_temporal() => return Ok((left, right)),
            _ if self.rules == Rules::Postgresql => wider(a, b).expect("the types are comparable"),
            kinds if kinds.contains(&&SqlType::Time) => SqlType::Time,
            _ => SqlType::Timestamp,
        };
        Ok((self.convert_other(left, &kind)?, self.convert_other(right, &kind)?))
    }

    pub(super) fn between(&mut self, value: &Expr, low: &Expr, high: &Expr) -> Result<TypedExpr> {
        self.with_shared(value, |compiler, shared| {
            let low =
                compiler.comparison(Comparison::GreaterOrEqual, value, shared.clone(), low)?;
            let high = compiler.comparison(Comparison::LessOrEqual, value, shared, high)?;
            Ok(connective(low, high, false))
        })
    }

    /// Compiles an expression that uses `value` several times. The value is compiled once, and is
    /// evaluated once for each row.
    fn with_shared(
        &mut self,
        value: &Expr,
        compile: impl FnOnce(&mut Self, TypedExpr) -> Result<TypedExpr>,
    ) -> Result<TypedExpr> {
        let value = self.compile_expression(value)?;
        if matches!(*value.form, Form::Column(_) | Form::Literal(_)) {
            return compile(self, value);
        }
        let shared = TypedExpr::new(value.kind.clone(), |scope| {
            Ok(scope.shared.cloned().unwrap_or_default())
        });
        let body = compile(self, shared)?;
        Ok(TypedExpr::new(body.kind.clone(), move |scope| {
            let value = (value.eval)(scope)?;
            (body.eval)(Scope { shared: Some(&value), ..scope })
        }))
    }

    pub(super) fn in_list(&mut self, value: &Expr, items: &[Expr]) -> Result<TypedExpr> {
        let all: Vec<_> = std::iter::once(value).chain(items).collect();
        // A constructor can be untyped.
        let is_constructor =
            |item: &&Expr| matches!(item, Expr::Array(_) | Expr::Map(_) | Expr::Struct(_));
        if self.rules == Rules::Postgresql && !all.iter().any(is_constructor) {
            let typed: Vec<_> =
                all.iter().map(|item| self.compile_item(item)).collect::<Result<_>>()?;
            let kinds = || typed.iter().filter(|item| !item.is_untyped).flat_map(|item| &item.kind);
            if kinds().all(SqlType::is_string)
                && kinds().any(|kind| *kind == SqlType::String)
                && kinds().any(|kind| *kind != SqlType::String)
            {
                return self.mixed_string_list(&all, &typed);
            }
        }
        let (kind, mut items) = self.coerce_to_common_type(&all)?;
        let value = items.remove(0);
        Ok(self.membership(kind, value, items))
    }

    /// Compiles `IN` for a value and items that include both `CHAR`s and other strings. PostgreSQL
    /// converts several constants to the value's type, and compares any other item with `=`.
    fn mixed_string_list(&self, all: &[&Expr], typed: &[TypedExpr]) -> Result<TypedExpr> {
        let value = &typed[0];
        let is_constant = |item: &TypedExpr| item.used_columns.is_empty();
        let has_constants = typed[1..].iter().filter(|item| is_constant(item)).count() > 1;
        let own_type = |item: &TypedExpr| match item.kind {
            Some(SqlType::Char(_)) => SqlType::Char(0),
            _ => SqlType::String,
        };
        let mut lists = [(SqlType::String, Vec::new()), (SqlType::Char(0), Vec::new())];
        for (expression, item) in all.iter().zip(typed).skip(1) {
            let kind = if has_constants && is_constant(item) {
                let mut members = std::iter::once(value)
                    .chain(typed[1..].iter().filter(|item| is_constant(item)));
                members.find(|member| !member.is_untyped && member.kind.is_some()).map(own_type)
            } else {
                self.string_comparison_type([(all[0], value), (expression, item)])
            };
            let kind = kind.unwrap_or_else(|| own_type(value));
            let list = &mut lists[usize::from(kind != SqlType::String)].1;
            list.push(self.convert_other(item.clone(), &kind)?);
        }
        let mut tests = Vec::new();
        for (kind, items) in lists.into_iter().filter(|(_, items)| !items.is_empty()) {
            let value = self.convert_other(value.clone(), &kind)?;
            tests.push(self.membership(Some(kind), value, items));
        }
        let any = tests.into_iter().reduce(|left, right| connective(left, right, true));
        Ok(any.expect("a list has an item"))
    }

    /// Builds `IN` for a value and items of one type.
    fn membership(
        &self,
        kind: Option<SqlType>,
        value: TypedExpr,
        items: Vec<TypedExpr>,
    ) -> TypedExpr {
        // The order of doubles distinguishes values that are equal.
        let has_total_order = kind.is_some_and(|kind| !kind.is_floating());
        let constants: Option<Vec<_>> =
            items.iter().map(|item| item.as_literal().cloned()).collect();
        if let Some(mut sorted) =
            constants.filter(|all| has_total_order && all.len() > LINEAR_LIST_MAX)
        {
            sorted.sort();
            let missing = if sorted[0].is_null() { Datum::Null } else { Datum::Boolean(false) };
            let members: Arc<[Datum]> = sorted.into();
            let sorted = Arc::clone(&members);
            let mut search = self.strict_call(SqlType::Boolean, vec![value], move |values| {
                Ok(sorted
                    .binary_search(&values[0])
                    .map_or(missing.clone(), |_| Datum::Boolean(true)))
            });
            if let Form::Call(call) = &*search.form {
                let call = Call { members: Some(members), ..call.clone() };
                search.form = Arc::new(Form::Call(call));
            }
            return self.predicate(search);
        }
        let rules = self.rules;
        let form = Form::In(value.clone(), items.clone(), rules);
        self.predicate(TypedExpr::with_form(SqlType::Boolean, form, move |scope| {
            let expected = (value.eval)(scope)?;
            let mut result = Some(false);
            for item in &items {
                match evaluate_comparison(Comparison::Equal, &expected, &(item.eval)(scope)?, rules)
                {
                    Some(true) => return Ok(Datum::Boolean(true)),
                    Some(false) => {}
                    None => result = None,
                }
            }
            Ok(truth(result))
        }))
    }

    pub(super) fn like(
        &mut self,
        value: &Expr,
        pattern: &Expr,
        escape: Option<char>,
    ) -> Result<TypedExpr> {
        // Only the value keeps the spaces of a `CHAR`.
        let value = self.like_operand(value)?;
        let value = self.with_padding(value)?;
        let mut pattern = self.like_operand(pattern)?;
        if matches!(pattern.kind, Some(SqlType::Char(_))) {
            pattern = self.convert(pattern, SqlType::String)?;
        }
        let text_of = |value: &Datum| match value {
            Datum::Null => Ok(None),
            Datum::String(text) => Ok(Some(Arc::clone(text))),
            _ => Err(NO_TEXT.to_owned()),
        };
        // In the other languages, a final escape character stands for itself.
        let checked_escape = escape.filter(|_| self.rules == Rules::Postgresql);
        if let Some(Datum::String(pattern)) = pattern.as_literal()
            && before_final_escape(pattern, checked_escape).is_none()
        {
            let pattern = Arc::new(Pattern::new(pattern, escape));
            let form = Form::Like(value.clone(), Arc::clone(&pattern));
            return Ok(TypedExpr::with_form(SqlType::Boolean, form, move |scope| {
                Ok(truth(value.with_value(scope, text_of)??.map(|text| pattern.matches(&text))))
            }));
        }
        Ok(TypedExpr::new(SqlType::Boolean, move |scope| {
            let texts =
                value.with_value(scope, text_of)??.zip(pattern.with_value(scope, text_of)??);
            let Some((text, pattern)) = texts else { return Ok(Datum::Null) };
            let Some(start) = before_final_escape(&pattern, checked_escape) else {
                return Ok(Datum::Boolean(Pattern::new(&pattern, escape).matches(&text)));
            };
            // PostgreSQL notices the mistake only if some text is left for that character.
            if Pattern::new(&format!("{start}_%"), escape).matches(&text) {
                return Err("A LIKE pattern must not end with its escape character".to_owned());
            }
            Ok(Datum::Boolean(false))
        }))
    }

    /// Converts a `CHAR` to text that has its trailing spaces.
    pub(super) fn with_padding(&self, text: TypedExpr) -> Result<TypedExpr> {
        if matches!(text.kind, Some(SqlType::Char(_))) { self.as_text(text) } else { Ok(text) }
    }

    fn like_operand(&mut self, operand: &Expr) -> Result<TypedExpr> {
        let typed = self.compile_expression(operand)?;
        match &typed.kind {
            Some(kind) if !kind.is_string() && self.is_standard() => {
                refuse!("LIKE needs strings, but {operand} is of type {kind}. Add a CAST.")
            }
            _ => Ok(self.operand(typed, NO_TEXT)),
        }
    }

    pub(super) fn searched_case(
        &mut self,
        whens: &[(Expr, Expr)],
        otherwise: Option<&Expr>,
    ) -> Result<TypedExpr> {
        self.case(whens, otherwise, |compiler, when| {
            let condition = compiler.compile_expression(when)?;
            let is_unknown = condition.kind.is_none() && compiler.is_standard();
            if condition.kind != Some(SqlType::Boolean) && !is_unknown {
                let found = condition.kind.map_or("null".to_owned(), |kind| kind.to_string());
                refuse!("WHEN operand type should be boolean.\nType for '{when}' is {found}");
            }
            Ok(compiler.operand(condition, NULL_CONDITION))
        })
    }

    pub(super) fn simple_case(
        &mut self,
        value: &Expr,
        whens: &[(Expr, Expr)],
        otherwise: Option<&Expr>,
    ) -> Result<TypedExpr> {
        self.with_shared(value, |compiler, shared| {
            compiler.case(whens, otherwise, |compiler, when| {
                compiler.comparison(Comparison::Equal, value, shared.clone(), when)
            })
        })
    }

    fn case(
        &mut self,
        whens: &[(Expr, Expr)],
        otherwise: Option<&Expr>,
        condition: impl Fn(&mut Self, &Expr) -> Result<TypedExpr>,
    ) -> Result<TypedExpr> {
        let mut conditions = Vec::new();
        for (when, _) in whens {
            conditions.push(if conditions.is_empty() {
                condition(self, when)?
            } else {
                self.in_branch(|compiler| condition(compiler, when))?
            });
        }
        let (kind, mut results) =
            self.in_branch(|compiler| compiler.case_results(whens, otherwise))?;
        let otherwise = otherwise.and_then(|_| results.pop());
        Ok(case(kind, conditions.into_iter().zip(results).collect(), otherwise))
    }

    /// Converts the results of `CASE`, with the default last, to their common type.
    fn case_results(
        &mut self,
        whens: &[(Expr, Expr)],
        otherwise: Option<&Expr>,
    ) -> Result<(Option<SqlType>, Vec<TypedExpr>)> {
        let mut values: Vec<_> = whens.iter().map(|(_, then)| then).chain(otherwise).collect();
        let mut results: Vec<_> =
            values.iter().map(|value| self.compile_item(value)).collect::<Result<_>>()?;
        let mut kind = results.iter().find_map(|result| result.kind.clone());
        let differs = |result: &TypedExpr| result.kind.is_some() && result.kind != kind;
        if let Some(index) = results.iter().position(differs) {
            // PostgreSQL considers the default's type first.
            let shift = usize::from(otherwise.is_some() && self.rules == Rules::Postgresql);
            values.rotate_right(shift);
            let Ok(common) = self.coerce_to_common_type(&values) else {
                return Err(case_mismatch(
                    whens.get(index),
                    kind.as_ref(),
                    results[index].kind.as_ref(),
                ));
            };
            (kind, results) = common;
            results.rotate_left(shift);
        }
        if kind.is_none() && !self.is_standard() {
            refuse!("Invalid Case expression. All case branches have a NULL type");
        }
        Ok((kind, results))
    }
}

impl TypedExpr {
    /// Returns a condition that does not fail for a row which one of its `AND` terms rejects. The
    /// order in which a planner has put the terms then makes no difference.
    #[must_use]
    pub fn into_filter(self) -> Self {
        let mut terms = Vec::new();
        let mut pending = vec![&self];
        while let Some(next) = pending.pop() {
            match &*next.form {
                Form::And(left, right) => pending.extend([right, left]),
                _ => terms.push(next.clone()),
            }
        }
        let whole = self.eval;
        let eval = move |scope: Scope<'_>| {
            whole(scope).or_else(|error| {
                let rejects =
                    |term| matches!(evaluate_condition(term, scope), Ok(None | Some(false)));
                if terms.iter().any(rejects) { Ok(Datum::Boolean(false)) } else { Err(error) }
            })
        };
        Self { eval: Arc::new(eval), ..self }
    }
}

/// Returns the error for a result of `CASE` that has no common type with the earlier ones. `branch`
/// is `None` for the default.
fn case_mismatch(
    branch: Option<&(Expr, Expr)>,
    earlier: Option<&SqlType>,
    found: Option<&SqlType>,
) -> Error {
    let [kind, found] =
        [earlier, found].map(|kind| kind.map(SqlType::to_string).unwrap_or_default());
    Error::new(match branch {
        Some((when, then)) => format!(
            "Invalid Case expression. Type for all 'THEN' clauses should be the same.\nTHEN expression \
             'WHEN {when} THEN {then}' has type: {found}.\nPrevious THEN expression(s) type: {kind}."
        ),
        None => format!(
            "Invalid Case expression. Type for the default clause should be the same as for 'THEN' clauses.\n\
             THEN type: {kind}.\nDEFAULT type: {found}."
        ),
    })
}

/// Builds a `CASE` expression from its conditions and results.
pub(super) fn case(
    kind: Option<SqlType>,
    branches: Vec<(TypedExpr, TypedExpr)>,
    otherwise: Option<TypedExpr>,
) -> TypedExpr {
    let otherwise = otherwise.unwrap_or_else(|| TypedExpr::literal(None, Datum::Null));
    let form = Form::Case(branches.clone(), otherwise.clone());
    TypedExpr::with_form(kind, form, move |scope| {
        for (condition, then) in &branches {
            if evaluate_condition(condition, scope)? == Some(true) {
                return (then.eval)(scope);
            }
        }
        (otherwise.eval)(scope)
    })
}

/// Builds `OR` if `decisive` is true, and otherwise `AND`. The right side is skipped if the left
/// side has the decisive value.
pub(super) fn connective(left: TypedExpr, right: TypedExpr, decisive: bool) -> TypedExpr {
    let form = if decisive { Form::Or } else { Form::And }(left.clone(), right.clone());
    TypedExpr::with_form(SqlType::Boolean, form, move |scope| {
        let first = evaluate_condition(&left, scope)?;
        if first == Some(decisive) {
            return Ok(Datum::Boolean(decisive));
        }
        Ok(truth(
            evaluate_condition(&right, scope)?
                .filter(|second| *second == decisive || first.is_some()),
        ))
    })
}

pub(super) fn not(inner: TypedExpr) -> TypedExpr {
    TypedExpr::with_form(SqlType::Boolean, Form::Not(inner.clone()), move |scope| {
        Ok(truth(evaluate_condition(&inner, scope)?.map(|holds| !holds)))
    })
}

/// Returns a condition's value, which is `None` if it is unknown.
fn evaluate_condition(
    condition: &TypedExpr,
    scope: Scope<'_>,
) -> std::result::Result<Option<bool>, String> {
    condition.with_value(scope, |value| match value {
        Datum::Boolean(holds) => Some(*holds),
        _ => None,
    })
}

fn truth(value: Option<bool>) -> Datum {
    value.map_or(Datum::Null, Datum::Boolean)
}
