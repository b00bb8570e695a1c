//! This crate has no code; it exists only for its manifest.
//!
//! Cargo recompiles a dependency, along with everything that uses it, when its feature set changes.
//! Tests enable a few features that the product does not need. As a default workspace member, this
//! crate enables them for `cargo run` too, so the tests reuse every crate that `cargo run`
//! compiled. Packages and `cargo install` select only `ottla-cli` and do not get these features.
//!
//! An `xtask` test fails if a feature is missing here.

#[cfg(target_os = "linux")]
use nix as _;
use {
    num_traits as _, ottla_replicas as _, rustix as _, serde as _, tokio as _, uuid as _,
    zeroize as _,
};
