//! Compares two JSON Schemas to determine whether the updated schema accepts every value that the
//! original allows.

mod array;
mod changes;
mod combined;
mod object;
mod scalar;

use std::collections::{HashMap, HashSet};
use std::rc::Rc;

use super::change::{Differences, Policy};
use crate::schema::json_schema::{JsonSchema, Kind, Node, NodeId, Rest};

/// Lists all changes from `original` to `update`.
///
/// A pair of subschemas that recurs during its own comparison is assumed to be compatible. Other
/// results may depend on that assumption, so the comparison is repeated with the pairs known to be
/// incompatible until that set stops changing.
#[must_use]
pub fn differences(original: &JsonSchema, update: &JsonSchema, policy: Policy) -> Differences {
    let mut left = COMPARISONS_MAX;
    let mut incompatible = HashMap::new();
    loop {
        let mut comparison = Comparison {
            policy,
            cache: HashMap::new(),
            in_progress: HashSet::new(),
            incompatible,
            has_assumed: false,
            left,
            depth: 0,
            trail: Vec::new(),
            postponed: vec![(String::new(), Side::root(original), Side::root(update))],
        };
        let mut found = Differences::default();
        while let Some((path, original, update)) = comparison.postponed.pop() {
            comparison.trail = vec![path.clone()];
            found.add_nested(&path, &comparison.compare(original, update));
        }
        let known = std::mem::take(&mut comparison.cache);
        let now: HashMap<_, _> =
            known.into_iter().filter(|(_, found)| !found.are_compatible(policy)).collect();
        let is_settled = now.len() == comparison.incompatible.len();
        if !comparison.has_assumed || is_settled || comparison.left == 0 {
            return found;
        }
        left = comparison.left;
        incompatible = now;
    }
}

/// A node in either schema.
#[derive(Clone, Copy)]
struct Side<'a> {
    schema: &'a JsonSchema,
    id: NodeId,
}

impl<'a> Side<'a> {
    fn root(schema: &'a JsonSchema) -> Self {
        Self { schema, id: schema.root() }
    }

    fn at(self, id: NodeId) -> Self {
        Self { id, ..self }
    }

    fn node(self) -> &'a Node {
        self.schema.node(self.id).1
    }

    /// Returns the rule for undeclared properties or items: `rest` if it restricts them, otherwise
    /// the `unevaluated` schema.
    fn or_unevaluated(self, rest: Rest, unevaluated: Option<NodeId>) -> Rest {
        match (rest, unevaluated) {
            (Rest::Allowed, Some(unevaluated)) => match self.at(unevaluated).node().kind {
                Kind::Empty => Rest::Allowed,
                Kind::False => Rest::Denied,
                _ => Rest::Schema(unevaluated),
            },
            _ => rest,
        }
    }

    fn key(self) -> (usize, NodeId) {
        (std::ptr::from_ref(self.schema) as usize, self.schema.node(self.id).0)
    }
}

/// Returns true if two nodes are of the same kind, so that their constraints can be compared.
fn is_same_kind(old: &Node, new: &Node) -> bool {
    std::mem::discriminant(&old.kind) == std::mem::discriminant(&new.kind)
        && old.is_constant == new.is_constant
}

type Pair = ((usize, NodeId), (usize, NodeId));

/// Maximum number of subschema comparisons. Alternatives are compared pairwise, so a one-megabyte
/// schema could otherwise require billions.
const COMPARISONS_MAX: usize = 250_000;

/// Maximum recursion depth. Deeper pairs of subschemas are postponed.
const DEPTH_MAX: usize = 60;

struct Comparison<'a> {
    policy: Policy,
    /// Differences for the pairs already compared.
    cache: HashMap<Pair, Rc<Differences>>,
    /// Pairs currently being compared.
    in_progress: HashSet<Pair>,
    /// Differences for the pairs that an earlier round found incompatible.
    incompatible: HashMap<Pair, Rc<Differences>>,
    /// True if a pair was assumed to be compatible while it was still being compared.
    has_assumed: bool,
    /// Remaining comparison budget.
    left: usize,
    depth: usize,
    /// Path segments from the root to the current pair.
    trail: Vec<String>,
    /// Pairs beyond `DEPTH_MAX`, with their paths. They are assumed to be compatible until they are
    /// checked.
    postponed: Vec<(String, Side<'a>, Side<'a>)>,
}

impl<'a> Comparison<'a> {
    fn compare(&mut self, original: Side<'a>, update: Side<'a>) -> Rc<Differences> {
        let pair = (original.key(), update.key());
        if let Some(found) = self.cache.get(&pair) {
            return Rc::clone(found);
        }
        if self.depth == DEPTH_MAX {
            self.postponed.push((self.trail.concat(), original, update));
            return Rc::default();
        }
        if !self.in_progress.insert(pair) {
            let known = self.incompatible.get(&pair).cloned();
            self.has_assumed |= known.is_none();
            return known.unwrap_or_default();
        }
        self.depth += 1;
        let mut found = Differences::default();
        self.kinds(original, update, &mut found);
        self.depth -= 1;
        self.in_progress.remove(&pair);
        let found = Rc::new(found);
        self.cache.insert(pair, Rc::clone(&found));
        found
    }

