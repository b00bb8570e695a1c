//! Builds the Kafka Streams topology of a persistent query, with a subtopology for each stage.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_streams_core::store::StoreBuilder;
use ottla_streams_core::task::InputRecord;
use ottla_streams_core::task::batch::{BatchContext, BatchProcessor, BatchStage};
use ottla_streams_core::{Result, StreamsConfig, Topology};

use super::dataflow::Dataflow;
use super::failure_log::FailureLog;
use super::physical::{PhysicalPlan, Stage};
use super::shuffle::{Demand, Inbox, Outbox};
use super::stage::{CommitPacer, StageInput, StageOutput, StageProcessor};
use super::status::{QueryMonitor, StatusTracker};
use super::steps::{HeldChanges, SteppedStage, SteppedView, Stepper, Steps};
use super::topic_input::TopicInput;
use crate::batch::Batch;
use crate::environment::QueryEnvironment;
use crate::parser::syntax::SourceKind;
use crate::standard::plan::QueryForm;

/// The store that all of a query's operators share.
pub(super) const STATE_STORE: &str = "State";
/// A watermark waits for a poll to end and for the producer at each shuffle, and its results wait
/// for the producer again. Kafka Streams' default for both settings is 100 ms.
const WATERMARK_DEFAULTS: [(&str, &str); 2] = [("linger.ms", "10"), ("poll.ms", "25")];

/// Where a persistent query's result goes.
pub(crate) struct ResultSink {
    pub topic: String,
    /// The store that pull queries read.
    pub store: Option<StoreBuilder>,
    /// Creates a writer for each task.
    pub writer: Arc<dyn Fn() -> Box<dyn ResultWriter> + Send + Sync>,
}

/// Writes a query's result.
pub(crate) trait ResultWriter: Send {
    /// Writes a stream's rows, or a table's upserts (weight 1) and deletions (weight -1), to the
    /// stage's output with this index. The batch's origins refer to `records`. A row that cannot be
    /// written fails if there are `failures`, and is otherwise only reported.
    fn write(
        &mut self,
        batch: &Batch,
        records: &[InputRecord],
        output: usize,
        failures: Option<&mut FailureLog>,
        context: &mut BatchContext<'_>,
    ) -> Result<()>;
}

impl PhysicalPlan {
    /// Shortens the default waits of a query whose results follow a watermark. Under exactly-once,
    /// they wait for commits instead.
    pub fn apply_defaults(&self, config: &mut StreamsConfig) {
        if !self.uses_watermark() || config.is_exactly_once() {
            return;
        }
        for (key, value) in WATERMARK_DEFAULTS {
            if config.get(key).is_none() {
                config.set(key, value);
            }
        }
    }

    /// Returns true if a view with this plan can stop at any offsets. A plan that waits for the
    /// progress of its sources needs records beyond them.
    pub fn can_step(&self) -> bool {
        self.form == QueryForm::Relational && !self.steps.iter().any(|step| step.needs_progress)
    }

    /// Returns the topology, and the monitor to which its tasks report.
    pub fn topology(
        &self,
        environment: &QueryEnvironment,
        sink: ResultSink,
        failure_topic: Option<String>,
        view: Option<&SteppedView>,
    ) -> Result<(Topology, QueryMonitor)> {
        let has_state = self.steps.iter().any(|step| step.state.is_some());
        let task_count = if has_state { self.partitions } else { 0 };
        let mut monitor = QueryMonitor::new(task_count, self.uses_watermark());
        monitor.shuffle_depth = self.shuffle_depth();
        assert_eq!(failure_topic.is_some(), self.fails_rows, "failed rows are counted in a topic");
        monitor.failure_topic = failure_topic;
        monitor.steps = view.map(|view| Steps::new(self.stepper(view)));
        let plan = Arc::new(self.clone());
        let demand = Arc::new(Demand::default());
        let held_key = view.and_then(|view| view.key.clone());
        let mut topology = Topology::new();
        let repartition_topics: BTreeSet<_> =
            (0..self.shuffles.len()).map(|shuffle| self.repartition_topic(shuffle)).collect();
        for topic in &repartition_topics {
            topology.add_repartition_topic(topic, self.partitions);
        }
        for (index, topic) in self.topics.iter().enumerate() {
            let input = TopicInput::new(self, topic, environment)?;
            let reset = environment.resets.for_kind(input.kind());
            let new_input = move || StageInput::Topic(input.clone());
            let source = Stage::Source(index);
            let mut stage =
                batch_stage(&plan, source, new_input, environment, &sink, &monitor, &demand, None);
            stage.inputs.push((topic.clone(), Some(reset)));
            topology.add_batch_stage(stage)?;
        }
        if !repartition_topics.is_empty() {
            let shared_plan = Arc::clone(&plan);
            let shared_demand = Arc::clone(&demand);
            let new_input = move || {
                let inbox = Inbox::new(Arc::clone(&shared_plan), Arc::clone(&shared_demand));
                StageInput::Shuffles(inbox)
            };
            let main = Stage::Main;
            let mut stage = batch_stage(
                &plan,
                main,
                new_input,
                environment,
                &sink,
                &monitor,
                &demand,
                held_key,
            );
            stage.inputs.extend(repartition_topics.into_iter().map(|topic| (topic, None)));
            if has_state {
                stage.state = Some(STATE_STORE.to_owned());
            }
            stage.stores.extend(sink.store);
            topology.add_batch_stage(stage)?;
        }
        Ok((topology, monitor))
    }

