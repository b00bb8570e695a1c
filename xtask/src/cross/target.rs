//! The supported platforms, and their names in Rust, Debian and container images.

use std::env::consts;
use std::fmt;
use std::str::FromStr;

use anyhow::{Context as _, Result};

/// The oldest glibc that the Linux packages support, as shipped with RHEL 8 and Debian 10.
pub const GLIBC_BASELINE: GlibcVersion = GlibcVersion { major: 2, minor: 28 };

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct GlibcVersion {
    pub major: u32,
    pub minor: u32,
}

impl fmt::Display for GlibcVersion {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}.{}", self.major, self.minor)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Os {
    Linux,
    Macos,
    Windows,
}

impl Os {
    /// Returns the name in `std::env::consts::OS`, which archives also use.
    pub fn name(self) -> &'static str {
        match self {
            Os::Linux => "linux",
            Os::Macos => "macos",
            Os::Windows => "windows",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Target {
    pub os: Os,
    /// The name in `std::env::consts::ARCH`.
    pub architecture: &'static str,
}

impl Target {
    pub const LINUX_X86_64: Target = Target { os: Os::Linux, architecture: "x86_64" };
    pub const LINUX_ARM64: Target = Target { os: Os::Linux, architecture: "aarch64" };
    pub const MACOS_X86_64: Target = Target { os: Os::Macos, architecture: "x86_64" };
    pub const MACOS_ARM64: Target = Target { os: Os::Macos, architecture: "aarch64" };
    pub const WINDOWS: Target = Target { os: Os::Windows, architecture: "x86_64" };

    const ALL: [Target; 5] = [
        Target::LINUX_X86_64,
        Target::LINUX_ARM64,
        Target::MACOS_X86_64,
        Target::MACOS_ARM64,
        Target::WINDOWS,
    ];

    /// Returns this machine's platform.
    pub fn host() -> Result<Target> {
        let is_host =
            |target: &Target| target.os.name() == consts::OS && target.architecture == consts::ARCH;
        Target::ALL.into_iter().find(is_host).with_context(|| {
            format!(
                "packages cannot be built on {} for {}\nhint: use Linux or macOS on x86-64 or ARM64",
                consts::OS,
                consts::ARCH
            )
        })
    }

    pub fn triple(self) -> String {
        let system = match self.os {
            Os::Linux => "unknown-linux-gnu",
            Os::Macos => "apple-darwin",
            Os::Windows => "pc-windows-gnu",
        };
        format!("{}-{system}", self.architecture)
    }

    /// Returns the architecture's name in Debian, which is also its `TARGETARCH` in a Containerfile.
    pub fn debian_architecture(self) -> &'static str {
        if self.architecture == "x86_64" { "amd64" } else { "arm64" }
    }

    pub fn binary_name(self) -> &'static str {
        if self.os == Os::Windows { "ottla.exe" } else { "ottla" }
    }
}

impl FromStr for Target {
    type Err = String;

    fn from_str(triple: &str) -> Result<Target, String> {
        let target = Target::ALL.into_iter().find(|target| target.triple() == triple);
        target.ok_or_else(|| {
            format!("expected one of {}", Target::ALL.map(Target::triple).join(", "))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unsupported_triple_lists_the_supported_triples() {
        assert_eq!("aarch64-unknown-linux-gnu".parse(), Ok(Target::LINUX_ARM64));
        let error = "x86_64-pc-windows-msvc".parse::<Target>().unwrap_err();
        assert!(error.contains("x86_64-pc-windows-gnu"), "{error}");
    }
}
