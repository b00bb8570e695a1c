//! Runs OpenSearch on a loopback address and sends requests to it.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, chown, symlink};
use std::path::Path;
use std::time::Duration;

use serde_json::{Map, Value};

use crate::clients::connect::worker::request;
use crate::harness::server::{Server, program};
use crate::harness::wait::within;

/// The server's user and group if the tests run as root, which OpenSearch does not allow.
const NOBODY: u32 = 65534;
/// The timeout for the server to reach an expected state.
const WAIT_TIMEOUT: Duration = Duration::from_secs(45);

/// A single-node cluster.
pub struct Engine {
    pub server: Server,
}

impl Engine {
    /// Starts a server, or returns `None` if OpenSearch is not installed.
    pub fn start() -> Option<Engine> {
        let found = program("opensearch", "OpenSearch 3, with its bin in OTTLA_TEST_SERVERS")?;
        let script = found.canonicalize().expect("a file");
        let installed = script.ancestors().nth(2).expect("the path has a parent");
        let mut server = Server::prepare();
        let home = server.directory().to_owned();
        let is_root = home.metadata().expect("the directory exists").uid() == 0;
        for directory in
            ["", "config", "logs", "modules", "plugins", "tmp"].map(|name| home.join(name))
        {
            fs::create_dir_all(&directory).expect("creation succeeds");
            if is_root {
                chown(&directory, Some(NOBODY), Some(NOBODY)).expect("the change succeeds");
            }
        }
        set_up_home(&home, installed, server.port);
        let mut arguments = vec![
            format!("OPENSEARCH_HOME={}", home.display()),
            format!("OPENSEARCH_PATH_CONF={}/config", home.display()),
            format!("OPENSEARCH_TMPDIR={}/tmp", home.display()),
        ];
        // The conda-forge package keeps its JVM here.
        let java = found.with_file_name("../lib/jvm");
        if java.join("bin/java").exists() {
            arguments.push(format!("OPENSEARCH_JAVA_HOME={}", java.display()));
        }
        if is_root {
            let user = format!("--reuid={NOBODY}");
            let group = format!("--regid={NOBODY}");
            arguments.extend(["setpriv".to_owned(), user, group, "--clear-groups".to_owned()]);
        }
        // Each program replaces itself with the next, so the process that is killed is the JVM.
        arguments.push(script.display().to_string());
        server.start(Path::new("env"), &arguments);
        Some(Engine { server })
    }

    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.server.port)
    }

    /// Sends a request and returns the JSON response, or `None` if there is no response.
    pub fn request(&self, method: &str, path: &str, body: Option<&str>) -> Option<Value> {
        serde_json::from_str(&request(&self.address(), method, path, body, &[])?.body).ok()
    }

    /// Returns the documents in an index or data stream, by ID.
    pub fn documents(&self, index: &str) -> Option<Value> {
        self.request("POST", &format!("/{index}/_refresh"), None)?;
        let found = self.request("GET", &format!("/{index}/_search?size=1000"), None)?;
        let hits = found["hits"]["hits"].as_array()?.iter();
        let by_id = hits.map(|hit| Some((hit["_id"].as_str()?.to_owned(), hit["_source"].clone())));
        by_id.collect::<Option<Map<String, Value>>>().map(Value::Object)
    }

    /// Waits until an index has exactly these documents. `state` explains a failure.
    pub fn wait_for(&self, index: &str, expected: &Value, state: impl Fn() -> String) {
        let outcome = within(WAIT_TIMEOUT, || {
            let found = self.documents(index).unwrap_or_default();
            if found == *expected { Ok(()) } else { Err(found) }
        });
        if let Err(found) = outcome {
            panic!("{index} has\n{found}\nbut expected\n{expected}\n{}", state());
        }
    }
}

/// Sets up a separate home directory with only the network module, so that the server starts
/// faster.
fn set_up_home(home: &Path, installed: &Path, port: u16) {
    for part in ["bin", "lib", "modules/transport-netty4"] {
        symlink(installed.join(part), home.join(part)).expect("linked");
    }
    let logging = "config/log4j2.properties";
    fs::copy(installed.join(logging), home.join(logging)).expect("copied");
    let at = home.display();
    let installed = installed.display();
    let options = format!(
        "-Xms512m\n-Xmx512m\n-XX:+UseSerialGC\n-XX:TieredStopAtLevel=1\n-XX:-UsePerfData\n\
         -Djava.io.tmpdir={at}/tmp\n-javaagent:{installed}/agent/opensearch-agent.jar\n"
    );
    fs::write(home.join("config/jvm.options"), options).expect("the write succeeds");
    let settings = format!(
        "network.host: 127.0.0.1\nhttp.port: {port}\ntransport.port: 0\ndiscovery.type: single-node\n\
         cluster.routing.allocation.disk.threshold_enabled: false\n"
    );
    fs::write(home.join("config/opensearch.yml"), settings).expect("the write succeeds");
}
