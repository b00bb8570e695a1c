//! Faults that a test injects into the requests of its clients.
//!
//! A request consists of *items*: partitions, topics or groups, depending on the API. An `error`
//! fault splits a request into the items that it matches and the rest. The broker handles the rest
//! as usual, and never sees the rejected items. Their errors are then merged into its response.

mod errors;
mod fault;
mod interceptor;
mod items;
mod long_polls;
mod merge;
mod table;
#[cfg(test)]
mod tests;

pub(crate) use interceptor::FaultInterceptor;
pub(crate) use table::FaultTable;
