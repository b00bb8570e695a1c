//! Collects failed expectations, so that a test checks all of them before it fails.

/// The mismatches between actual and expected values.
#[derive(Debug, Default)]
pub struct Differences(pub Vec<String>);

impl Differences {
    pub fn compare(&mut self, what: &str, found: &[String], expected: &[impl AsRef<str>]) {
        let expected: Vec<&str> = expected.iter().map(AsRef::as_ref).collect();
        if found != expected {
            self.0.push(format!("{what}\n  found    {found:?}\n  expected {expected:?}"));
        }
    }
}
