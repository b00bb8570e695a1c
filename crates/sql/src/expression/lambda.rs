//! The higher-order functions `FILTER`, `TRANSFORM` and `REDUCE`.

use std::sync::Arc;

use super::{Compiler, Eval, Scope, Typed};
use crate::datum::Datum;
use crate::error::{Result, refuse};
use crate::functions::CallResult;
use crate::functions::collections::in_hash_order;
use crate::parser::syntax::Expr;
use crate::types::SqlType;

/// Evaluates a lambda with the given arguments.
fn apply(body: &Eval, scope: Scope<'_>, arguments: &[&Datum]) -> CallResult {
    let variables: Vec<_> =
        scope.variables.iter().chain(arguments.iter().copied()).cloned().collect();
    body(Scope { variables: &variables, ..scope })
}

impl Compiler<'_> {
    /// Compiles a lambda whose parameters have the given types.
    fn lambda(
        &mut self,
        function: &str,
        lambda: &Expr,
        kinds: &[Option<SqlType>],
    ) -> Result<Typed> {
        let Expr::Lambda(names, body) = lambda else {
            refuse!(
                "Function '{function}' does not accept parameters: expected a lambda, but was {lambda}"
            );
        };
        if names.len() != kinds.len() {
            refuse!(
                "Function '{function}' does not accept parameters: the lambda {lambda} has {} variables instead of {}",
                names.len(),
                kinds.len()
            );
        }
        let outer = self.variables.len();
        self.variables.extend(names.iter().cloned().zip(kinds.iter().cloned()));
        let typed = self.any(body);
        self.variables.truncate(outer);
        typed
    }

    /// Compiles a call to `FILTER`, `TRANSFORM` or `REDUCE`.
    pub(super) fn higher_order(&mut self, name: &str, arguments: &[Expr]) -> Result<Typed> {
        let function = name.to_lowercase();
        let Some(first) = arguments.first() else {
            refuse!("Function '{function}' does not accept parameters ().");
        };
        let collection = self.any(first)?;
        match (name, &collection.kind, arguments) {
            ("FILTER", Some(SqlType::Array(element)), [_, test]) => {
                let test = self.lambda(&function, test, &[Some((**element).clone())])?;
                Ok(filter_array(collection, test))
            }
            ("FILTER", Some(SqlType::Map(key, value)), [_, test]) => {
                let kinds = [Some((**key).clone()), Some((**value).clone())];
                let test = self.lambda(&function, test, &kinds)?;
                Ok(filter_map(collection, test))
            }
            ("TRANSFORM", Some(SqlType::Array(element)), [_, change]) => {
                let change = self.lambda(&function, change, &[Some((**element).clone())])?;
                Ok(transform_array(collection, change))
            }
            ("TRANSFORM", Some(SqlType::Map(key, value)), [_, new_key, new_value]) => {
                let kinds = [Some((**key).clone()), Some((**value).clone())];
                let new_key = self.lambda(&function, new_key, &kinds)?;
                let new_value = self.lambda(&function, new_value, &kinds)?;
                Ok(transform_map(collection, new_key, new_value))
            }
            ("REDUCE", Some(SqlType::Array(element)), [_, start, step]) => {
                let start = self.any(start)?;
                let step =
                    self.lambda(&function, step, &[start.kind.clone(), Some((**element).clone())])?;
                Ok(reduce(collection, start, step))
            }
            ("REDUCE", Some(SqlType::Map(key, value)), [_, start, step]) => {
                let start = self.any(start)?;
                let kinds = [start.kind.clone(), Some((**key).clone()), Some((**value).clone())];
                let step = self.lambda(&function, step, &kinds)?;
                Ok(reduce(collection, start, step))
            }
            (_, kind, _) => {
                let kind = kind.as_ref().map_or_else(|| "null".to_owned(), SqlType::to_string);
                let rest = ", LAMBDA".repeat(arguments.len() - 1);
                refuse!("Function '{function}' does not accept parameters ({kind}{rest}).")
            }
        }
    }
}

fn filter_array(collection: Typed, test: Typed) -> Typed {
    let kind = collection.kind.clone();
    Typed::new(kind, move |scope| {
        let Datum::Array(elements) = (collection.eval)(scope)? else { return Ok(Datum::Null) };
        let mut kept = Vec::new();
        for element in elements.iter() {
            if apply(&test.eval, scope, &[element])? == Datum::Boolean(true) {
                kept.push(element.clone());
            }
        }
        Ok(Datum::array(kept))
    })
}

fn filter_map(collection: Typed, test: Typed) -> Typed {
    let kind = collection.kind.clone();
    Typed::new(kind, move |scope| {
        let Datum::Map(entries) = (collection.eval)(scope)? else { return Ok(Datum::Null) };
        let mut kept = Vec::new();
        for (key, value) in entries.iter() {
            if apply(&test.eval, scope, &[key, value])? == Datum::Boolean(true) {
                kept.push((key.clone(), value.clone()));
            }
        }
        Ok(Datum::map(kept))
    })
}

fn transform_array(collection: Typed, change: Typed) -> Typed {
    let kind = change.kind.clone().map(SqlType::array);
    Typed::new(kind, move |scope| {
        let Datum::Array(elements) = (collection.eval)(scope)? else { return Ok(Datum::Null) };
        let changed = elements.iter().map(|element| apply(&change.eval, scope, &[element]));
        Ok(Datum::Array(changed.collect::<std::result::Result<Arc<[Datum]>, _>>()?))
    })
}

fn transform_map(collection: Typed, new_key: Typed, new_value: Typed) -> Typed {
    let kind = new_key
        .kind
        .clone()
        .zip(new_value.kind.clone())
        .map(|(key, value)| SqlType::map(key, value));
    Typed::new(kind, move |scope| {
        let Datum::Map(entries) = (collection.eval)(scope)? else { return Ok(Datum::Null) };
        let mut changed = Vec::new();
        for (key, value) in entries.iter() {
            let new = apply(&new_key.eval, scope, &[key, value])?;
            changed.push((new, apply(&new_value.eval, scope, &[key, value])?));
        }
        let changed = Datum::map(changed);
        if matches!(&changed, Datum::Map(distinct) if distinct.len() < entries.len()) {
            return Err("TRANSFORM produced a duplicate key".to_owned());
        }
        Ok(changed)
    })
}

fn reduce(collection: Typed, start: Typed, step: Typed) -> Typed {
    let kind = start.kind.clone();
    Typed::new(kind, move |scope| {
        let mut state = (start.eval)(scope)?;
        if state.is_null() {
            return Ok(state);
        }
        match (collection.eval)(scope)? {
            Datum::Array(elements) => {
                for element in elements.iter() {
                    state = apply(&step.eval, scope, &[&state, element])?;
                }
            }
            Datum::Map(entries) => {
                for (key, value) in in_hash_order(&entries) {
                    state = apply(&step.eval, scope, &[&state, key, value])?;
                }
            }
            _ => {}
        }
        Ok(state)
    })
}
