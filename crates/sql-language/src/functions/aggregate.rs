//! The interface for aggregate functions, which fold the rows of a group into a state.

use std::collections::BTreeMap;
use std::sync::Arc;

pub use super::postgresql::Statistic;
pub use super::ranking::{Measure, Position, Ranking};
use super::signature::{ParamType, Signature};
use super::{CallResult, FunctionRegistry, choose_overload};
use crate::datum::Datum;
use crate::error::{Error, Result};
use crate::rules::Rules;
use crate::types::SqlType;

/// Computes a result from the arguments of all rows of a group, in their order.
pub type GroupFunction = Arc<dyn Fn(&[Datum]) -> CallResult + Send + Sync>;

/// Implementation of an aggregate function.
pub trait Fold: Send + Sync {
    /// Returns the state of an empty group.
    fn initial(&self) -> Datum;

    /// Adds a row to the state. `order` increases with each row.
    fn add(&self, state: Datum, arguments: &[Datum], order: i64) -> CallResult;

    /// Removes a previously added row from the state. Called only for table aggregations, and only
    /// if the function supports them.
    fn undo(&self, _state: Datum, _arguments: &[Datum]) -> CallResult {
        Err("the function cannot undo a row".to_owned())
    }

    /// Merges two states, as when session windows merge.
    fn merge(&self, left: Datum, right: Datum) -> CallResult;

    /// Returns the result for a state.
    fn result(&self, state: &Datum) -> Datum {
        state.clone()
    }

    /// Returns the error if the state has no valid result.
    fn error(&self, _state: &Datum) -> Option<String> {
        None
    }

    /// Returns the function's implementation if its state is just the list of the values. A caller
    /// that keeps the list itself need not copy it for each row.
    fn group_function(&self) -> Option<GroupFunction> {
        None
    }

    /// Describes a percentile or the mode, which a caller can maintain without reading all values.
    fn ranking(&self) -> Option<Ranking> {
        None
    }

    /// Describes a function that the caller must compute itself.
    fn statistic(&self) -> Option<Statistic> {
        None
    }
}

/// An aggregate function instantiated for specific types.
#[derive(Clone)]
pub struct AggregateInstance {
    /// Return type.
    pub result: SqlType,
    /// Whether the state has a non-primitive type.
    pub has_nested_state: bool,
    pub fold: Arc<dyn Fold>,
}

/// The inputs for instantiating an aggregate function.
pub struct AggregateInputs<'a> {
    /// Types of the non-constant arguments.
    pub arguments: &'a [SqlType],
    /// Values of the trailing constant arguments.
    pub constants: &'a [Datum],
    /// Session settings.
    pub settings: &'a BTreeMap<String, String>,
}

/// Instantiates an aggregate function for specific types.
pub type AggregateFactory = Arc<
    dyn Fn(&AggregateInputs<'_>) -> std::result::Result<AggregateInstance, String> + Send + Sync,
>;

/// An aggregate function overload.
#[derive(Clone)]
pub struct AggregateFunction {
    pub signature: Signature,
    /// Whether the function can undo rows, which table aggregations require.
    pub supports_tables: bool,
    /// Instantiates the function.
    pub factory: AggregateFactory,
}

impl AggregateFunction {
    /// Creates an overload from a parameter list such as `T, !INTEGER`.
    pub fn new(
        params: &str,
        supports_tables: bool,
        factory: impl Fn(&AggregateInputs<'_>) -> std::result::Result<AggregateInstance, String>
        + Send
        + Sync
        + 'static,
    ) -> Self {
        Self { signature: Signature::new(params), supports_tables, factory: Arc::new(factory) }
    }
}

impl AggregateFunction {
    /// Returns the return type, or `None` if it depends on the argument types.
    pub(super) fn result(&self) -> Option<String> {
        let one = self.result_for(&SqlType::String)?;
        self.result_for(&SqlType::Integer).filter(|other| *other == one)
    }

    /// Returns the return type when every generic parameter has the type `any`.
    fn result_for(&self, any: &SqlType) -> Option<String> {
        let mut arguments = Vec::new();
        let mut constants = Vec::new();
        for (param, is_constant) in self.signature.params.iter().zip(&self.signature.constant) {
            match (param, is_constant) {
                (ParamType::Exact(SqlType::Boolean), true) => constants.push(Datum::Boolean(true)),
                (_, true) => constants.push(Datum::Integer(1)),
                (ParamType::Exact(kind), false) => arguments.push(kind.clone()),
                (ParamType::Any | ParamType::Generic(_), false) => arguments.push(any.clone()),
                _ => return None,
            }
        }
        let settings = &BTreeMap::new();
        let inputs = AggregateInputs { arguments: &arguments, constants: &constants, settings };
        (self.factory)(&inputs).ok().map(|instance| instance.result.to_string())
    }
}

/// A resolved aggregate function.
pub struct ResolvedAggregate {
    /// The instantiated function.
    pub instance: AggregateInstance,
    /// Number of non-constant arguments.
    pub columns: usize,
    /// Type that each non-constant argument is converted to, or `None` if it needs no conversion.
    pub conversions: Vec<Option<SqlType>>,
    /// Whether the function can undo rows.
    pub supports_tables: bool,
}

impl FunctionRegistry {
    /// Resolves an aggregate function for the given argument types. `constants` holds the values of
    /// the literal arguments.
    pub fn resolve_aggregate(
        &self,
        name: &str,
        arguments: &[Option<SqlType>],
        constants: &[Option<Datum>],
        texts: &[String],
        settings: &BTreeMap<String, String>,
        rules: Rules,
    ) -> Result<ResolvedAggregate> {
        let overloads = self.aggregates(name, rules)?;
        let signatures: Vec<_> = overloads.iter().map(|overload| &overload.signature).collect();
        let (number, bindings) = choose_overload(name, &signatures, arguments, rules)?;
        let overload = &overloads[number];
        let params = overload.signature.expand(arguments.len()).unwrap_or_default();
        let mut values = Vec::new();
        let mut kinds = Vec::new();
        let mut conversions = Vec::new();
        for (index, param) in params.iter().enumerate() {
            if !overload.signature.constant[*param] {
                let target_type = overload.signature.params[*param].resolve(&bindings);
                // A string converts to an interval, but a column of strings rarely holds intervals.
                if target_type == Some(SqlType::Interval)
                    && arguments[index] == Some(SqlType::String)
                    && constants[index].is_none()
                {
                    let text = &texts[index];
                    return Err(Error::new(format!(
                        "{name} needs numbers, but {text} is a STRING. Cast it, as in \
                         {name}(CAST({text} AS DOUBLE))."
                    )));
                }
                let kind = target_type.clone().or_else(|| arguments[index].clone());
                kinds.push(kind.unwrap_or(SqlType::String));
                conversions.push(
                    target_type
                        .filter(|target_type| Some(target_type) != arguments[index].as_ref()),
                );
                continue;
            }
            let Some(value) = &constants[index] else {
                return Err(Error::new(format!(
                    "Parameter {} passed to function {name} must be a literal constant, but was expression: '{}'",
                    index + 1,
                    texts[index]
                )));
            };
            values.push(value.clone());
        }
        let inputs = AggregateInputs { arguments: &kinds, constants: &values, settings };
        let instance = (overload.factory)(&inputs).map_err(Error::new)?;
        Ok(ResolvedAggregate {
            instance,
            columns: kinds.len(),
            conversions,
            supports_tables: overload.supports_tables,
        })
    }
}
