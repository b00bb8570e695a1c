//! Chooses the state to which a view goes next, and proposes cuts.

use std::sync::Arc;

use crate::cuts::{CLOCK_TOPIC, Cuts, Frontier, History, Offsets, SourceState};
use crate::executor::steps::inputs::Input;

/// A thread without records may take this long to give its tasks the next turn.
const IDLE_TURN_MS: i64 = 2500;

pub(super) struct Chooser {
    cuts: Cuts,
    topics: Vec<Arc<str>>,
    uses_clock: bool,
    /// The offset of the last chosen cut, and the generation of the history that has it.
    cut: Option<(u64, i64)>,
    /// The state for which the view has written its last mark.
    reached: Option<SourceState>,
    /// Whether the last choice has left something to do soon.
    pub is_waiting: bool,
}

impl Chooser {
    pub fn new(cuts: Cuts, topics: Vec<Arc<str>>, uses_clock: bool) -> Self {
        Self { cuts, topics, uses_clock, cut: None, reached: None, is_waiting: false }
    }

    /// Makes the next step go to the latest state.
    pub fn forget(&mut self) {
        self.cut = None;
        self.repeat();
    }

    /// Allows a step that stays at the last state.
    pub fn repeat(&mut self) {
        self.reached = None;
    }

    pub fn on_reached(&mut self, state: &SourceState) {
        self.reached = Some(state.clone());
    }

    /// Proposes the cuts for a view's first step. Returns false if the history is still being loaded.
    pub fn start(&self, inputs: &[Input], now: i64) -> bool {
        let Some(proposals) = self.cuts.with_history(|history| proposals(history, inputs)) else {
            return false;
        };
        self.propose(proposals, self.uses_clock, now);
        true
    }

    /// Returns the next state, or proposes cuts if there is none. `due_at` is the time at which the
    /// result changes by itself.
    pub fn choose(
        &mut self,
        inputs: &[Input],
        due_at: Option<i64>,
        is_stalled: bool,
        now: i64,
    ) -> Option<SourceState> {
        self.is_waiting = true;
        let is_pending = |topic: &str| self.cuts.is_pending(topic, now);
        if self.cut.is_none()
            && (is_pending(CLOCK_TOPIC) || self.topics.iter().any(|one| is_pending(one)))
        {
            return None;
        }
        let cuts = self.cuts.clone();
        let found = cuts.with_history(|history| {
            let state = self.find(history, inputs, due_at, is_stalled);
            state.ok_or_else(|| proposals(history, inputs))
        })?;
        let proposals = match found {
            Ok(state) => return Some(state),
            Err(proposals) => proposals,
        };
        let due_at = due_at.unwrap_or(i64::MAX);
        self.is_waiting = !proposals.is_empty() || due_at <= now + IDLE_TURN_MS;
        // An input's mark that ends earlier holds the view back, whatever the time is.
        let is_due = due_at <= now && self.reached.as_ref().is_some_and(|at| due_at < at.span.end);
        self.propose(proposals, is_due, now);
        None
    }

    fn find(
        &mut self,
        history: &History,
        inputs: &[Input],
        due_at: Option<i64>,
        is_stalled: bool,
    ) -> Option<SourceState> {
        if self.cut.is_some_and(|(generation, _)| generation != history.generation) {
            self.forget();
        }
        let is_next = |state: &SourceState| {
            let is_new = self.reached.as_ref().is_none_or(|reached| {
                state.frontier != reached.frontier
                    || state.span != reached.span
                    || due_at.is_some_and(|time| time <= state.time_ms)
            });
            is_new && inputs.iter().all(|input| input.can_stop_at(&state.frontier))
        };
        let from = self.cut.map(|(_, offset)| offset);
        let at_cut = history.states_from(&self.topics, from).find(is_next);
        // The views that this one reads may be paused, or too far behind to meet at a cut.
        let between_cuts = || history.latest_state(&self.topics).filter(is_next);
        let state = at_cut.or_else(|| is_stalled.then(between_cuts)?)?;
        self.cut = Some((history.generation, state.cut));
        Some(state)
    }

    /// Proposes to lower the cuts that the tasks cannot reach.
    pub fn give_up(&mut self, inputs: &[Input], target: &Frontier, now: i64) {
        self.cut = None;
        let lowered = |history: &History| {
            let sources = inputs.iter().filter(|input| !history.is_view(&input.topic));
            let short = sources.filter(|input| !input.positions().covers(&target[&input.topic]));
            short.map(|input| (Arc::clone(&input.topic), input.positions())).collect()
        };
        self.propose(self.cuts.with_history(lowered).unwrap_or_default(), false, now);
    }

    fn propose(&self, proposals: Frontier, needs_time: bool, now: i64) {
        if needs_time {
            self.cuts.propose(&CLOCK_TOPIC.into(), Offsets::default(), now);
        }
        for (topic, offsets) in proposals {
            self.cuts.propose(&topic, offsets, now);
        }
    }
}

/// Returns a cut for each source topic that has offsets beyond its last cut.
fn proposals(history: &History, inputs: &[Input]) -> Frontier {
    let proposal = |input: &Input| {
        let ends = if history.is_view(&input.topic) {
            // A task can resume behind aborted records that follow a view's last mark.
            let mark = history.last_mark_of(&input.topic)?;
            Some(input.consumed()).filter(|consumed| !mark.ends().covers(consumed))?
        } else {
            input.ends()
        };
        let cut = match history.last_cut(&input.topic) {
            Some((_, last)) if last.covers(&ends) => return None,
            Some((_, last)) => last.max(&ends),
            None => ends,
        };
        Some((Arc::clone(&input.topic), cut))
    };
    inputs.iter().filter_map(proposal).collect()
}
