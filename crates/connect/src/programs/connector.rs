//! Adapts external programs to the source and sink traits.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use ottla_connect_api::config::{ConfigDef, Properties};
use ottla_connect_api::json::Json;
use ottla_connect_api::process::{
    Acknowledged, Answer, Call, Description, Division, Marks, OFFSET, PLACES, Request, TASKS,
    committed_line, parse_committable, parse_refused, with_places,
};
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{
    BoxFuture, ConnectError, Connector, RecordPosition, SinkConnector, SinkOffsets, SinkPartition,
    SinkTask, SourceConnector, SourceOffsets, SourceRecord, SourceTask, TransactionEnd,
};

use super::channel::Channel;

/// A connector program and its description.
pub struct Program {
    path: PathBuf,
    description: Description,
    class: &'static str,
    version: &'static str,
    /// Whether the description claims to list every setting that the program reads.
    lists_all_keys: bool,
    /// The optional calls that the program supports.
    calls: Arc<BTreeSet<String>>,
}

impl Program {
    /// Creates the connector for a program. It lives until the worker process exits.
    pub fn new(
        path: PathBuf,
        description: Description,
        lists_all_keys: bool,
        calls: BTreeSet<String>,
    ) -> Program {
        let kept = |text: &str| -> &'static str { Box::leak(text.to_owned().into_boxed_str()) };
        let class = kept(&description.class);
        let version = kept(&description.version);
        Program { path, description, class, version, lists_all_keys, calls: Arc::new(calls) }
    }

    /// Asks the program for task configurations. If it does not support that request, all tasks get
    /// the connector's configuration.
    fn task_configs(
        &self,
        config: &Properties,
        tasks_max: usize,
    ) -> Result<Vec<Properties>, ConnectError> {
        let division = Division { config: config.clone(), tasks_max };
        let response = super::run_program(&self.path, TASKS, &division.line())?;
        if let Some(tasks) = Division::parse_answer(&response) {
            return tasks;
        }
        if !self.description.has_many_tasks {
            return Ok(vec![config.clone()]);
        }
        let task = |index: usize| {
            let mut task = config.clone();
            task.insert("task.id".to_owned(), index.to_string());
            task
        };
        Ok((0..tasks_max.max(1)).map(task).collect())
    }

    async fn start(
        &self,
        config: &Properties,
        offsets: Vec<(Json, Json)>,
    ) -> Result<Channel, ConnectError> {
        let mut channel = Channel::open(&self.path, self.class)?;
        channel.call(&Request::Start { config: config.clone(), offsets }).await?;
        Ok(channel)
    }
}

macro_rules! described {
    ($kind:ty) => {
        impl Connector for $kind {
            fn class(&self) -> &'static str {
                self.0.class
            }

            fn task_class(&self) -> &'static str {
                self.0.class
            }

            fn version(&self) -> &'static str {
                self.0.version
            }

            fn config(&self) -> ConfigDef {
                self.0.description.config.clone()
            }

            fn lists_all_keys(&self) -> Option<bool> {
                Some(self.0.lists_all_keys)
            }

            fn task_configs(
                &self,
                config: &Properties,
                tasks_max: usize,
            ) -> Result<Vec<Properties>, ConnectError> {
                self.0.task_configs(config, tasks_max)
            }
        }
    };
}

/// A source connector implemented by an external program.
pub struct ProgramSource(pub Program);
/// A sink connector implemented by an external program.
pub struct ProgramSink(pub Program);

described!(ProgramSource);
described!(ProgramSink);

impl SourceConnector for ProgramSource {
    fn start<'a>(
        &'a self,
        config: &'a Properties,
        offsets: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Box<dyn SourceTask>, ConnectError>> {
        Box::pin(async move {
            let channel = self.0.start(config, offsets.all()).await?;
            Ok(Box::new(ProgramTask::new(channel, &self.0)) as Box<dyn SourceTask>)
        })
    }

    fn exactly_once(&self, _config: &Properties) -> Option<bool> {
        self.0.description.exactly_once
    }

    fn chooses_transactions(&self, _config: &Properties) -> bool {
        self.0.calls.contains("transactions")
    }

    fn check_offset(&self, partition: &Json, offset: &Json) -> Result<(), ConnectError> {
        if !self.0.calls.contains(OFFSET) {
            return Ok(());
        }
        let pair = Json::Array(vec![partition.clone(), offset.clone()]);
        let response = super::run_program(&self.0.path, OFFSET, &pair.to_string())?;
        let response = Json::parse(response.as_bytes()).unwrap_or(Json::Null);
        match response.get("refused").and_then(Json::as_str) {
            Some(reason) => Err(ConnectError::connect(reason)),
            None => Ok(()),
        }
    }
}

impl SinkConnector for ProgramSink {
    fn start<'a>(
        &'a self,
        config: &'a Properties,
    ) -> BoxFuture<'a, Result<Box<dyn SinkTask>, ConnectError>> {
        Box::pin(async move {
            let channel = self.0.start(config, Vec::new()).await?;
            Ok(Box::new(ProgramTask::new(channel, &self.0)) as Box<dyn SinkTask>)
        })
    }
}

