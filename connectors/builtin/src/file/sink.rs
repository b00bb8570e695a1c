//! `FileStreamSink`, which writes each record's value as a line.

use std::fs::{File, OpenOptions};
use std::io::Write as _;
use std::sync::Arc;

use ottla_connect_api::config::{ConfigDef, Properties};
use ottla_connect_api::data::Value;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{BoxFuture, ConnectError, Connector, SinkConnector, SinkTask};
use ottla_connectors_common::descriptor;
use tokio::task::spawn_blocking;

use super::{FILE, file_key, one_task};

/// Kafka's `FileStreamSinkConnector`.
pub struct FileStreamSink;

impl Connector for FileStreamSink {
    descriptor!(
        class = "org.apache.kafka.connect.file.FileStreamSinkConnector",
        task_class = "org.apache.kafka.connect.file.FileStreamSinkTask",
    );

    fn config(&self) -> ConfigDef {
        ConfigDef::new([file_key("File to append to. Defaults to standard output.")])
    }

    fn file_key(&self) -> Option<&'static str> {
        Some(FILE)
    }

    fn task_configs(
        &self,
        config: &Properties,
        _tasks_max: usize,
    ) -> Result<Vec<Properties>, ConnectError> {
        Ok(one_task(config))
    }
}

impl SinkConnector for FileStreamSink {
    fn start<'a>(
        &'a self,
        config: &'a Properties,
    ) -> BoxFuture<'a, Result<Box<dyn SinkTask>, ConnectError>> {
        Box::pin(async move {
            let settings = self.config().parse(config)?;
            let out = match settings.text(FILE) {
                None => Output::Stdout,
                Some(path) => Output::File(open(path)?),
            };
            Ok(Box::new(FileSinkTask { out: Arc::new(out) }) as Box<dyn SinkTask>)
        })
    }
}

fn open(path: &str) -> Result<File, ConnectError> {
    OpenOptions::new().create(true).append(true).open(path).map_err(|error| {
        let message = format!("Couldn't find or create file '{path}' for FileStreamSinkTask");
        let cause =
            ConnectError::with_class("java.nio.file.FileSystemException", error.to_string());
        ConnectError::connect(message).caused_by(cause)
    })
}

enum Output {
    File(File),
    Stdout,
}

impl Output {
    /// Writes all of the text or none of it, so that a full disk does not leave a partial line.
    fn write(&self, text: &[u8]) -> std::io::Result<()> {
        match self {
            Output::Stdout => {
                let mut out = std::io::stdout().lock();
                out.write_all(text)?;
                out.flush()
            }
            Output::File(file) => {
                let len = file.metadata()?.len();
                let mut out = file;
                out.write_all(text).inspect_err(|_| {
                    // The first error is the one to report.
                    let _ = file.set_len(len);
                })
            }
        }
    }
}

struct FileSinkTask {
    out: Arc<Output>,
}

impl SinkTask for FileSinkTask {
    fn put<'a>(
        &'a mut self,
        records: &'a [ConnectRecord],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        let out = Arc::clone(&self.out);
        Box::pin(async move {
            let mut text = Vec::new();
            for record in records {
                match &record.value.value {
                    Value::String(line) => text.extend_from_slice(line.as_bytes()),
                    Value::Bytes(bytes) => text.extend_from_slice(bytes),
                    other => text.extend_from_slice(other.to_string().as_bytes()),
                }
                text.push(b'\n');
            }
            // Disk I/O must not block the worker's async threads.
            let written = spawn_blocking(move || out.write(&text)).await;
            let failed =
                |error: String| ConnectError::connect(format!("cannot write the file: {error}"));
            match written {
                Ok(written) => written.map_err(|error| failed(error.to_string())),
                Err(error) => Err(failed(error.to_string())),
            }
        })
    }
}
