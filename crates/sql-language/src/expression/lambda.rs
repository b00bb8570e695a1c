//! The higher-order functions `FILTER`, `TRANSFORM` and `REDUCE`.

use std::sync::Arc;

use super::memory::MemoryLimit;
use super::supervisor::check_query;
use super::{Compiler, Eval, Scope, TypedExpr};
use crate::datum::Datum;
use crate::error::{Result, refuse};
use crate::functions::CallResult;
use crate::functions::collections::in_hash_order;
use crate::parser::syntax::Expr;
use crate::types::SqlType;

/// Evaluates a lambda with the given arguments. Its result does not count toward the memory limit.
fn apply(body: &Eval, scope: Scope<'_>, arguments: &[&Datum]) -> CallResult {
    check_query()?;
    let variables: Vec<_> =
        scope.variables.iter().chain(arguments.iter().copied()).cloned().collect();
    body(Scope { variables: &variables, held_bytes: &scope.held_bytes.clone(), ..scope })
}

/// Evaluates a lambda whose result stays in use.
fn apply_and_hold(
    body: &Eval,
    scope: Scope<'_>,
    arguments: &[&Datum],
    limit: MemoryLimit,
) -> CallResult {
    let value = apply(body, scope, arguments)?;
    limit.hold(scope, &value)?;
    Ok(value)
}

impl Compiler<'_> {
    /// Compiles a lambda whose parameters have the given types.
    fn lambda(
        &mut self,
        function: &str,
        lambda: &Expr,
        kinds: &[Option<SqlType>],
    ) -> Result<TypedExpr> {
        let Expr::Lambda(names, body) = lambda else {
            refuse!(
                UndefinedFunction,
                "Function '{function}' does not accept parameters: expected a lambda, but was {lambda}"
            );
        };
        if names.len() != kinds.len() {
            refuse!(
                UndefinedFunction,
                "Function '{function}' does not accept parameters: the lambda {lambda} has {} variables instead of {}",
                names.len(),
                kinds.len()
            );
        }
        let outer = self.variables.len();
        self.variables.extend(names.iter().cloned().zip(kinds.iter().cloned()));
        let typed = self.compile_expression(body);
        self.variables.truncate(outer);
        typed
    }

    /// Compiles a call to `FILTER`, `TRANSFORM` or `REDUCE`.
    pub(super) fn higher_order(&mut self, name: &str, arguments: &[Expr]) -> Result<TypedExpr> {
        let function = name.to_lowercase();
        let Some(first) = arguments.first() else {
            refuse!(UndefinedFunction, "Function '{function}' does not accept parameters ().");
        };
        let collection = self.compile_expression(first)?;
        match (name, &collection.kind, arguments) {
            ("FILTER", Some(SqlType::Array(element)), [_, condition]) => {
                let condition = self.lambda(&function, condition, &[Some((**element).clone())])?;
                Ok(filter_array(collection, condition))
            }
            ("FILTER", Some(SqlType::Map(key, value)), [_, condition]) => {
                let kinds = [Some((**key).clone()), Some((**value).clone())];
                let condition = self.lambda(&function, condition, &kinds)?;
                Ok(filter_map(collection, condition))
            }
            ("TRANSFORM", Some(SqlType::Array(element)), [_, mapper]) => {
                let mapper = self.lambda(&function, mapper, &[Some((**element).clone())])?;
                Ok(transform_array(collection, mapper, self.memory_limit))
            }
            ("TRANSFORM", Some(SqlType::Map(key, value)), [_, new_key, new_value]) => {
                let kinds = [Some((**key).clone()), Some((**value).clone())];
                let new_key = self.lambda(&function, new_key, &kinds)?;
                let new_value = self.lambda(&function, new_value, &kinds)?;
                Ok(transform_map(collection, new_key, new_value, self.memory_limit))
            }
            ("REDUCE", Some(SqlType::Array(element)), [_, start, step]) => {
                let start = self.compile_expression(start)?;
                let step =
                    self.lambda(&function, step, &[start.kind.clone(), Some((**element).clone())])?;
                Ok(reduce(collection, start, step, self.memory_limit))
            }
            ("REDUCE", Some(SqlType::Map(key, value)), [_, start, step]) => {
                let start = self.compile_expression(start)?;
                let kinds = [start.kind.clone(), Some((**key).clone()), Some((**value).clone())];
                let step = self.lambda(&function, step, &kinds)?;
                Ok(reduce(collection, start, step, self.memory_limit))
            }
            (_, kind, _) => {
                let kind = kind.as_ref().map_or_else(|| "null".to_owned(), SqlType::to_string);
                let rest = ", LAMBDA".repeat(arguments.len() - 1);
                refuse!(
                    UndefinedFunction,
                    "Function '{function}' does not accept parameters ({kind}{rest})."
                )
            }
        }
    }
}