struct ProgramTask {
    channel: Channel,
    ended: Vec<Json>,
    /// The records that the program rejected in the last request.
    rejected: Vec<(usize, ConnectError)>,
    /// Committed offsets that have not been reported to the program because a response is pending.
    committed: Option<Vec<(Json, Json)>>,
    /// False once the program has opted out of commit notifications.
    accepts_commit_notifications: bool,
    /// Whether the pending response belongs to a notification.
    is_notifying: bool,
    calls: Arc<BTreeSet<String>>,
    /// Record acknowledgments that have not been reported to the program yet.
    acknowledged: Vec<Acknowledged>,
    /// The offsets and transaction boundaries from the last poll.
    marks: Marks,
}

impl ProgramTask {
    fn new(channel: Channel, program: &Program) -> ProgramTask {
        ProgramTask {
            channel,
            ended: Vec::new(),
            rejected: Vec::new(),
            committed: None,
            accepts_commit_notifications: true,
            is_notifying: false,
            calls: Arc::clone(&program.calls),
            acknowledged: Vec::new(),
            marks: Marks::default(),
        }
    }

    /// Makes an optional call. Returns `None` if the program does not support it.
    async fn call(&mut self, call: Call) -> Result<Option<String>, ConnectError> {
        if !self.calls.contains(call.name()) {
            return Ok(None);
        }
        let (_, line) = self.channel.call_raw(&call.line()).await?;
        Ok(Some(line))
    }

    /// Notifies the program of acknowledged records and committed offsets. Cancel-safe.
    async fn send_notifications(&mut self) {
        if self.is_notifying && self.channel.is_response_pending {
            // The previous notification was canceled. Consume its response so that it is not
            // mistaken for a poll response.
            let _ = self.channel.call_raw("").await;
        }
        self.is_notifying = false;
        if self.channel.is_response_pending {
            return;
        }
        self.is_notifying = true;
        if !self.acknowledged.is_empty() {
            let call = Call::Acknowledged(std::mem::take(&mut self.acknowledged));
            // If the program has exited, the next request reports the error.
            let _ = self.call(call).await;
        }
        if let Some(offsets) = self.committed.take()
            && self.accepts_commit_notifications
        {
            self.accepts_commit_notifications =
                self.channel.call_raw(&committed_line(&offsets)).await.is_ok();
        }
        self.is_notifying = false;
    }
}

fn unexpected() -> ConnectError {
    ConnectError::connect("the connector's program sent a response that does not match the request")
}

impl SourceTask for ProgramTask {
    fn poll(&mut self) -> BoxFuture<'_, Result<Vec<SourceRecord>, ConnectError>> {
        Box::pin(async move {
            self.send_notifications().await;
            let request = self.channel.codec.request(&Request::Poll)?;
            match self.channel.call_raw(&request).await? {
                (Answer::Records { records, ended }, line) => {
                    self.ended.extend(ended);
                    self.marks = Marks::parse(&line)?;
                    Ok(records)
                }
                _ => Err(unexpected()),
            }
        })
    }

    fn ended_partitions(&mut self) -> Vec<Json> {
        std::mem::take(&mut self.ended)
    }

    fn passed_offsets(&mut self) -> Vec<(Json, Json)> {
        std::mem::take(&mut self.marks.passed)
    }

    fn transaction_ends(&mut self) -> Vec<TransactionEnd> {
        std::mem::take(&mut self.marks.ends)
    }

    fn acknowledged(&mut self, partition: &Json, offset: &Json, position: Option<&RecordPosition>) {
        if self.calls.contains("acknowledged") {
            self.acknowledged.push((partition.clone(), offset.clone(), position.cloned()));
        }
    }

    fn committed<'a>(&'a mut self, offsets: &'a [(Json, Json)]) -> BoxFuture<'a, ()> {
        self.committed = Some(offsets.to_vec());
        Box::pin(self.send_notifications())
    }
}

impl SinkTask for ProgramTask {
    fn put<'a>(
        &'a mut self,
        records: &'a [ConnectRecord],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        self.put_from(records, &[])
    }

    fn put_from<'a>(
        &'a mut self,
        records: &'a [ConnectRecord],
        positions: &'a [RecordPosition],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        Box::pin(async move {
            let mut request = self.channel.codec.request(&Request::Put(records.to_vec()))?;
            if self.calls.contains(PLACES) {
                request = with_places(&request, records, positions);
            }
            match self.channel.call_raw(&request).await? {
                (Answer::Done, line) => {
                    self.rejected = parse_refused(&line);
                    Ok(())
                }
                _ => Err(unexpected()),
            }
        })
    }

    fn refused_records(&mut self) -> Vec<(usize, ConnectError)> {
        std::mem::take(&mut self.rejected)
    }

    fn assigned<'a>(
        &'a mut self,
        provided: &'a [SinkPartition],
        taken: &'a [SinkPartition],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        let call = Call::Assigned { given: provided.to_vec(), taken: taken.to_vec() };
        Box::pin(async move { self.call(call).await.map(|_| ()) })
    }

    fn tick(&mut self) -> BoxFuture<'_, Result<(), ConnectError>> {
        Box::pin(async move { self.call(Call::Tick).await.map(|_| ()) })
    }

    fn buffers_records(&self) -> bool {
        self.calls.contains(Call::Committable(SinkOffsets::new()).name())
    }

    fn committable<'a>(
        &'a mut self,
        reached: &'a SinkOffsets,
    ) -> BoxFuture<'a, Result<SinkOffsets, ConnectError>> {
        Box::pin(async move {
            match self.call(Call::Committable(reached.clone())).await? {
                Some(response) => parse_committable(&response),
                None => Ok(reached.clone()),
            }
        })
    }
}
