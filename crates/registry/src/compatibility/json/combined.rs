//! Compares combined schemas: `allOf`, `anyOf`, `oneOf`, type lists, and schemas that mix keywords
//! of several kinds.

use super::{Comparison, Side, changes};
use crate::compatibility::change::Differences;
use crate::schema::json_schema::{Criterion, NodeId};

impl<'a> Comparison<'a> {
    pub(super) fn combinations(
        &mut self,
        original: Side<'a>,
        old_criterion: Criterion,
        old: &[NodeId],
        update: Side<'a>,
        new_criterion: Criterion,
        new: &[NodeId],
        differences: &mut Differences,
    ) {
        if old_criterion != new_criterion {
            // With a single subschema, all criteria are equivalent.
            let extended = new_criterion == Criterion::Any
                || old.len() == 1 && (new.len() == 1 || new_criterion == Criterion::One)
                || old_criterion == Criterion::All && new.len() == 1;
            if !extended {
                differences.add(changes::COMBINED_TYPE_CHANGED, "");
                return;
            }
            differences.add(changes::COMBINED_TYPE_EXTENDED, "");
        }
        if old.len() < new.len() {
            let all = new_criterion == Criterion::All;
            differences.add(
                if all { changes::PRODUCT_TYPE_EXTENDED } else { changes::SUM_TYPE_EXTENDED },
                "",
            );
        } else if old.len() > new.len() {
            let all = old_criterion == Criterion::All;
            differences.add(
                if all { changes::PRODUCT_TYPE_NARROWED } else { changes::SUM_TYPE_NARROWED },
                "",
            );
        }
        let mut compatible: Vec<Vec<usize>> = Vec::with_capacity(old.len());
        for old in old {
            let nested: Vec<_> =
                new.iter().map(|new| self.compare(original.at(*old), update.at(*new))).collect();
            let mut fitting: Vec<usize> =
                (0..new.len()).filter(|index| nested[*index].are_compatible(self.policy)).collect();
            // Prefer an identical subschema.
            fitting.sort_by_key(|index| nested[*index].iter().next().is_some());
            compatible.push(fitting);
        }
        let partners = maximum_matching(&compatible, new.len());
        for (index, partner) in partners.iter().enumerate() {
            if let Some(partner) = partner {
                let path = format!("/{}/{index}", old_criterion.keyword());
                self.compare_nested(
                    &path,
                    original.at(old[index]),
                    update.at(new[*partner]),
                    differences,
                );
            }
        }
        if partners.iter().flatten().count() < old.len().min(new.len()) {
            differences.add(changes::COMBINED_TYPE_SUBSCHEMAS_CHANGED, "");
        }
    }

    /// Returns true if one of the new alternatives covers the old schema.
    pub(super) fn single_to_combined(
        &mut self,
        original: Side<'a>,
        update: Side<'a>,
        criterion: Criterion,
        new: &[NodeId],
        differences: &mut Differences,
    ) -> bool {
        if new.len() > 1 && criterion == Criterion::All {
            return false;
        }
        let pairs = new.iter().map(|new| (original, update.at(*new)));
        let is_covered = self.any_compatible(pairs, differences);
        if is_covered && new.len() > 1 {
            differences.add(changes::SUM_TYPE_EXTENDED, "");
        }
        is_covered
    }

    /// Returns true if the new schema covers a subschema that every old value had to match.
    pub(super) fn combined_to_single(
        &mut self,
        original: Side<'a>,
        criterion: Criterion,
        old: &[NodeId],
        update: Side<'a>,
        differences: &mut Differences,
    ) -> bool {
        if old.len() > 1 && criterion != Criterion::All {
            return false;
        }
        let pairs = old.iter().map(|old| (original.at(*old), update));
        let is_covered = self.any_compatible(pairs, differences);
        if is_covered && old.len() > 1 {
            differences.add(changes::PRODUCT_TYPE_NARROWED, "");
        }
        is_covered
    }

    /// Adds the differences from the first compatible pair.
    fn any_compatible(
        &mut self,
        mut pairs: impl Iterator<Item = (Side<'a>, Side<'a>)>,
        differences: &mut Differences,
    ) -> bool {
        let fitting = pairs.find_map(|(original, update)| {
            let nested = self.compare(original, update);
            nested.are_compatible(self.policy).then_some(nested)
        });
        if let Some(nested) = &fitting {
            differences.extend(nested);
        }
        fitting.is_some()
    }
}

/// Computes a maximum bipartite matching. `choices[i]` lists the partners that element `i` accepts,
/// in order of preference. Each partner is used at most once.
fn maximum_matching(choices: &[Vec<usize>], partners: usize) -> Vec<Option<usize>> {
    let mut taken_by = vec![None; partners];
    for chooser in 0..choices.len() {
        augment(chooser, choices, &mut taken_by, &mut vec![false; partners]);
    }
    let mut matched = vec![None; choices.len()];
    for (partner, chooser) in taken_by.iter().enumerate() {
        if let Some(chooser) = chooser {
            matched[*chooser] = Some(partner);
        }
    }
    matched
}

/// Searches for an augmenting path: assigns a free partner to `chooser`, or a partner whose current
/// owner can be reassigned.
fn augment(
    chooser: usize,
    choices: &[Vec<usize>],
    taken_by: &mut [Option<usize>],
    tried: &mut [bool],
) -> bool {
    for &partner in &choices[chooser] {
        if std::mem::replace(&mut tried[partner], true) {
            continue;
        }
        if taken_by[partner].is_none_or(|owner| augment(owner, choices, taken_by, tried)) {
            taken_by[partner] = Some(chooser);
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::maximum_matching;

    #[test]
    fn partner_moves_when_another_has_no_other_choice() {
        assert_eq!(maximum_matching(&[vec![0, 1], vec![0]], 2), [Some(1), Some(0)]);
        assert_eq!(maximum_matching(&[vec![0], vec![0]], 1), [Some(0), None]);
        assert_eq!(maximum_matching(&[vec![], vec![1]], 2), [None, Some(1)]);
    }
}
