//! Tests of the planner and the rounds, through their public interfaces.

mod exhaustive;
mod fixture;
mod goals;
mod random;
mod resize;
mod rounds;
