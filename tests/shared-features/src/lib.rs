//! This crate has no code; its manifest is its purpose.
//!
//! Cargo compiles a dependency again, along with everything that uses it, when its set of features changes. Tests
//! enable a few features that the product does not need. As a default member of the workspace, this crate enables them
//! for `cargo run` too, so the tests reuse every dependency that `cargo run` compiled. Packages and `cargo install`
//! select only `ottla-cli` and do not get these features.
//!
//! A test of `xtask` fails when a feature is missing here.
