//! Tests a sink that buffers records and writes them when a batch is full or a timer expires.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use ottla_client::{Producer, ProducerConfig, ProducerRecord};
use ottla_connect::Plugins;
use ottla_connect::api::config::Properties;
use ottla_connect::api::record::ConnectRecord;
use ottla_connect::api::{
    BoxFuture, ConnectError, RecordPosition, SinkConnector, SinkOffsets, SinkPartition, SinkTask,
};
use tempfile::TempDir;

use super::in_process::{in_process_worker, own_connector};
use super::worker::{request, wait};
use crate::clients::node::Node;

/// The number of records per write.
const BATCH_SIZE: usize = 3;

/// The sink's destination, which outlives the worker.
#[derive(Clone, Default)]
struct Target {
    written: Arc<Mutex<Vec<String>>>,
    /// When true, buffered records are written even if the batch is not full.
    should_flush: Arc<AtomicBool>,
}

/// Buffered values by partition, each with the offset that follows it.
#[derive(Default)]
struct BufferingTask {
    target: Target,
    buffered: BTreeMap<SinkPartition, Vec<(String, i64)>>,
    written: SinkOffsets,
}

impl BufferingTask {
    /// Writes as many buffered records as `due` returns.
    fn write(&mut self, due: impl Fn(usize) -> usize) {
        for (key, texts) in &mut self.buffered {
            let texts: Vec<_> = texts.drain(..due(texts.len())).collect();
            self.written.extend(texts.last().map(|(_, next)| (key.clone(), *next)));
            let texts = texts.into_iter().map(|(text, _)| text);
            self.target.written.lock().expect("no thread panicked").extend(texts);
        }
    }
}

own_connector!(Target, "com.acme.GatheringConnector");

impl SinkConnector for Target {
    fn start<'a>(
        &'a self,
        _: &'a Properties,
    ) -> BoxFuture<'a, Result<Box<dyn SinkTask>, ConnectError>> {
        let task = BufferingTask { target: self.clone(), ..BufferingTask::default() };
        Box::pin(async { Ok(Box::new(task) as Box<dyn SinkTask>) })
    }
}

impl SinkTask for BufferingTask {
    fn put<'a>(&'a mut self, _: &'a [ConnectRecord]) -> BoxFuture<'a, Result<(), ConnectError>> {
        unreachable!("the worker calls put_from instead")
    }

    fn put_from<'a>(
        &'a mut self,
        records: &'a [ConnectRecord],
        positions: &'a [RecordPosition],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        for (record, position) in records.iter().zip(positions) {
            assert_eq!(record.topic, "renamed");
            let key =
                SinkPartition { topic: Arc::clone(&position.topic), partition: position.partition };
            let texts = self.buffered.get_mut(&key).expect("the partition is assigned");
            texts.push((record.value.value.to_string(), position.offset + 1));
        }
        self.write(|len| len - len % BATCH_SIZE);
        Box::pin(async { Ok(()) })
    }

    fn assigned<'a>(
        &'a mut self,
        assigned: &'a [SinkPartition],
        revoked: &'a [SinkPartition],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        self.buffered.retain(|key, _| !revoked.contains(key));
        self.written.retain(|key, _| !revoked.contains(key));
        self.buffered.extend(assigned.iter().map(|key| (key.clone(), Vec::new())));
        Box::pin(async { Ok(()) })
    }

    fn tick(&mut self) -> BoxFuture<'_, Result<(), ConnectError>> {
        if self.target.should_flush.load(Ordering::Relaxed) {
            self.write(|len| len);
        }
        Box::pin(async { Ok(()) })
    }

    fn committable<'a>(
        &'a mut self,
        _: &'a SinkOffsets,
    ) -> BoxFuture<'a, Result<SinkOffsets, ConnectError>> {
        Box::pin(async { Ok(self.written.clone()) })
    }
}

#[test]
fn gathered_records_are_committed_once_they_are_written() {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let runtime = tokio::runtime::Runtime::new().expect("the runtime starts");
    let target = Target::default();
    let start = || {
        let plugins = Plugins::default().with_sink(target.clone());
        let worker = runtime.block_on(in_process_worker(&node, directory.path(), plugins));
        let config = r#"{"connector.class":"com.acme.GatheringConnector","topics":"t","transforms":"r","transforms.r.type":"RegexRouter","transforms.r.regex":".*","transforms.r.replacement":"renamed"}"#;
        let response = request(worker.address(), "PUT", "/connectors/g/config", Some(config), &[]);
        assert_eq!(response.expect("the server responds").status, 201);
        worker
    };
    let send = |numbers: std::ops::Range<i32>| {
        runtime.block_on(async {
            let producer =
                Producer::new(ProducerConfig::new(&node.address)).expect("the config is valid");
            for number in numbers {
                let record = ProducerRecord::new("t", number.to_string());
                producer
                    .send(record)
                    .await
                    .expect("the record is queued")
                    .await
                    .expect("the write succeeds");
            }
        });
    };
    let written_to = |end: i32| {
        let expected: Vec<String> = (0..end).map(|number| number.to_string()).collect();
        wait(|| (*target.written.lock().expect("no thread panicked") == expected).then_some(()));
    };
    send(0..5);
    let worker = start();
    written_to(3);
    let committed = |offset: i32| {
        let expected = format!(r#""offset":{{"kafka_offset":{offset}}}"#);
        let requested = || request(worker.address(), "GET", "/connectors/g/offsets", None, &[]);
        wait(|| requested().filter(|response| response.body.contains(&expected)).map(|_| ()));
    };
    committed(3);
    // Two buffered records are lost with the task.
    runtime.block_on(worker.stop());
    let worker = start();
    send(5..7);
    written_to(6);
    target.should_flush.store(true, Ordering::Relaxed);
    written_to(7);
    runtime.block_on(worker.stop());
}
