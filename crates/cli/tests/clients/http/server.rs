//! An HTTP server that sends scripted responses, one request at a time.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Instant;

use crate::connect::wait;

/// No client connects from this address, so no client can take the port of a stopped server.
const HOST: &str = "127.0.80.1";

/// A request and the status of its response.
#[derive(Clone, Debug)]
pub struct Seen {
    pub method: String,
    pub target: String,
    headers: BTreeMap<String, String>,
    pub body: String,
    pub status: u16,
    pub at: Instant,
}

impl Seen {
    /// Returns the value of a header, or an empty string. `name` must be lowercase.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }
}

/// Returns the status and body for a request, given the earlier requests. A 429 response asks the
/// client to wait two seconds.
type Script = dyn Fn(&Seen, &[Seen]) -> (u16, String) + Send + Sync;

pub struct HttpServer {
    address: String,
    script: Arc<Script>,
    seen: Arc<Mutex<Vec<Seen>>>,
    running: Option<(Arc<AtomicBool>, JoinHandle<()>)>,
}

impl HttpServer {
    pub fn start(
        script: impl Fn(&Seen, &[Seen]) -> (u16, String) + Send + Sync + 'static,
    ) -> HttpServer {
        let address = format!("{HOST}:0");
        let script = Arc::new(script);
        let mut server = HttpServer { address, script, seen: Arc::default(), running: None };
        server.start_again();
        server
    }

    /// Listens on the same port as before.
    pub fn start_again(&mut self) {
        let listener = wait(|| TcpListener::bind(&self.address).ok());
        self.address = listener.local_addr().expect("the socket is bound").to_string();
        let script = Arc::clone(&self.script);
        let seen = Arc::clone(&self.seen);
        let stops = Arc::new(AtomicBool::new(false));
        let has_stopped = Arc::clone(&stops);
        let thread = std::thread::spawn(move || {
            let streams = listener.incoming().flatten();
            for stream in streams.take_while(|_| !has_stopped.load(Ordering::SeqCst)) {
                // A client may be killed at any time.
                let _ = answer(stream, &*script, &seen);
            }
        });
        self.running = Some((stops, thread));
    }

    /// Closes the port.
    pub fn stop(&mut self) {
        let Some((stops, thread)) = self.running.take() else { return };
        stops.store(true, Ordering::SeqCst);
        // Connect to wake the thread, unless another connection already has.
        let _ = TcpStream::connect(&self.address);
        let _ = thread.join();
    }

    pub fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    /// Waits for at least `count` requests whose target starts with `path`, and returns all such
    /// requests.
    pub fn seen(&self, path: &str, count: usize) -> Vec<Seen> {
        wait(|| {
            let mut seen = self.seen.lock().expect("no thread panicked").clone();
            seen.retain(|request| request.target.starts_with(path));
            (seen.len() >= count).then_some(seen)
        })
    }
}

impl Drop for HttpServer {
    fn drop(&mut self) {
        self.stop();
        if std::thread::panicking() {
            eprintln!("requests: {:?}", self.seen);
        }
    }
}

fn answer(mut stream: TcpStream, script: &Script, seen: &Mutex<Vec<Seen>>) -> Option<()> {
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
    let request = Seen { method, target, headers, body, status: 0, at: Instant::now() };
    let mut seen = seen.lock().expect("no thread panicked");
    let (status, body) = script(&request, &seen);
    seen.push(Seen { status, ..request });
    let pause = if status == 429 { "Retry-After: 2\r\n" } else { "" };
    let length = body.len();
    let text = format!(
        "HTTP/1.1 {status} X\r\nConnection: close\r\n{pause}Content-Length: {length}\r\n\r\n{body}"
    );
    stream.write_all(text.as_bytes()).ok()
}
