//! Tests for the replica manager on an in-memory disk.
mod damaged;
mod directories;
mod full;
mod jobs;
mod loading;
mod lost;
mod reconcile;
mod reused_names;
mod workers;
