//! A worker that runs inside the test process, with test-defined connectors.

use std::collections::BTreeMap;
use std::path::Path;

use ottla_connect::{LogLevels, Mode, Plugins};

use crate::clients::node::Node;

/// Describes a connector with no settings and a single task that does all the work.
macro_rules! own_connector {
    ($connector:ty, $class:literal) => {
        impl ottla_connect::api::Connector for $connector {
            fn class(&self) -> &'static str {
                $class
            }

            fn task_class(&self) -> &'static str {
                $class
            }

            fn version(&self) -> &'static str {
                "1"
            }

            fn config(&self) -> ottla_connect::api::config::ConfigDef {
                ottla_connect::api::config::ConfigDef::default()
            }

            fn task_configs(
                &self,
                config: &Properties,
                _: usize,
            ) -> Result<Vec<Properties>, ConnectError> {
                Ok(vec![config.clone()])
            }
        }
    };
}
pub(super) use own_connector;

struct NoLoggers;

impl LogLevels for NoLoggers {
    fn all(&self) -> BTreeMap<String, String> {
        BTreeMap::new()
    }

    fn exists(&self, _: &str) -> bool {
        false
    }

    fn set(&self, _: &str, _: &str) {}
}

/// Starts a standalone worker that stores its offsets in `directory` and uses string records.
pub async fn in_process_worker(
    node: &Node,
    directory: &Path,
    plugins: Plugins,
) -> ottla_connect::Worker {
    let converter = "org.apache.kafka.connect.storage.StringConverter";
    let offsets = directory.join("offsets").display().to_string();
    let properties = [
        ("bootstrap.servers", node.address.as_str()),
        ("listeners", "http://127.0.0.1:0"),
        ("key.converter", converter),
        ("value.converter", converter),
        ("offset.storage.file.filename", &offsets),
        ("offset.flush.interval.ms", "100"),
    ];
    let properties = properties.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    let worker =
        ottla_connect::Worker::start(Mode::Standalone, &properties, plugins, Box::new(NoLoggers));
    worker.await.expect("startup succeeds")
}
