//! Server-side assignors (KIP-848). The same input always gives the same result, regardless of the
//! order in which members joined. Performs no I/O.
mod group_spec;
mod mixed;
mod range;
pub(crate) mod simple;
mod uniform;

#[cfg(test)]
mod tests;

pub use group_spec::Assignor;
pub(crate) use group_spec::{GroupSpec, Subscriber};
