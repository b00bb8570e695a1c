//! Tables in memory, written and read back by their metadata.

mod bench;
mod columns;
mod commits;
mod seeded;
mod upkeep;
mod upserts;
