//! The branch operator, which forwards each record to the first branch whose predicate matches.

use crate::error::Result;
use crate::functions::Predicate;
use crate::record::Record;
use crate::task::{Operator, ProcessorContext};

/// The predicate and child name of each branch, and the name of the default branch.
pub(crate) struct Branch {
    pub branches: Vec<(Predicate, String)>,
    pub default: Option<String>,
}

impl Operator for Branch {
    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        for (predicate, child) in &self.branches {
            if predicate(record.key.as_ref(), record.value.as_ref())? {
                return context.forward_to(record, child);
            }
        }
        match &self.default {
            Some(child) => context.forward_to(record, child),
            None => Ok(()),
        }
    }
}
