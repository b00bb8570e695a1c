//! Builds and runs Ottla for other platforms. The tools are installed in the cache on first use.
//!
//! # Layout
//! - `target`: the supported platforms
//! - `toolchain`: zig, a standard library for the target, and cargo commands that use them
//! - `runner`: runs a target's programs directly, under qemu-user or under Wine
//! - `wine`: a temporary Wine prefix

mod runner;
mod target;
mod toolchain;
mod wine;

pub use runner::Runner;
pub use target::{GLIBC_BASELINE, GlibcVersion, Os, Target};
pub use toolchain::Toolchain;
