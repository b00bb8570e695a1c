//! Tests that write in-memory tables and read them back through their metadata.

mod columns;
mod commits;
mod fixture;
mod maintenance;
mod memory;
mod partitions;
mod progress;
mod seeded;
mod unchanged;
mod upserts;
