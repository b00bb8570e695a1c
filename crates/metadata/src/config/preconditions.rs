//! The conditions under which a valid setting has an effect.
//!
//! Each precondition is declared once, in the table for nodes, security, topics or groups. The
//! controller derives its rejections from the tables ([`check_change`]), and each node derives its
//! warnings and its part of `ottla status` from them ([`Tracker`]).
//!
//! Only a value that a client is setting can be rejected. A value in a file or in the metadata log
//! causes at most a warning, so it never blocks a start, a restore or a change to another setting.

mod group;
mod names;
mod node;
mod report;
mod scope;
mod security;
#[cfg(test)]
mod tests;
mod topic;
mod tracker;

pub use self::report::{IneffectiveSettings, Owner, Problem};
use self::scope::{Entry, Scope};
pub use self::tracker::Tracker;
use super::{Layers, Values};
use crate::{ConfigResource, MetadataImage};

/// A condition that some settings need in order to have an effect.
#[derive(Clone, Copy)]
struct Precondition {
    /// Setting names, without a listener prefix. A name that ends with `*` is a prefix.
    settings: &'static [&'static str],
    /// Returns the rest of a sentence that starts with the setting's name, if the condition is not
    /// met. The sentence must not contain secrets.
    check: Check,
    /// The remedy, in complete sentences.
    hint: &'static str,
    enforcement: Enforcement,
    is_urgent: bool,
    covers_default: bool,
}

type Check = fn(&Scope<'_>, Entry<'_>) -> Option<String>;

/// The response to a client that sets an ineffective value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Enforcement {
    /// For values that are wrong whatever else is set, such as a misspelled name.
    Reject,
    /// For Kafka's settings, and for conditions that a later change can meet. Scripts set options
    /// before their switches, and MirrorMaker copies options without them.
    Warn,
}

impl Precondition {
    const fn new(
        enforcement: Enforcement,
        settings: &'static [&'static str],
        check: Check,
        hint: &'static str,
    ) -> Self {
        Self { settings, check, hint, enforcement, is_urgent: false, covers_default: false }
    }

    /// Marks a condition whose violation puts data at risk.
    const fn urgent(self) -> Self {
        Self { is_urgent: true, ..self }
    }

    /// Also reports a value that equals the default, because users mistake the setting for a switch.
    const fn even_for_default(self) -> Self {
        Self { covers_default: true, ..self }
    }

    fn problem(&self, scope: &Scope<'_>, entry: Entry<'_>) -> Option<Problem> {
        let name = entry.base_name();
        let covers = |listed: &&str| {
            listed.strip_suffix('*').map_or(*listed == name, |prefix| name.starts_with(prefix))
        };
        if entry.value.is_empty() || !self.settings.iter().any(covers) {
            return None;
        }
        let predicate = (self.check)(scope, entry)?;
        (self.covers_default || !entry.is_default()).then(|| Problem {
            description: format!("{} {predicate}", report::shorten(entry.name)),
            hint: self.hint.to_owned(),
            is_urgent: self.is_urgent,
        })
    }
}

/// Checks the values that a client sets on a resource. `after` has all of the resource's proposed
/// values, and `image` and `layers` are the controller's state before the change.
///
/// # Errors
/// Returns the first new value that cannot have any effect. A default value is always accepted.
pub fn check_change(
    resource: &ConfigResource,
    after: &Values,
    layers: Layers<'_>,
    image: &MetadataImage,
) -> Result<(), Problem> {
    let Some(owner) = Owner::from_resource(resource) else { return Ok(()) };
    let none = Values::new();
    let before = image.configs.get(resource).map_or(&none, AsRef::as_ref);
    let is_enforced =
        |precondition: &&Precondition| precondition.enforcement == Enforcement::Reject;
    let proposed = Scope::new(&owner, after, layers, image);
    for entry in proposed.entries() {
        let is_stored = before.get(entry.name).is_some_and(|value| value.trim() == entry.value);
        if is_stored || entry.is_default() {
            continue;
        }
        for precondition in table(&owner).filter(is_enforced) {
            if let Some(problem) = precondition.problem(&proposed, entry) {
                return Err(problem);
            }
        }
    }
    Ok(())
}

/// Returns the first unmet precondition of each value in a scope.
fn problems(scope: &Scope<'_>) -> Vec<Problem> {
    let first = |entry| table(scope.owner).find_map(|one| one.problem(scope, entry));
    scope.entries().filter_map(first).collect()
}

fn table(owner: &Owner) -> impl Iterator<Item = &'static Precondition> + use<> {
    let tables: [&'static [Precondition]; 2] = match owner {
        Owner::File(_) | Owner::Node(_) | Owner::Cluster => [node::TABLE, security::TABLE],
        Owner::Topic(_) => [topic::TABLE, &[]],
        Owner::Group(_) => [group::TABLE, &[]],
    };
    tables.into_iter().flatten()
}

/// Returns the usual description of a missing requirement, unless the requirement is met.
fn needs(is_met: bool, requirement: &str) -> Option<String> {
    (!is_met).then(|| format!("has no effect without {requirement}"))
}
