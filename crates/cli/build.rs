//! Describes the build profile for the startup message, and enables packed relocations if this
//! machine's C library supports them. Unpacked relocations take nearly 4 MB, which is read at every
//! startup and stays resident.

use std::env;
use std::process::Command;

/// Set by `cargo xtask package`, whose binary must run on machines with an older C library.
const PORTABLE: &str = "OTTLA_PORTABLE";
/// The first glibc version that supports packed relocations.
const GLIBC_MIN: (u32, u32) = (2, 36);

fn main() {
    println!("cargo::rerun-if-env-changed={PORTABLE}");
    println!("cargo::rustc-env=OTTLA_BUILD={}", build_description());
    let is_for_this_machine = env::var_os(PORTABLE).is_none()
        && env::var("TARGET")
            .is_ok_and(|target| target.ends_with("-linux-gnu") && env::var("HOST") == Ok(target));
    if is_for_this_machine && glibc().is_some_and(|version| version >= GLIBC_MIN) {
        println!("cargo::rustc-link-arg-bins=-Wl,-z,pack-relative-relocs");
    }
}

/// Describes the build profile. Cargo does not expose its name, but each profile uses a different
/// optimization level for this crate.
fn build_description() -> &'static str {
    match env::var("OPT_LEVEL").as_deref() {
        Ok("0") => "development; `cargo run --release` builds an optimized node",
        Ok("3") => "dist",
        _ => "release",
    }
}

/// Returns this machine's glibc version, parsed from output such as `glibc 2.36`.
fn glibc() -> Option<(u32, u32)> {
    let output = Command::new("getconf").arg("GNU_LIBC_VERSION").output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    let mut numbers = text.trim().strip_prefix("glibc ")?.split('.').map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}
