//! A node's standard output and standard error. A dedicated thread writes them, so that a stalled
//! reader or a full disk blocks neither requests nor shutdown.

use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::fd::AsFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, SyncSender, channel, sync_channel};
use std::thread;
use std::time::Duration;

use ottla_world::worker::WorkerGroup;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};

/// The maximum number of queued messages. Further messages are dropped.
const QUEUED_MAX: usize = 10_000;

/// How long to wait for queued messages before the process exits.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

const RETRY_BACKOFF: Duration = Duration::from_millis(10);

/// A handle to the output queue.
#[derive(Clone)]
pub(crate) struct Output {
    /// Bounded through `queued`, because a bounded channel would allocate its full capacity up
    /// front.
    queue: Sender<Message>,
    queued: Arc<AtomicUsize>,
    dropped: Arc<AtomicU64>,
}

enum Message {
    Out(Vec<u8>),
    Error(Vec<u8>),
    /// Acknowledged once all earlier messages have been written or dropped.
    Flush(SyncSender<()>),
}

impl Output {
    /// Starts the writer thread for this process's standard output and standard error.
    pub(crate) fn start() -> io::Result<Self> {
        // Use duplicated file descriptors, because `std` buffers standard output and retries failed
        // writes.
        let out = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        let error = File::from(io::stderr().as_fd().try_clone_to_owned()?);
        Self::with_writers(out, error)
    }

    fn with_writers(
        out: impl Write + Send + 'static,
        error: impl Write + Send + 'static,
    ) -> io::Result<Self> {
        let (queue, messages) = channel();
        let queued = Arc::<AtomicUsize>::default();
        let dropped = Arc::<AtomicU64>::default();
        let mut out = Sink::new(out);
        let mut error = Sink::new(error);
        let waiting = Arc::clone(&queued);
        let lost = Arc::clone(&dropped);
        let work = move || write_messages(&messages, &waiting, &lost, &mut out, &mut error);
        thread::Builder::new().name("output".to_owned()).spawn(work)?;
        Ok(Self { queue, queued, dropped })
    }

    /// Prints text to standard output.
    pub(crate) fn print(&self, text: &str) {
        self.send(Message::Out(text.as_bytes().to_vec()));
    }

    /// Prints text to standard error.
    pub(crate) fn print_error(&self, text: &str) {
        self.send(Message::Error(text.as_bytes().to_vec()));
    }

