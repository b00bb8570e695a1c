//! Kinds of differences between two schemas, and the list in which a comparison collects them.

use std::fmt;

/// How strictly undeclared properties are checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Policy {
    #[default]
    Strict,
    /// Assumes that readers ignore unknown properties, regardless of what their schema allows.
    Lenient,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Compatible,
    CompatibleIfLenient,
    Incompatible,
}

/// A kind of difference: its name, and whether the updated schema can still read all data that the
/// original allows.
///
/// The description is a template. `{path}` is replaced by the location, and `{reader}` and
/// `{writer}` by `new` and `old` or vice versa.
#[derive(Clone, Copy, Debug)]
pub struct Change {
    pub name: &'static str,
    verdict: Verdict,
    description: &'static str,
}

impl Change {
    pub(super) const fn compatible(name: &'static str) -> Self {
        Self { name, verdict: Verdict::Compatible, description: "" }
    }

    pub(super) const fn incompatible(name: &'static str, description: &'static str) -> Self {
        Self { name, verdict: Verdict::Incompatible, description }
    }

    pub(super) const fn compatible_if_lenient(
        name: &'static str,
        description: &'static str,
    ) -> Self {
        Self { name, verdict: Verdict::CompatibleIfLenient, description }
    }

    #[must_use]
    pub fn is_compatible(&self, policy: Policy) -> bool {
        match self.verdict {
            Verdict::Compatible => true,
            Verdict::CompatibleIfLenient => policy == Policy::Lenient,
            Verdict::Incompatible => false,
        }
    }
}

/// A single difference, displayed as `KIND #/path`.
#[derive(Clone, Debug)]
pub struct Difference {
    pub change: Change,
    /// Path from the root, with a slash before each segment.
    path: String,
}

impl Difference {
    #[must_use]
    pub fn path(&self) -> String {
        if self.path.is_empty() { "#/".to_owned() } else { format!("#{}", self.path) }
    }

    /// Formats the client-facing message. `reader` and `writer` are the labels of the two schemas.
    #[must_use]
    pub fn message(&self, reader: &str, writer: &str) -> String {
        let description = self
            .change
            .description
            .replace("{reader}", reader)
            .replace("{writer}", writer)
            .replace("{path}", &self.path());
        format!("{{errorType:\"{}\", description:\"{description}\"}}", self.change.name)
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.change.name, self.path())
    }
}

/// Maximum number of differences kept per comparison. Without a limit, schemas that reuse a
/// subschema many times could produce arbitrarily many.
const DIFFERENCES_MAX: usize = 1_000;

/// Differences in the order they were found. Paths are relative to the start of the comparison.
#[derive(Clone, Debug, Default)]
pub struct Differences(Vec<Difference>);

impl Differences {
    /// Adds a difference at `path`, which is empty or begins with a slash.
    pub(super) fn add(&mut self, change: Change, path: impl Into<String>) {
        self.push(Difference { change, path: path.into() });
    }

    /// Adds the differences from another comparison of the same schemas.
    pub fn extend(&mut self, found: &Self) {
        self.add_nested("", found);
    }

    /// Adds the differences in `found`, prefixing their paths with `path`.
    pub(super) fn add_nested(&mut self, path: &str, found: &Self) {
        for difference in &found.0 {
            self.push(Difference {
                change: difference.change,
                path: format!("{path}{}", difference.path),
            });
        }
    }

    fn push(&mut self, difference: Difference) {
        // Always keep the first breaking difference under each policy, because it determines the
        // verdict.
        let decides =
            |policy| !difference.change.is_compatible(policy) && self.are_compatible(policy);
        if self.0.len() < DIFFERENCES_MAX || decides(Policy::Strict) || decides(Policy::Lenient) {
            self.0.push(difference);
        }
    }

    #[must_use]
    pub fn are_compatible(&self, policy: Policy) -> bool {
        self.0.iter().all(|difference| difference.change.is_compatible(policy))
    }

    pub fn iter(&self) -> impl Iterator<Item = &Difference> {
        self.0.iter()
    }
}
