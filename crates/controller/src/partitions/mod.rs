//! Partition state: leaders, ISRs and replica directories.
mod batch;
pub(crate) mod change;
mod directories;
mod elect;
pub(crate) mod failover;
mod isr;
pub(crate) mod leaders;
pub(crate) mod raise_epochs;
mod reassign;

#[cfg(test)]
pub(crate) mod tests;
