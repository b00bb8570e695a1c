//! Deferred error handling for the typed API.

use crate::dsl::PlanRef;
use crate::error::Result;

/// The untyped result of an operation, which is absent if this or an earlier operation failed.
/// `StreamsBuilder::build` returns the first error, so operations can be chained without checking
/// each result.
#[derive(Clone)]
pub(super) struct Draft<T> {
    plan: PlanRef,
    step: Option<T>,
    /// Explicit name for the next operation, if any.
    name: Option<String>,
}

impl<T> Draft<T> {
    pub fn new(plan: &PlanRef, step: Result<T>) -> Self {
        let step = step.map_err(|error| plan.get().fail(error)).ok();
        Self { plan: plan.clone(), step, name: None }
    }

    pub fn get(&self) -> Option<&T> {
        self.step.as_ref()
    }

    /// Applies the next operation, passing it the current result and the pending name.
    pub fn then<U>(&self, next: impl FnOnce(&T, Option<&str>) -> Result<U>) -> Draft<U> {
        match &self.step {
            Some(step) => Draft::new(&self.plan, next(step, self.name.as_deref())),
            None => Draft { plan: self.plan.clone(), step: None, name: None },
        }
    }

    /// Converts the result without consuming the pending name.
    pub fn map<U>(&self, next: impl FnOnce(&T) -> Result<U>) -> Draft<U> {
        Draft { name: self.name.clone(), ..self.then(|step, _| next(step)) }
    }

    /// Applies an operation that takes two inputs.
    pub fn with<S, U>(
        &self,
        other: &Draft<S>,
        next: impl FnOnce((&T, &S), Option<&str>) -> Result<U>,
    ) -> Draft<U> {
        match &other.step {
            Some(other) => self.then(|step, name| next((step, other), name)),
            None => Draft { plan: self.plan.clone(), step: None, name: None },
        }
    }
}

impl<T: Clone> Draft<T> {
    /// Sets the name for the next operation.
    pub fn named(&self, name: impl Into<String>) -> Self {
        Self { name: Some(name.into()), ..self.clone() }
    }
}
