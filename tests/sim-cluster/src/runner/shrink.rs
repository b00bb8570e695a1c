//! Searches for a shorter sequence of steps that still fails.

use anyhow::Result;

/// Removes ever smaller runs of steps until no single step can be removed.
pub(super) fn shrink(
    mut steps: Vec<usize>,
    mut still_fails: impl FnMut(&[usize]) -> Result<bool>,
) -> Result<Vec<usize>> {
    let mut run_length = steps.len();
    loop {
        let count_before = steps.len();
        // Start at the end, because removing a step changes the timing of everything after it.
        let mut end = steps.len();
        while end > 0 {
            let start = end.saturating_sub(run_length);
            let candidate = [&steps[..start], &steps[end..]].concat();
            if still_fails(&candidate)? {
                steps = candidate;
            }
            end = start;
        }
        if run_length <= 1 && steps.len() == count_before {
            return Ok(steps);
        }
        run_length = run_length.div_ceil(2);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_necessary_steps_remain() {
        for necessary in [vec![], vec![0], vec![3, 4, 19]] {
            let fails = |steps: &[usize]| Ok(necessary.iter().all(|step| steps.contains(step)));
            assert_eq!(shrink((0..20).collect(), fails).unwrap(), necessary);
        }
    }
}
