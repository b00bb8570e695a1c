//! An HTTP server that sends scripted responses, one request at a time.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Instant;

use crate::clients::connect::wait;

/// No client connects from this address, so no client can take the port of a stopped server.
const HOST: &str = "127.0.80.1";

/// A request and its response status.
#[derive(Clone, Debug)]
pub struct RecordedRequest {
    pub method: String,
    pub target: String,
    headers: BTreeMap<String, String>,
    pub body: String,
    pub status: u16,
    pub at: Instant,
}

impl RecordedRequest {
    /// Returns the value of a header, or an empty string. `name` must be lowercase.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }
}

/// Returns the status and body for a request, given the earlier requests. A 429 response asks the
/// client to wait two seconds.
type Script = dyn Fn(&RecordedRequest, &[RecordedRequest]) -> (u16, String) + Send + Sync;

pub struct HttpServer {
    address: String,
    script: Arc<Script>,
    requests: Arc<Mutex<Vec<RecordedRequest>>>,
    running: Option<(Arc<AtomicBool>, JoinHandle<()>)>,
}

impl HttpServer {
    pub fn start(
        script: impl Fn(&RecordedRequest, &[RecordedRequest]) -> (u16, String) + Send + Sync + 'static,
    ) -> HttpServer {
        let address = format!("{HOST}:0");
        let script = Arc::new(script);
        let mut server = HttpServer { address, script, requests: Arc::default(), running: None };
        server.restart();
        server
    }

    /// Listens on the same port as before.
    pub fn restart(&mut self) {
        let listener = wait(|| TcpListener::bind(&self.address).ok());
        self.address = listener.local_addr().expect("the socket is bound").to_string();
        let script = Arc::clone(&self.script);
        let requests = Arc::clone(&self.requests);
        let should_stop = Arc::new(AtomicBool::new(false));
        let has_stopped = Arc::clone(&should_stop);
        let thread = std::thread::spawn(move || {
            let streams = listener.incoming().flatten();
            for stream in streams.take_while(|_| !has_stopped.load(Ordering::SeqCst)) {
                // A client may be killed at any time.
                let _ = handle_connection(stream, &*script, &requests);
            }
        });
        self.running = Some((should_stop, thread));
    }

    /// Closes the port.
    pub fn stop(&mut self) {
        let Some((should_stop, thread)) = self.running.take() else { return };
        should_stop.store(true, Ordering::SeqCst);
        // Connect to wake the thread, unless another connection already has.
        let _ = TcpStream::connect(&self.address);
        let _ = thread.join();
    }

    pub fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    /// Waits for at least `count` requests whose target starts with `path`, and returns all such
    /// requests.
    pub fn wait_for_requests(&self, path: &str, count: usize) -> Vec<RecordedRequest> {
        wait(|| {
            let mut requests = self.requests.lock().expect("no thread panicked").clone();
            requests.retain(|request| request.target.starts_with(path));
            (requests.len() >= count).then_some(requests)
        })
    }
}

impl Drop for HttpServer {
    fn drop(&mut self) {
        self.stop();
        if std::thread::panicking() {
            eprintln!("requests: {:?}", self.requests);
        }
    }
}

fn handle_connection(
    mut stream: TcpStream,
    script: &Script,
    requests: &Mutex<Vec<RecordedRequest>>,
) -> Option<()> {
    let mut reader = BufReader::new(&stream);
    let lines = reader.by_ref().lines().map_while(Result::ok);
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let mut words = head.first()?.split(' ').map(str::to_owned);
    let headers: BTreeMap<String, String> = head
        .iter()
        .skip(1)
        .filter_map(|line| line.split_once(": "))
        .map(|(name, value)| (name.to_lowercase(), value.to_owned()))
        .collect();
    let length = headers.get("content-length").map_or(Ok(0), |length| length.parse()).ok()?;
    let mut body = vec![0; length];
    reader.read_exact(&mut body).ok()?;
    let method = words.next()?;
    let target = words.next()?;
    let body = String::from_utf8(body).ok()?;
    let request = RecordedRequest { method, target, headers, body, status: 0, at: Instant::now() };
    let mut requests = requests.lock().expect("no thread panicked");
    let (status, body) = script(&request, &requests);
    requests.push(RecordedRequest { status, ..request });
    let pause = if status == 429 { "Retry-After: 2\r\n" } else { "" };
    let length = body.len();
    let text = format!(
        "HTTP/1.1 {status} X\r\nConnection: close\r\n{pause}Content-Length: {length}\r\n\r\n{body}"
    );
    stream.write_all(text.as_bytes()).ok()
}
