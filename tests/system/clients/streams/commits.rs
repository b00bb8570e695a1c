//! Tests the commits of threads that are slow or blocked, or that receive new partitions.

use std::sync::{Arc, Mutex};

use ottla_streams::task::InputRecord;
use ottla_streams::task::batch::{BatchContext, BatchProcessor, BatchStage, OutputRecord};

use super::*;
use crate::harness::wait::until_true;

const EXACTLY_ONCE: (&str, &str) = ("processing.guarantee", "exactly_once_v2");
const LONG_SESSION: (&str, &str) = ("session.timeout.ms", "60000");
const NO_PERIODIC_COMMITS: (&str, &str) = ("commit.interval.ms", "600000");
const FRESH_METADATA: (&str, &str) = ("metadata.max.age.ms", "100");

/// A batch stage that copies one line in each step.
#[derive(Clone, Default)]
struct Stage {
    tick_time: Duration,
    /// The partition of each task that has started.
    started: Arc<Mutex<Vec<i32>>>,
    /// While this is set, a commit blocks. It then writes the word `stale`.
    is_frozen: Arc<AtomicBool>,
    /// The latest time up to which the input was complete, and the partition count seen with it.
    completeness: Arc<Mutex<(Option<i64>, i32)>>,
}

impl Stage {
    fn topology(&self, state: Option<&str>) -> Topology {
        let processor = self.clone();
        let stage = BatchStage {
            name: "copy".to_owned(),
            inputs: vec![("lines".to_owned(), None)],
            outputs: vec!["words".to_owned()],
            state: state.map(str::to_owned),
            stores: Vec::new(),
            supplier: Arc::new(move || Box::new(processor.clone())),
        };
        let mut topology = Topology::new();
        topology.add_batch_stage(stage).expect("the stage is valid");
        topology
    }

    fn started(&self) -> Vec<i32> {
        self.started.lock().expect("no task has panicked").clone()
    }
}

impl BatchProcessor for Stage {
    fn init(&mut self, context: &mut BatchContext<'_>) -> ottla_streams::Result<()> {
        self.started.lock().expect("no task has panicked").push(context.partition());
        Ok(())
    }

    fn process(
        &mut self,
        context: &mut BatchContext<'_>,
        _: usize,
        records: &[InputRecord],
    ) -> ottla_streams::Result<usize> {
        context.send_with_state(0, word(records[0].value.as_deref().expect("a line")))?;
        Ok(1)
    }

    fn tick(&mut self, context: &mut BatchContext<'_>) -> ottla_streams::Result<bool> {
        *self.completeness.lock().expect("no task has panicked") =
            (context.complete_at(0), context.partition_count(0)?);
        // Simulates expensive work without loading the machine.
        std::thread::sleep(self.tick_time);
        Ok(!self.tick_time.is_zero())
    }

    fn flush(&mut self, context: &mut BatchContext<'_>) -> ottla_streams::Result<()> {
        if self.is_frozen.load(Ordering::SeqCst) {
            until_true("the stage resumes", || !self.is_frozen.load(Ordering::SeqCst));
            context.send_with_state(0, word(b"stale"))?;
        }
        Ok(())
    }

    fn has_deferred(&self) -> bool {
        false
    }

    fn needs_completeness(&self) -> bool {
        true
    }
}

fn word(word: &[u8]) -> OutputRecord {
    OutputRecord {
        key: Some(word.to_vec().into()),
        value: Some(1_i64.to_be_bytes().to_vec().into()),
        ..OutputRecord::default()
    }
}

async fn wait_until(what: &str, condition: impl Fn() -> bool) {
    retry_async(WAIT_TIMEOUT, async || condition().then_some(()).ok_or(what)).await;
}

#[tokio::test]
async fn turn_can_take_longer_than_the_transaction_timeout() {
    let node = node_with(&["transaction.abort.timed.out.transaction.cleanup.interval.ms=50"]).await;
    node.write("lines", 0, 0..1).await;
    let state = TempDir::new().expect("temp dir is created");
    let settings = [EXACTLY_ONCE, LONG_SESSION, ("producer.transaction.timeout.ms", "3000")];
    // A turn has five steps for each of the two tasks.
    let stage = Stage { tick_time: Duration::from_millis(400), ..Stage::default() };
    let streams = started(&stage.topology(None), config(&node, &state, &settings)).await;
    Counts::new(&node).await.read_to(&[("0", 1)]).await;
    assert!(streams.close(WAIT_TIMEOUT).await);
}

