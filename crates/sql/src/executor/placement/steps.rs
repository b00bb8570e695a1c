//! Adds steps, their state and the shuffles between them to a physical plan.

use super::{Placed, Placement};
use crate::executor::distribution::TrackedKey;
use crate::executor::explain::{column_names, describe, describe_state, state_format};
use crate::executor::operator::OperatorFactory;
use crate::executor::operators::{time_order, unique};
use crate::executor::physical::{Action, Content, Shuffle, Stage, Step, StepId, StepState};
use crate::parser::syntax::SourceKind;
use crate::standard::plan::Node;
use crate::types::Columns;

impl<'a> Placement<'a> {
    /// Moves a table's rows with `distribute`, and ensures that each key's old row is retracted
    /// before its new row is added. The two may have taken different paths.
    pub(super) fn unique_by(
        &mut self,
        node: &Node,
        input: Placed,
        key: &[usize],
        distribute: fn(&mut Self, Placed, &[usize]) -> Placed,
    ) -> Placed {
        // A stream can be written as a table only if it has one row per key.
        let is_unique = input.content == Content::Appends || input.unique_key.is_within(key);
        let mut placed = distribute(self, input, key);
        if !is_unique {
            let action = self.in_order(unique::unique(node, key), &[placed.step]);
            let description = format!("Order changes by {}", column_names(&node.columns, key));
            placed.step = self.add(action, &[placed.step], &node.columns, description);
            self.add_state(placed.step, format!("unique {key:?}"), "one row per key");
        }
        Placed { unique_key: TrackedKey::new(key.iter().copied()), ..placed }
    }

    /// Ensures that rows that agree in `columns` are in the same task of the main stage.
    pub(super) fn group_by(&mut self, input: Placed, columns: &[usize]) -> Placed {
        if self.is_placed(&input, input.partitioning.is_within(columns)) {
            return input;
        }
        self.shuffle(&input, Some(columns), None)
    }

    /// Ensures that the hash of exactly these columns chooses each row's task.
    pub(super) fn partition_by(&mut self, input: Placed, columns: &[usize]) -> Placed {
        if self.is_placed(&input, input.partitioning.equals(columns)) {
            return input;
        }
        self.shuffle(&input, Some(columns), None)
    }

    /// Returns true if grouping needs a shuffle, before which a stream's rows may be combined.
    pub(super) fn can_combine(&self, input: &Placed, columns: &[usize]) -> bool {
        let is_shuffled = !self.is_placed(input, input.partitioning.is_within(columns));
        is_shuffled && input.content == Content::Appends && !self.is_time_ordered
    }

    /// Returns true if a stream's rows have passed an operator that uses the watermark.
    pub(super) fn follows_watermark(&self, stream: StepId) -> bool {
        let mut follows: Vec<bool> = Vec::new();
        for step in &self.physical.steps[..=stream] {
            let inherits = step.followed_inputs().iter().any(|input| follows[*input]);
            follows.push(step.uses_watermark || inherits);
        }
        follows[stream]
    }

    fn is_placed(&self, input: &Placed, has_partitioning: bool) -> bool {
        self.stage(input) == Stage::Main && (has_partitioning || self.physical.partitions == 1)
    }

    pub(super) fn shuffle(
        &mut self,
        input: &Placed,
        key: Option<&[usize]>,
        waits_for: Option<StepId>,
    ) -> Placed {
        let number = self.physical.shuffles.len();
        let columns = self.physical.steps[input.step].columns.clone();
        let description = match key {
            None => "Shuffle by source partition".to_owned(),
            Some([]) => "Shuffle to one task".to_owned(),
            Some(key) => format!("Shuffle by {}", column_names(&columns, key)),
        };
        let sender = self.add(Action::Send(number), &[input.step], &columns, description);
        let receiver = self.add(Action::Receive, &[sender], &columns, "Receive".to_owned());
        self.physical.steps[receiver].stage = Stage::Main;
        let key = key.map(<[usize]>::to_vec);
        let partitioning = key.clone().map_or_else(TrackedKey::unknown, TrackedKey::new);
        let content = input.content;
        self.physical.shuffles.push(Shuffle { sender, receiver, key, content, waits_for });
        Placed { step: receiver, content, partitioning, unique_key: TrackedKey::unknown() }
    }

    pub(super) fn add_stateful(
        &mut self,
        node: &Node,
        operator: OperatorFactory,
        inputs: &[StepId],
    ) -> Placed {
        let placed = self.add_node(node, self.in_order(operator, inputs), inputs);
        let mut state = describe_state(self.plan, node).to_owned();
        if self.is_time_ordered {
            state.push_str("; input that waits to be sorted by time");
        }
        self.add_state(placed.step, state_format(node), &state);
        let step = &mut self.physical.steps[placed.step];
        step.uses_watermark = node.operation.uses_watermark();
        step.needs_progress = step.uses_watermark;
        placed
    }

    /// Makes an operator process its input in time order, if a lookup join needs its history.
    fn in_order(&self, operator: OperatorFactory, inputs: &[StepId]) -> Action {
        if !self.is_time_ordered {
            return Action::Run(operator);
        }
        let columns = inputs.iter().map(|input| self.physical.steps[*input].columns.clone());
        Action::Run(time_order::in_time_order(operator, columns.collect()))
    }

    pub(super) fn add_state(&mut self, step: StepId, mut format: String, description: &str) {
        if self.is_time_ordered {
            format.push_str(" ordered");
        }
        let step = &mut self.physical.steps[step];
        assert_eq!(step.stage, Stage::Main, "only the main stage has a store");
        self.namespaces += 1;
        let description = description.to_owned();
        step.state = Some(StepState { namespace: self.namespaces, format, description });
    }

    pub(super) fn add_node(&mut self, node: &Node, action: Action, inputs: &[StepId]) -> Placed {
        let step = self.add(action, inputs, &node.columns, describe(self.plan, node));
        self.physical.steps[step].retracts = node.kind == SourceKind::Table;
        Placed {
            step,
            content: match node.kind {
                SourceKind::Stream => Content::Appends,
                SourceKind::Table => Content::Changes,
            },
            partitioning: TrackedKey::unknown(),
            unique_key: TrackedKey::unknown(),
        }
    }

    /// Adds a step to the stage of its inputs.
    pub(super) fn add(
        &mut self,
        action: Action,
        inputs: &[StepId],
        columns: &Columns,
        description: String,
    ) -> StepId {
        let steps = &mut self.physical.steps;
        let id = steps.len();
        let stage = inputs.first().map_or(Stage::Main, |input| steps[*input].stage);
        for (index, input) in inputs.iter().enumerate() {
            assert_eq!(steps[*input].stage, stage, "a step's inputs are in one stage");
            steps[*input].readers.push((id, index));
        }
        steps.push(Step {
            action,
            stage,
            inputs: inputs.to_vec(),
            readers: Vec::new(),
            columns: columns.clone(),
            description,
            state: None,
            term: None,
            needs_progress: false,
            uses_watermark: false,
            uses_clock: false,
            follows_first_input: false,
            retracts: false,
        });
        id
    }

    pub(super) fn input(&self, node: &Node, index: usize) -> (&'a Node, Placed) {
        let id = node.inputs[index];
        (&self.plan.nodes[id], self.placed[id].clone())
    }

    pub(super) fn stage(&self, placed: &Placed) -> Stage {
        self.physical.steps[placed.step].stage
    }
}
