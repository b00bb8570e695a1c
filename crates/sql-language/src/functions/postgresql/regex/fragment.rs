//! Builds a translated pattern from its parts, and proves that it finds PostgreSQL's match.
//!
//! The library takes the first match in the order of backtracking. PostgreSQL takes the longest
//! match, or the shortest if the first quantifier is lazy, and divides it among the parts by the
//! same rule. Both agree if every part is *ordered*, which means that backtracking reaches the
//! part's possible ends in the order of PostgreSQL's preference.
//!
//! An ordered part stays ordered when it is followed by a part of fixed length, by one repeated
//! character, or by an ordered part that cannot start at any of its ends but the last. These rules
//! are sufficient but not necessary, so they reject some patterns on which both would agree.

use std::cmp::Reverse;

use super::class::Mask;

#[derive(Clone, Default)]
pub(super) struct Fragment {
    /// The part in the library's syntax.
    pub(super) text: String,
    /// The number of characters of every match, or `None` if it varies.
    length: Option<usize>,
    can_be_empty: bool,
    /// The characters with which a match can start.
    first: Mask,
    /// The characters that can follow a match if a longer match has the same start.
    continuations: Mask,
    is_character: bool,
    /// Whether the part has only parts of fixed length and repeated characters.
    is_simple: bool,
    is_unordered: bool,
    is_greedy: bool,
    is_lazy: bool,
    /// The depth of nested capturing groups.
    group_depth: usize,
    is_group: bool,
}

/// A quantifier's limits and preference.
#[derive(Clone, Copy)]
pub(super) struct Quantifier {
    pub(super) min: usize,
    pub(super) max: Option<usize>,
    /// `None` for `{n}`, which has the preference of its operand.
    pub(super) is_greedy: Option<bool>,
}

impl Fragment {
    pub(super) fn character(text: String, first: Mask) -> Self {
        Self {
            text,
            length: Some(1),
            first,
            is_character: true,
            is_simple: true,
            ..Self::default()
        }
    }

    /// Creates a part that matches no characters.
    pub(super) fn constraint(text: String) -> Self {
        Self { text, length: Some(0), can_be_empty: true, is_simple: true, ..Self::default() }
    }

    /// Creates a reference to a group of the given length.
    pub(super) fn reference(text: String, length: Option<usize>) -> Self {
        let is_unordered = length.is_none_or(|length| length == 0);
        Self { text, length, first: Mask::MAX, is_simple: true, is_unordered, ..Self::default() }
    }

    pub(super) fn length(&self) -> Option<usize> {
        self.length
    }

    pub(super) fn is_ordered(&self) -> bool {
        !self.is_unordered && (!self.is_lazy || self.is_simple && !self.is_greedy)
    }

    /// Returns true if the library finds PostgreSQL's groups in a sequence whose end is fixed.
    pub(super) fn are_groups_ordered(parts: &[Self]) -> bool {
        let has_groups = |part: &Self| part.group_depth > 0;
        let mut runs = parts.chunk_by(|left, right| !has_groups(left) && !has_groups(right));
        !parts.iter().any(has_groups) || runs.all(|run| Self::sequence(run).is_ordered())
    }

    pub(super) fn group(self, captures: bool) -> Self {
        Self {
            text: format!("({}{})", if captures { "" } else { "?:" }, self.text),
            group_depth: self.group_depth + usize::from(captures),
            is_group: captures,
            ..self
        }
    }

    pub(super) fn sequence(parts: &[Self]) -> Self {
        let mut whole = Self::constraint(String::new());
        for part in parts {
            let overlaps = whole.continuations & part.first != 0;
            whole.text.push_str(&part.text);
            whole.length = whole.length.zip(part.length).and_then(|(a, b)| a.checked_add(b));
            whole.first |= if whole.can_be_empty { part.first } else { 0 };
            whole.can_be_empty &= part.can_be_empty;
            whole.continuations = if overlaps {
                Mask::MAX
            } else if part.can_be_empty {
                whole.continuations | part.continuations
            } else {
                part.continuations
            };
            whole.is_simple &= part.is_simple;
            whole.is_unordered |= overlaps && !part.is_simple;
            whole.inherit(part);
        }
        whole.is_character = matches!(parts, [only] if only.is_character);
        whole
    }

    pub(super) fn alternation(mut branches: Vec<Self>) -> Self {
        if branches.len() == 1 {
            return branches.remove(0);
        }
        // Reordering would renumber groups.
        let is_sorted = branches.iter().all(|next| next.length.is_some() && next.group_depth == 0);
        if is_sorted {
            branches.sort_by_key(|branch| Reverse(branch.length));
        }
        let mut whole = Self { length: branches[0].length, is_greedy: true, ..Self::default() };
        let mut overlaps = false;
        for branch in &branches {
            overlaps |= whole.can_be_empty || whole.first & branch.first != 0;
            whole.length = whole.length.filter(|_| whole.length == branch.length);
            whole.can_be_empty |= branch.can_be_empty;
            whole.first |= branch.first;
            whole.continuations |= branch.continuations;
            whole.inherit(branch);
        }
        whole.is_simple = whole.length.is_some();
        if !whole.is_simple {
            whole.is_unordered |= overlaps && !is_sorted;
            whole.continuations |= if whole.can_be_empty { whole.first } else { 0 };
            whole.continuations |= if overlaps { Mask::MAX } else { 0 };
        }
        let texts: Vec<_> = branches.iter().map(|branch| &branch.text[..]).collect();
        Self { text: texts.join("|"), ..whole }
    }

    pub(super) fn repeated(self, quantifier: Quantifier) -> Self {
        let Quantifier { min, max, is_greedy } = quantifier;
        let is_lazy = is_greedy == Some(false);
        let limit = max.map(|max| max.to_string()).unwrap_or_default();
        let is_exact = max == Some(min);
        let length = self.length.filter(|_| is_exact).and_then(|length| length.checked_mul(min));
        // PostgreSQL resets an inner group in each iteration, and the library does not.
        let has_inner_groups = self.group_depth > usize::from(self.is_group);
        let is_ambiguous = has_inner_groups || self.continuations & self.first != 0;
        Self {
            text: format!("{}{{{min},{limit}}}{}", self.text, if is_lazy { "?" } else { "" }),
            length,
            can_be_empty: self.can_be_empty || min == 0,
            continuations: self.continuations | if is_exact { 0 } else { self.first },
            is_character: false,
            is_simple: self.is_character || length.is_some(),
            is_unordered: self.is_unordered || self.can_be_empty || max != Some(1) && is_ambiguous,
            is_greedy: self.is_greedy || is_greedy == Some(true),
            is_lazy: self.is_lazy || is_lazy,
            is_group: false,
            ..self
        }
    }

    fn inherit(&mut self, part: &Self) {
        self.is_unordered |= part.is_unordered;
        self.is_greedy |= part.is_greedy;
        self.is_lazy |= part.is_lazy;
        self.group_depth = self.group_depth.max(part.group_depth);
    }
}
