//! Builds and runs Ottla for other platforms. The tools are installed in the cache on first use.

mod runner;
mod target;
mod toolchain;
mod wine;

pub use runner::Runner;
pub use target::{GLIBC_BASELINE, GlibcVersion, Os, Target};
pub use toolchain::Toolchain;