fn filter_array(collection: TypedExpr, condition: TypedExpr) -> TypedExpr {
    let kind = collection.kind.clone();
    TypedExpr::new(kind, move |scope| {
        let Datum::Array(elements) = (collection.eval)(scope)? else { return Ok(Datum::Null) };
        let mut kept = Vec::new();
        for element in elements.iter() {
            if apply(&condition.eval, scope, &[element])? == Datum::Boolean(true) {
                kept.push(element.clone());
            }
        }
        Ok(Datum::array(kept))
    })
}

fn filter_map(collection: TypedExpr, condition: TypedExpr) -> TypedExpr {
    let kind = collection.kind.clone();
    TypedExpr::new(kind, move |scope| {
        let Datum::Map(entries) = (collection.eval)(scope)? else { return Ok(Datum::Null) };
        let mut kept = Vec::new();
        for (key, value) in entries.iter() {
            if apply(&condition.eval, scope, &[key, value])? == Datum::Boolean(true) {
                kept.push((key.clone(), value.clone()));
            }
        }
        Ok(Datum::map(kept))
    })
}

fn transform_array(collection: TypedExpr, mapper: TypedExpr, limit: MemoryLimit) -> TypedExpr {
    let kind = mapper.kind.clone().map(SqlType::array);
    TypedExpr::new(kind, move |scope| {
        let Datum::Array(elements) = (collection.eval)(scope)? else { return Ok(Datum::Null) };
        let mapped =
            elements.iter().map(|element| apply_and_hold(&mapper.eval, scope, &[element], limit));
        Ok(Datum::Array(mapped.collect::<std::result::Result<Arc<[Datum]>, _>>()?))
    })
}

fn transform_map(
    collection: TypedExpr,
    new_key: TypedExpr,
    new_value: TypedExpr,
    limit: MemoryLimit,
) -> TypedExpr {
    let kind = new_key
        .kind
        .clone()
        .zip(new_value.kind.clone())
        .map(|(key, value)| SqlType::map(key, value));
    TypedExpr::new(kind, move |scope| {
        let Datum::Map(entries) = (collection.eval)(scope)? else { return Ok(Datum::Null) };
        let mut mapped = Vec::new();
        for (key, value) in entries.iter() {
            let new = apply_and_hold(&new_key.eval, scope, &[key, value], limit)?;
            mapped.push((new, apply_and_hold(&new_value.eval, scope, &[key, value], limit)?));
        }
        let mapped = Datum::map(mapped);
        if matches!(&mapped, Datum::Map(distinct) if distinct.len() < entries.len()) {
            return Err("TRANSFORM produced a duplicate key".to_owned());
        }
        Ok(mapped)
    })
}

fn reduce(
    collection: TypedExpr,
    start: TypedExpr,
    step: TypedExpr,
    limit: MemoryLimit,
) -> TypedExpr {
    let kind = start.kind.clone();
    TypedExpr::new(kind, move |scope| {
        let mut state = (start.eval)(scope)?;
        if state.is_null() {
            return Ok(state);
        }
        let next = |arguments: &[&Datum]| {
            let scope = Scope { held_bytes: &scope.held_bytes.clone(), ..scope };
            limit.hold(scope, arguments[0])?;
            apply(&step.eval, scope, arguments)
        };
        match (collection.eval)(scope)? {
            Datum::Array(elements) => {
                for element in elements.iter() {
                    state = next(&[&state, element])?;
                }
            }
            Datum::Map(entries) => {
                for (key, value) in in_hash_order(&entries) {
                    state = next(&[&state, key, value])?;
                }
            }
            _ => {}
        }
        Ok(state)
    })
}
