//! Line diff using Myers' algorithm ("An O(ND) Difference Algorithm"). Performs no I/O.

/// Maximum edit distance for a minimal diff, since time and memory are quadratic in it. Beyond this
/// limit, everything between the first and last change is shown as replaced.
const EDITS_MAX: usize = 1000;
/// Lines of context before and after a change.
const CONTEXT_LINES: usize = 3;

/// A line in a diff.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Line<'a> {
    Same(&'a str),
    Removed(&'a str),
    Added(&'a str),
    /// The number of unchanged lines that were collapsed.
    Skipped(usize),
}

/// Returns the diff from `old` to `new` with context, or an empty list if their lines are
/// identical.
#[must_use]
pub fn diff<'a>(old: &'a str, new: &'a str) -> Vec<Line<'a>> {
    let old: Vec<_> = old.lines().collect();
    let new: Vec<_> = new.lines().collect();
    if old == new {
        return Vec::new();
    }
    let head = old.iter().zip(&new).take_while(|(old, new)| old == new).count();
    let from_end = old[head..].iter().rev().zip(new[head..].iter().rev());
    let tail = from_end.take_while(|(old, new)| old == new).count();
    let removed = &old[head..old.len() - tail];
    let added = &new[head..new.len() - tail];
    let mut lines: Vec<_> = old[..head].iter().copied().map(Line::Same).collect();
    match shortest(removed, added) {
        Some(shortest) => lines.extend(shortest),
        None => {
            lines.extend(removed.iter().copied().map(Line::Removed));
            lines.extend(added.iter().copied().map(Line::Added));
        }
    }
    lines.extend(old[old.len() - tail..].iter().copied().map(Line::Same));
    collapse_unchanged(&lines)
}

/// Finds a minimal diff. `reached[edits][removals]` is the furthest position in `old` that can be
/// reached with `edits` edits, of which `removals` are removals.
fn shortest<'a>(old: &[&'a str], new: &[&'a str]) -> Option<Vec<Line<'a>>> {
    let mut reached: Vec<Vec<usize>> = Vec::new();
    for edits in 0..=EDITS_MAX {
        let mut row = Vec::with_capacity(edits + 1);
        for removals in 0..=edits {
            let mut in_old = reached.last().map_or(0, |before| last_edit(before, removals).0);
            let mut in_new = in_old + edits - 2 * removals;
            while old.get(in_old).is_some_and(|line| new.get(in_new) == Some(line)) {
                in_old += 1;
                in_new += 1;
            }
            if (in_old, in_new) == (old.len(), new.len()) {
                return Some(backtrack(old, new, &reached, removals));
            }
            row.push(in_old);
        }
        reached.push(row);
    }
    None
}

/// Returns the position in `old` after the better of the two possible edits, and whether that edit
/// is a removal.
fn last_edit(before: &[usize], removals: usize) -> (usize, bool) {
    let by_removal = removals.checked_sub(1).map(|fewer| before[fewer] + 1);
    let by_addition = before.get(removals).copied();
    (by_removal.max(by_addition).unwrap_or_default(), by_removal > by_addition)
}

fn backtrack<'a>(
    old: &[&'a str],
    new: &[&'a str],
    reached: &[Vec<usize>],
    mut removals: usize,
) -> Vec<Line<'a>> {
    let mut lines = Vec::new();
    let mut in_old = old.len();
    let mut in_new = new.len();
    for before in reached.iter().rev() {
        let (after_edit, is_removal) = last_edit(before, removals);
        lines.extend(old[after_edit..in_old].iter().rev().copied().map(Line::Same));
        in_new -= in_old - after_edit;
        in_old = after_edit;
        if is_removal {
            in_old -= 1;
            removals -= 1;
            lines.push(Line::Removed(old[in_old]));
        } else {
            in_new -= 1;
            lines.push(Line::Added(new[in_new]));
        }
    }
    lines.extend(old[..in_old].iter().rev().copied().map(Line::Same));
    lines.reverse();
    lines
}

fn collapse_unchanged<'a>(lines: &[Line<'a>]) -> Vec<Line<'a>> {
    let mut shown = Vec::new();
    for (index, line) in lines.iter().enumerate() {
        let near = index.saturating_sub(CONTEXT_LINES)..lines.len().min(index + CONTEXT_LINES + 1);
        if !lines[near].iter().all(|line| matches!(line, Line::Same(_))) {
            shown.push(*line);
        } else if let Some(Line::Skipped(count)) = shown.last_mut() {
            *count += 1;
        } else {
            shown.push(Line::Skipped(1));
        }
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::Line::{Added, Removed, Same, Skipped};
    use super::*;

    #[test]
    fn diff_reconstructs_both_inputs() {
        // Each bit after the leading 1 selects a line.
        let text = |bits: u32| -> Vec<&str> {
            (0..bits.ilog2()).map(|bit| if bits >> bit & 1 == 0 { "a" } else { "b" }).collect()
        };
        for (old, new) in (1..64).flat_map(|old| (1..64).map(move |new| (old, new))) {
            let old = text(old);
            let new = text(new);
            let mut sides = [Vec::new(), Vec::new()];
            for line in shortest(&old, &new).unwrap() {
                match line {
                    Same(line) => sides.iter_mut().for_each(|side| side.push(line)),
                    Removed(line) => sides[0].push(line),
                    Added(line) => sides[1].push(line),
                    Skipped(_) => unreachable!(),
                }
            }
            assert_eq!(sides, [old, new]);
        }
    }

    #[test]
    fn long_diffs_show_only_context_around_changes() {
        let old: String = (0..12_000).map(|number| number.to_string() + "\n").collect();
        let new = old.replace("\n5\n", "\nfive\n").replace("\n11990\n", "\n");
        let lines = diff(&old, &new);
        assert_eq!(
            lines[..6],
            [Skipped(2), Same("2"), Same("3"), Same("4"), Removed("5"), Added("five")]
        );
        assert_eq!((lines.len(), lines[9]), (18, Skipped(11_978)));
        assert_eq!(diff(&old, &old.replace('\n', ",\n")).len(), 24_000);
        assert_eq!(diff(&old, &old), []);
    }
}
