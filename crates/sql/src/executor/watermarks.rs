//! Advances the watermark of an idle stream along with the streams that it is combined with.
//!
//! An operator must not simply leave an idle input behind. That input can come from windows that are
//! still open, or from a task that has not noticed the idleness yet, and their results would be late.
//! Instead, the idle stream's watermark is raised where it enters the main stage. From there on, every
//! step and shuffle takes the lowest watermark of its inputs, so only source rows can be late.

use std::collections::BTreeSet;

use super::physical::{PhysicalPlan, Stage, StepId};
use super::progress::{Frontier, Progress};

/// For each operator that uses the watermark, the steps at which its streams enter the stage.
pub(super) struct StreamGroups(Vec<(BTreeSet<StepId>, Frontier)>);

impl StreamGroups {
    pub fn new(plan: &PhysicalPlan, stage: Stage) -> Self {
        let mut entries: Vec<BTreeSet<StepId>> = Vec::new();
        let mut groups = BTreeSet::new();
        for (id, step) in plan.steps.iter().enumerate() {
            let inputs = step.followed_inputs();
            entries.push(if inputs.iter().all(|input| plan.steps[*input].stage != step.stage) {
                BTreeSet::from([id])
            } else {
                inputs.iter().flat_map(|input| &entries[*input]).copied().collect()
            });
            if step.uses_watermark && step.stage == stage {
                groups.insert(entries[id].clone());
            }
        }
        Self(groups.into_iter().map(|group| (group, Frontier::default())).collect())
    }

    /// Returns true if a stream that feeds a watermark enters the stage at this step.
    pub fn contains(&self, step: StepId) -> bool {
        self.0.iter().any(|(entries, _)| entries.contains(&step))
    }

    /// Raises the watermarks of idle streams. `progress` is indexed by step.
    pub fn raise_idle(&mut self, progress: &mut [Progress]) {
        for (entries, frontier) in &mut self.0 {
            let parts: Vec<_> = entries.iter().map(|entry| progress[*entry]).collect();
            let watermark = frontier.combine(&parts).watermark;
            for entry in &*entries {
                progress[*entry].watermark = progress[*entry].watermark.max(watermark);
            }
        }
    }
}