    fn send(&self, message: Message) {
        let has_room = self.queued.fetch_add(1, Ordering::Relaxed) < QUEUED_MAX;
        if !has_room || self.queue.send(message).is_err() {
            self.queued.fetch_sub(1, Ordering::Relaxed);
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Waits until everything is written, with a timeout in case the reader has stalled.
    pub(crate) fn flush(&self) {
        let (done, is_done) = sync_channel(1);
        if self.queue.send(Message::Flush(done)).is_ok() {
            // An error means that the wait timed out.
            let _ = is_done.recv_timeout(FLUSH_TIMEOUT);
        }
    }
}

fn write_messages(
    messages: &Receiver<Message>,
    queued: &AtomicUsize,
    dropped: &AtomicU64,
    out: &mut Sink<impl Write>,
    error: &mut Sink<impl Write>,
) {
    for message in messages {
        if !matches!(message, Message::Flush(_)) {
            queued.fetch_sub(1, Ordering::Relaxed);
        }
        let is_written = match message {
            Message::Out(text) => out.write(&text),
            Message::Error(text) => error.write(&text),
            Message::Flush(done) => {
                report_dropped(dropped, error);
                // If this fails, the caller is no longer waiting.
                let _ = done.try_send(());
                continue;
            }
        };
        if is_written {
            report_dropped(dropped, error);
        } else {
            dropped.fetch_add(1, Ordering::Relaxed);
        }
    }
}

fn report_dropped(dropped: &AtomicU64, error: &mut Sink<impl Write>) {
    let lost = dropped.swap(0, Ordering::Relaxed);
    if lost > 0 && !error.write(notice(lost).as_bytes()) {
        dropped.fetch_add(lost, Ordering::Relaxed);
    }
}

/// Formats a log line about dropped lines. It bypasses the queue, which may be full.
fn notice(lost: u64) -> String {
    let mut time = String::new();
    // Writing to memory does not fail.
    let _ = SystemTime.format_time(&mut Writer::new(&mut time));
    format!("{time}  WARN log lines dropped: the log could not be written dropped={lost}\n")
}

/// A file or pipe whose writes may fail.
struct Sink<W> {
    writer: W,
    /// Whether the last message was only partially written.
    is_torn: bool,
}

impl<W: Write> Sink<W> {
    fn new(writer: W) -> Self {
        Self { writer, is_torn: false }
    }

    /// Writes a message. Returns false if it was not written completely.
    fn write(&mut self, text: &[u8]) -> bool {
        if self.is_torn && self.write_bytes(b"\n") == 1 {
            self.is_torn = false;
        }
        let written = self.write_bytes(text);
        self.is_torn |= 0 < written && written < text.len();
        written == text.len()
    }

    /// Returns the number of bytes written before any error.
    fn write_bytes(&mut self, bytes: &[u8]) -> usize {
        let mut written = 0;
        while written < bytes.len() {
            match self.writer.write(&bytes[written..]) {
                Ok(0) => break,
                Ok(count) => written += count,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                // Another process has made the terminal or pipe non-blocking.
                Err(error) if error.kind() == ErrorKind::WouldBlock => thread::sleep(RETRY_BACKOFF),
                Err(_) => break,
            }
        }
        written
    }
}

/// A writer for `tracing` that receives one log line per call.
pub(crate) struct LogLine<'a>(&'a Output);

impl Write for LogLine<'_> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        // A killed node of a test cluster logs nothing, like a killed process.
        if !WorkerGroup::is_thread_killed() {
            self.0.send(Message::Error(line.to_vec()));
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl<'a> MakeWriter<'a> for Output {
    type Writer = LogLine<'a>;

    fn make_writer(&'a self) -> LogLine<'a> {
        LogLine(self)
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader};
    use std::sync::Mutex;

    use super::*;

    #[test]
    fn lines_beyond_a_stalled_reader_are_dropped_and_counted() {
        let (reader, writer) = io::pipe().expect("a pipe");
        let output = Output::with_writers(io::sink(), writer).expect("a thread");
        let line = format!("{}\n", "x".repeat(1_000));
        for _ in 0..2 * QUEUED_MAX {
            output.print_error(&line);
        }
        output.flush();
        let mut lines = BufReader::new(reader).lines().map(|line| line.expect("text"));
        let notice = lines.find(|line| line.contains("log lines dropped")).expect("a notice");
        let (_, dropped) = notice.rsplit_once("dropped=").expect("a number");
        let dropped: usize = dropped.parse().expect("a number");
        assert!((1..=QUEUED_MAX).contains(&dropped), "{dropped}");
    }

    /// A disk with a limited number of free bytes.
    #[derive(Clone, Default)]
    struct Disk {
        free_bytes: Arc<Mutex<usize>>,
        text: Arc<Mutex<Vec<u8>>>,
    }

    impl Write for Disk {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let mut free_bytes = self.free_bytes.lock().expect("the lock is not poisoned");
            let count = bytes.len().min(*free_bytes);
            *free_bytes -= count;
            self.text.lock().expect("the lock is not poisoned").extend(&bytes[..count]);
            if count == 0 { Err(ErrorKind::StorageFull.into()) } else { Ok(count) }
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn lines_lost_to_a_full_disk_are_reported_once_there_is_space() {
        let disk = Disk::default();
        let output = Output::with_writers(disk.clone(), disk.clone()).expect("a thread");
        *disk.free_bytes.lock().expect("the lock is not poisoned") = 9;
        for line in ["first\n", "second\n", "third\n"] {
            output.print(line);
        }
        output.flush();
        *disk.free_bytes.lock().expect("the lock is not poisoned") = 1_000;
        output.print("fourth\n");
        output.flush();
        let text = disk.text.lock().expect("the lock is not poisoned").clone();
        let text = String::from_utf8(text).expect("text");
        let (before, notice) = text.split_once("fourth\n").expect("it was written");
        assert_eq!(before, "first\nsec\n");
        assert!(
            notice.ends_with(" WARN log lines dropped: the log could not be written dropped=2\n")
        );
    }
}