#[tokio::test]
async fn tasks_survive_a_commit_between_a_join_and_its_assignment() {
    // The short timeout forces commits during the rebalance, but the broker does not enforce it.
    let node =
        node_with(&["transaction.abort.timed.out.transaction.cleanup.interval.ms=600000"]).await;
    node.write("lines", 0, 0..1000).await;
    let state = TempDir::new().expect("temp dir is created");
    let timeout = ("producer.transaction.timeout.ms", "6000");
    let settings = [EXACTLY_ONCE, LONG_SESSION, FRESH_METADATA, timeout];
    let stage = Stage { tick_time: Duration::from_millis(400), ..Stage::default() };
    let streams = started(&stage.topology(None), config(&node, &state, &settings)).await;
    Counts::new(&node).await.read_to(&[("0", 1)]).await;
    node.grow("lines", 3).await;
    wait_until("the new task starts", || stage.started().contains(&2)).await;
    assert_eq!(stage.started(), [0, 1, 2]);
    assert!(streams.close(WAIT_TIMEOUT).await);
}

#[tokio::test]
async fn open_transaction_is_committed_when_tasks_are_added() {
    let node = node().await;
    node.write("lines", 0, 0..1).await;
    let state = TempDir::new().expect("temp dir is created");
    let timeout = ("producer.transaction.timeout.ms", "600000");
    let settings = [EXACTLY_ONCE, LONG_SESSION, FRESH_METADATA, NO_PERIODIC_COMMITS, timeout];
    let config = config(&node, &state, &settings);
    let streams = started(&restarts::passthrough_topology(&config), config).await;
    wait_until("the line is processed", || streams.catching_up_for().is_none()).await;
    node.grow("lines", 3).await;
    Counts::new(&node).await.read_to(&[("0", 1)]).await;
    assert!(streams.close(WAIT_TIMEOUT).await);
}

#[tokio::test]
async fn thread_that_is_removed_during_a_revocation_does_not_write_its_commit() {
    let node = node().await;
    let states = [(); 2].map(|()| TempDir::new().expect("temp dir is created"));
    let frozen = Stage::default();
    let settings = [LONG_SESSION, NO_PERIODIC_COMMITS, ("max.poll.interval.ms", "8000")];
    let first = started(&frozen.topology(Some("s")), config(&node, &states[0], &settings)).await;
    wait_until("the first instance is idle", || first.catching_up_for().is_none()).await;
    frozen.is_frozen.store(true, Ordering::SeqCst);

    let topology = Stage::default().topology(Some("s"));
    let second = started(&topology, config(&node, &states[1], &[LONG_SESSION])).await;
    wait_until("the second instance takes over", || tasks(&second).len() == 2).await;
    frozen.is_frozen.store(false, Ordering::SeqCst);
    assert!(first.close(WAIT_TIMEOUT).await);

    write(&node, ["last"]).await;
    let mut counts = Counts::new(&node).await;
    counts.read_to(&[("last", 1)]).await;
    assert_eq!(counts.order[0], "last");
    assert!(second.close(WAIT_TIMEOUT).await);
}

#[tokio::test]
async fn input_is_not_complete_without_a_new_partition() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    let stage = Stage::default();
    let streams = started(&stage.topology(None), config(&node, &state, &[LONG_SESSION])).await;
    wait_until("the instance is idle", || streams.catching_up_for().is_none()).await;
    node.grow("lines", 3).await;
    node.write("lines", 2, 0..1).await;
    let written_at = node.admin().cluster().now_ms();
    let completeness = || *stage.completeness.lock().expect("no task has panicked");
    wait_until("the input is complete", || completeness().0 > Some(written_at)).await;
    assert_eq!(completeness().1, 3);
    assert!(streams.close(WAIT_TIMEOUT).await);
}
