//! The effects of a request, as the code that makes a change reports them.
//!
//! A request's text does not say what it changes: a name can be an alias, `latest` stands for a
//! version, and a statement can fail after its first step. The text therefore describes only the
//! announcement of a change, and a request that has no known effects.
//!
//! The code that makes a change adds each object and its outcome to the request's `Effects`. A
//! leader returns them to the server that forwarded the request.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::{Outcome, Resource, Status};

/// The description of a requested object after a successful request that had no effect.
const NO_CHANGE: &str = "no change";

/// Maximum size of the header. Java's HTTP client limits all response headers to 8 KiB.
const HEADER_BYTES_MAX: usize = 4 << 10;

type Steps = Vec<(Resource, Status)>;

/// The objects that one request has changed or failed to change. Clones share the list.
///
/// The effects are unknown until the first call that adds to them, even if it adds nothing.
#[derive(Clone, Debug, Default)]
pub struct Effects(Arc<Mutex<Option<Steps>>>);

/// The result of a request.
#[derive(Clone, Debug)]
pub struct Report {
    /// The outcome that the client receives.
    pub outcome: Outcome,
    pub effects: Effects,
}

impl Effects {
    /// The HTTP header in which a leader returns the effects of a forwarded request.
    pub const HEADER: &str = "x-ottla-effects";

    /// Creates the complete effects of a successful request.
    #[must_use]
    pub fn from_changes(changes: impl IntoIterator<Item = Resource>) -> Self {
        let effects = Self::default();
        effects.add(Status::Success, changes);
        effects
    }

    /// Adds the objects of a step that ended with `status`.
    pub fn add(&self, status: Status, resources: impl IntoIterator<Item = Resource>) {
        let steps = resources.into_iter().map(|resource| (resource, status));
        self.0.lock().get_or_insert_default().extend(steps);
    }

    /// Returns the value for [`Effects::HEADER`], unless the effects are unknown or too many.
    #[must_use]
    pub fn to_header(&self) -> Option<Vec<u8>> {
        let json = serde_json::to_vec(self.0.lock().as_ref()?).ok()?;
        (json.len() <= HEADER_BYTES_MAX).then_some(json)
    }

    /// Adds the effects in a value of [`Effects::HEADER`], if it is well-formed.
    pub fn add_header(&self, value: &[u8]) {
        if let Ok(steps) = serde_json::from_slice::<Steps>(value) {
            self.0.lock().get_or_insert_default().extend(steps);
        }
    }
}

impl From<Outcome> for Report {
    fn from(outcome: Outcome) -> Self {
        Self { outcome, effects: Effects::default() }
    }
}

impl Report {
    /// Returns the objects for each distinct outcome. There is at least one outcome. The `requested`
    /// objects appear only if the effects do not account for the request's outcome.
    pub(crate) fn by_outcome(self, requested: Vec<Resource>) -> Vec<(Vec<Resource>, Outcome)> {
        let is_success = self.outcome.status == Status::Success;
        let Some(steps) = self.effects.0.lock().clone() else {
            return vec![(requested, self.outcome)];
        };
        if steps.is_empty() && is_success {
            let unchanged = requested.into_iter().map(|resource| resource.with_change(NO_CHANGE));
            return vec![(unchanged.collect(), self.outcome)];
        }
        let mut groups: Vec<(Vec<Resource>, Outcome)> = Vec::new();
        for (resource, status) in steps {
            match groups.iter_mut().find(|(_, outcome)| outcome.status == status) {
                Some((resources, _)) => resources.push(resource),
                None if status == self.outcome.status => {
                    groups.push((vec![resource], self.outcome.clone()));
                }
                None => groups.push((vec![resource], Outcome::new(status, ""))),
            }
        }
        if !groups.iter().any(|(_, outcome)| (outcome.status == Status::Success) == is_success) {
            groups.push((requested, self.outcome));
        }
        groups
    }
}

/// Names the settings that differ, without their values. Returns `None` if none differ.
#[must_use]
pub fn changed_settings<V: PartialEq>(
    before: &BTreeMap<String, V>,
    after: &BTreeMap<String, V>,
) -> Option<String> {
    let set = after.iter().filter(|(name, value)| before.get(*name) != Some(*value));
    let removed = before.keys().filter(|name| !after.contains_key(*name));
    let changes: Vec<String> = set
        .map(|(name, _)| format!("set {name}"))
        .chain(removed.map(|name| format!("remove {name}")))
        .collect();
    (!changes.is_empty()).then(|| changes.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Describes the events of a request for `asked` whose steps are passed on by a leader.
    fn events(http_status: u16, steps: &[(&str, Status)]) -> Vec<String> {
        let on_leader = Effects::from_changes([]);
        for (name, status) in steps {
            on_leader.add(*status, [Resource::new("kind", name)]);
        }
        let effects = Effects::default();
        effects.add_header(&on_leader.to_header().expect("the effects are known"));
        let report = Report { outcome: Outcome::from_http_status(http_status), effects };
        let groups = report.by_outcome(vec![Resource::new("kind", "asked")]);
        let describe = |(resources, outcome): (Vec<Resource>, Outcome)| {
            let names: Vec<String> =
                resources.into_iter().map(|one| one.name + &one.change).collect();
            format!("{:?} {}", outcome.status, names.join(" "))
        };
        groups.into_iter().map(describe).collect()
    }

    #[test]
    fn each_step_keeps_its_outcome() {
        use Status::{Denied, Success, Unknown};
        assert_eq!(events(200, &[("a", Success), ("b", Success)]), ["Success a b"]);
        assert_eq!(events(400, &[("a", Success), ("b", Denied)]), ["Success a", "Denied b"]);
        assert_eq!(events(400, &[("a", Success)]), ["Success a", "Failure asked"]);
        assert_eq!(events(200, &[("a", Unknown)]), ["Unknown a", "Success asked"]);
        assert_eq!(events(200, &[]), [format!("Success asked{NO_CHANGE}")]);
        assert_eq!(events(404, &[]), ["Failure asked"]);
    }
}