    /// Deducts `comparisons` from the budget. If the budget is exhausted, reports the schemas as
    /// incompatible and returns false.
    fn spend(&mut self, comparisons: usize, found: &mut Differences) -> bool {
        let left = self.left.checked_sub(comparisons);
        self.left = left.unwrap_or_default();
        if left.is_none() {
            found.add(changes::TOO_MANY_COMPARISONS, "");
        }
        left.is_some()
    }

    fn kinds(&mut self, original: Side<'a>, update: Side<'a>, found: &mut Differences) {
        let choices = |side: Side<'a>| match &side.node().kind {
            Kind::Combined(_, choices) => choices.len(),
            _ => 1,
        };
        if !self.spend(choices(original).saturating_mul(choices(update)), found) {
            return;
        }
        let old = original.node();
        let new = update.node();
        let is_covered = match (&old.kind, &new.kind) {
            (Kind::Combined(..), Kind::Combined(..)) => false,
            (_, Kind::Combined(criterion, new)) => {
                self.single_to_combined(original, update, *criterion, new, found)
            }
            (Kind::Combined(criterion, old), _) => {
                self.combined_to_single(original, *criterion, old, update, found)
            }
            _ => false,
        };
        if is_covered {
            return;
        }
        if !is_same_kind(old, new) {
            let is_covered = matches!(old.kind, Kind::False)
                || matches!(new.kind, Kind::Empty)
                || old.is_connect_bytes && new.is_connect_bytes;
            if !is_covered {
                found.add(changes::TYPE_CHANGED, "");
            }
            return;
        }
        for (is_changed, change) in [
            (old.id != new.id, changes::ID_CHANGED),
            (old.title != new.title, changes::TITLE_CHANGED),
            (old.description != new.description, changes::DESCRIPTION_CHANGED),
            (old.default != new.default, changes::DEFAULT_CHANGED),
        ] {
            if is_changed {
                found.add(change, "");
            }
        }
        match (&old.kind, &new.kind) {
            (Kind::Combined(old_criterion, old), Kind::Combined(new_criterion, new)) => {
                self.combinations(
                    original,
                    *old_criterion,
                    old,
                    update,
                    *new_criterion,
                    new,
                    found,
                );
            }
            (Kind::Text(old), Kind::Text(new)) => scalar::text(old, new, found),
            (Kind::Number(old), Kind::Number(new)) => scalar::number(old, new, found),
            (Kind::Enum(old), Kind::Enum(constant)) if new.is_constant => {
                scalar::constant(old, constant, found);
            }
            (Kind::Enum(old), Kind::Enum(new)) => scalar::enumeration(old, new, found),
            (Kind::Object(old), Kind::Object(new)) => {
                self.objects((original, old), (update, new), found)
            }
            (Kind::Array(old), Kind::Array(new)) => {
                self.arrays((original, old), (update, new), found)
            }
            (Kind::Not(old), Kind::Not(new)) => {
                // The set of excluded values may only shrink, so compare in the opposite direction.
                let reversed = self.compare(update.at(*new), original.at(*old));
                let fits = reversed.are_compatible(self.policy);
                let change =
                    if fits { changes::NOT_TYPE_NARROWED } else { changes::NOT_TYPE_EXTENDED };
                found.add(change, "/not");
            }
            // Conditional subschemas are not compared.
            _ => {}
        }
    }

    /// Compares optional subschemas. A missing subschema allows any value.
    fn optional(
        &mut self,
        original: Side<'a>,
        old: Option<NodeId>,
        update: Side<'a>,
        new: Option<NodeId>,
        path: &str,
        found: &mut Differences,
    ) {
        match (old, new) {
            (None, None) => {}
            (None, Some(_)) => found.add(changes::SCHEMA_ADDED, path),
            (Some(_), None) => found.add(changes::SCHEMA_REMOVED, path),
            (Some(old), Some(new)) => {
                self.compare_nested(path, original.at(old), update.at(new), found)
            }
        }
    }

    fn unevaluated(
        &mut self,
        original: Side<'a>,
        old: Option<NodeId>,
        update: Side<'a>,
        new: Option<NodeId>,
        changes: &changes::Unevaluated,
        path: &str,
        found: &mut Differences,
    ) {
        let is_false = |side: Side<'a>, id| matches!(side.at(id).node().kind, Kind::False);
        let is_empty = |side: Side<'a>, id| matches!(side.at(id).node().kind, Kind::Empty);
        let change = match (old, new) {
            (None, None) => return,
            (None, Some(new)) if is_false(update, new) => changes.removed,
            (None, Some(_)) => changes.narrowed,
            (Some(old), None) if is_false(original, old) => changes.added,
            (Some(_), None) => changes.extended,
            (Some(old), Some(new)) => match (is_false(original, old), is_false(update, new)) {
                (true, false) => changes.added,
                (false, true) => changes.removed,
                _ => match (is_empty(original, old), is_empty(update, new)) {
                    (true, false) => changes.narrowed,
                    (false, true) => changes.extended,
                    _ => return self.compare_nested(path, original.at(old), update.at(new), found),
                },
            },
        };
        found.add(change, path);
    }

    /// Compares two nodes that are both at `path`.
    fn compare_nested(
        &mut self,
        path: &str,
        original: Side<'a>,
        update: Side<'a>,
        found: &mut Differences,
    ) {
        self.trail.push(path.to_owned());
        let nested = self.compare(original, update);
        self.trail.pop();
        found.add_nested(path, &nested);
    }
}
