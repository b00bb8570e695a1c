//! Partition state: leaders, ISRs and replica directories.
mod change;
mod directories;
mod elect;
mod isr;
pub(crate) mod leaders;
pub(crate) mod raise_epochs;
mod reassign;
pub(crate) mod take_over;

#[cfg(test)]
mod tests;