    fn stepper(&self, view: &SteppedView) -> Stepper {
        assert!(self.can_step());
        let input = |topic: &String| {
            let is_table = self.scans(topic).any(|(_, scan)| scan.source.kind == SourceKind::Table);
            (topic[..].into(), is_table)
        };
        let main_count = if self.shuffles.is_empty() { 0 } else { self.partitions as usize };
        Stepper::new(view, self.topics.iter().map(input).collect(), main_count, self.uses_clock())
    }

    fn repartition_topic(&self, shuffle: usize) -> String {
        match self.shuffles[shuffle].waits_for {
            Some(_) => format!("Lookup-{shuffle}-repartition"),
            None => "Shuffle-repartition".to_owned(),
        }
    }
}

/// Returns a stage with its outputs and its processor, but without inputs and stores. With a
/// `held_key`, the changes of the result wait for the end of a step.
fn batch_stage(
    plan: &Arc<PhysicalPlan>,
    stage: Stage,
    new_input: impl Fn() -> StageInput + Send + Sync + 'static,
    environment: &QueryEnvironment,
    sink: &ResultSink,
    monitor: &QueryMonitor,
    demand: &Arc<Demand>,
    held_key: Option<Vec<usize>>,
) -> BatchStage {
    let mut outputs: Vec<String> = Vec::new();
    let mut add_output = |topic: String| {
        outputs.iter().position(|known| *known == topic).unwrap_or_else(|| {
            outputs.push(topic);
            outputs.len() - 1
        })
    };
    let shuffle_outputs: BTreeMap<_, _> = (0..plan.shuffles.len())
        .filter(|shuffle| plan.steps[plan.shuffles[*shuffle].sender].stage == stage)
        .map(|shuffle| (shuffle, add_output(plan.repartition_topic(shuffle))))
        .collect();
    let has_result = plan.steps.last().is_some_and(|step| step.stage == stage);
    let result_output = has_result.then(|| add_output(sink.topic.clone()));
    let failure_output = monitor.failure_topic.clone().map(add_output);
    let has_store = stage == Stage::Main && monitor.task_count > 0;
    let name = match stage {
        Stage::Source(index) => format!("Read-{index}"),
        Stage::Main => "Main".to_owned(),
    };

    let stage_name = name.clone();
    let plan = Arc::clone(plan);
    let demand = Arc::clone(demand);
    let new_writer = Arc::clone(&sink.writer);
    let reporting = environment.reporting.clone();
    let steps = monitor.steps.clone();
    let result_columns = plan.steps.last().expect("a plan has an output").columns.clone();
    let monitor = (stage == Stage::Main && monitor.uses_watermark).then(|| monitor.clone());
    let supplier = move || -> Box<dyn BatchProcessor> {
        let output = StageOutput {
            outbox: Outbox::new(
                Arc::clone(&plan),
                stage,
                shuffle_outputs.clone(),
                Arc::clone(&demand),
                steps.clone(),
            ),
            held: held_key.clone().map(|key| HeldChanges::new(result_columns.clone(), key)),
            result: result_output.map(|output| (new_writer(), output)),
            reporting: reporting.clone(),
            failures: failure_output.map(|output| {
                FailureLog::new(stage_name.clone(), output, has_store, reporting.clone())
            }),
            has_uncommitted: false,
            late_rows: 0,
        };
        let dataflow = Dataflow::new(Arc::clone(&plan), stage);
        if let Some(steps) = &steps {
            return Box::new(SteppedStage::new(
                steps.clone(),
                stage,
                new_input(),
                dataflow,
                output,
            ));
        }
        let status = monitor.clone().map(StatusTracker::new);
        let pacer = (plan.form != QueryForm::Ksqldb).then(|| CommitPacer::new(Arc::clone(&demand)));
        Box::new(StageProcessor::new(new_input(), dataflow, output, status, pacer))
    };
    BatchStage {
        name,
        inputs: Vec::new(),
        outputs,
        state: None,
        stores: Vec::new(),
        supplier: Arc::new(supplier),
    }
}
