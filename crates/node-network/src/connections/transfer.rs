//! Sends file slices with `sendfile`. Falls back to copying if `sendfile` is rejected or the
//! platform is not Linux.
//!
//! Data in the page cache is sent directly. While data is read from disk, this worker thread's
//! other connections move to another thread.

use std::io;
use std::ops::Range;
use std::time::Duration;

use ottla_world::File;
use tokio::io::Interest;
use tokio::net::TcpStream;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::time::timeout;

/// Bytes per call. The task yields between calls so that a fast client cannot starve other
/// connections.
pub(super) const CHUNK_BYTES: u64 = 1 << 20;

/// Number of bytes to copy at a time when `sendfile` is not used.
const COPY_BYTES: usize = 64 * 1024;

/// Sends a byte range of a file that has a descriptor.
///
/// # Errors
/// The connection is closed, the peer reads nothing for `wait_max` (`TimedOut`), or the file was
/// truncated (`UnexpectedEof`).
pub(super) async fn send(
    stream: &TcpStream,
    file: &dyn File,
    mut range: Range<u64>,
    wait_max: Duration,
) -> io::Result<()> {
    while !range.is_empty() {
        let chunk = range.start..range.end.min(range.start + CHUNK_BYTES);
        let sending = stream.async_io(Interest::WRITABLE, || {
            if file.is_in_memory(chunk.clone()) {
                send_chunk(stream, file, &chunk)
            } else {
                run_blocking(|| send_chunk(stream, file, &chunk))
            }
        });
        let sent = timeout(wait_max, sending).await??;
        if sent == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        range.start += sent as u64;
        if !range.is_empty() {
            tokio::task::yield_now().await;
        }
    }
    Ok(())
}

/// Sends the first part of a chunk, and returns the number of bytes sent.
fn send_chunk(stream: &TcpStream, file: &dyn File, chunk: &Range<u64>) -> io::Result<usize> {
    let len = usize::try_from(chunk.end - chunk.start).unwrap_or(usize::MAX);
    #[cfg(target_os = "linux")]
    if !ottla_world::platform::uses_portable_io() {
        use rustix::io::Errno;

        let from = file.as_fd().ok_or(io::ErrorKind::Unsupported)?;
        let mut position = chunk.start;
        match rustix::fs::sendfile(stream, from, Some(&mut position), len) {
            // Some sandboxes and file systems do not support it; see NOTES in sendfile(2).
            Err(Errno::INVAL | Errno::NOSYS) => {}
            sent => return Ok(sent?),
        }
    }
    copy_chunk(stream, file, chunk.start, len)
}

/// Sends the first part of a chunk by copying it through a buffer.
fn copy_chunk(stream: &TcpStream, file: &dyn File, position: u64, len: usize) -> io::Result<usize> {
    let mut buffer = vec![0; len.min(COPY_BYTES)];
    match file.read_at(&mut buffer, position)? {
        0 => Ok(0),
        read => Ok(rustix::io::write(stream, &buffer[..read])?),
    }
}

/// Runs work that may block on disk I/O without stalling this thread's other tasks.
#[expect(clippy::disallowed_methods, reason = "a simulation uses single-threaded runtimes")]
pub(super) fn run_blocking<Outcome>(work: impl FnOnce() -> Outcome) -> Outcome {
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::MultiThread => tokio::task::block_in_place(work),
        // There is no other thread that could run the tasks.
        _ => work(),
    }
}

#[cfg(test)]
mod tests {
    use std::io::IoSlice;
    use std::os::fd::{AsFd, BorrowedFd};

    use tokio::io::AsyncReadExt;
    use tokio::net::TcpListener;

    use super::*;

    /// A file that exposes a directory's descriptor, which `sendfile` rejects.
    #[derive(Debug)]
    struct UnsendableFile {
        contents: Vec<u8>,
        directory: std::fs::File,
    }

    impl File for UnsendableFile {
        fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
            let rest = &self.contents
                [usize::try_from(offset).expect("a position").min(self.contents.len())..];
            let read = rest.len().min(buffer.len());
            buffer[..read].copy_from_slice(&rest[..read]);
            Ok(read)
        }

        fn write_at(&self, _slices: &[IoSlice<'_>], _offset: u64) -> io::Result<usize> {
            Err(io::ErrorKind::Unsupported.into())
        }

        fn len(&self) -> io::Result<u64> {
            Ok(self.contents.len() as u64)
        }

        fn set_len(&self, _len: u64) -> io::Result<()> {
            Err(io::ErrorKind::Unsupported.into())
        }

        fn allocate(&self, _len: u64) -> io::Result<()> {
            Err(io::ErrorKind::Unsupported.into())
        }

        fn sync_data(&self) -> io::Result<()> {
            Ok(())
        }

        fn sync_all(&self) -> io::Result<()> {
            Ok(())
        }

        fn as_fd(&self) -> Option<BorrowedFd<'_>> {
            Some(self.directory.as_fd())
        }
    }

    #[tokio::test]
    async fn contents_are_copied_where_sendfile_is_rejected() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("bound");
        let mut client = TcpStream::connect(address).await.expect("a connection");
        let (server, _) = listener.accept().await.expect("a connection");
        let contents: Vec<u8> = (0..=250).cycle().take(3 << 20).collect();
        let directory = std::fs::File::open("/").expect("a directory");
        let file = UnsendableFile { contents, directory };
        let range = 1000..file.contents.len() as u64;
        let sending = async {
            let sent = send(&server, &file, range.clone(), Duration::from_secs(60)).await;
            drop(server);
            sent
        };
        let mut received = Vec::new();
        let (sent, read) = tokio::join!(sending, client.read_to_end(&mut received));
        sent.expect("sent");
        read.expect("received");
        assert!(received == file.contents[1000..], "{} bytes", received.len());
    }

    #[tokio::test]
    async fn copying_a_file_that_has_become_shorter_is_an_error() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("bound");
        let _client = TcpStream::connect(address).await.expect("a connection");
        let (server, _) = listener.accept().await.expect("a connection");
        let directory = std::fs::File::open("/").expect("a directory");
        let file = UnsendableFile { contents: vec![7; 100], directory };
        let sent = send(&server, &file, 0..200, Duration::from_secs(60)).await;
        assert_eq!(sent.expect_err("bytes are missing").kind(), io::ErrorKind::UnexpectedEof);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn wait_for_the_disk_does_not_block_other_tasks() {
        let (disk, waiting) = std::sync::mpsc::channel();
        let reader = tokio::spawn(async move { run_blocking(|| waiting.recv()) });
        let other = tokio::spawn(async move { disk.send("read") });
        assert!(other.await.expect("the other task runs despite the single worker thread").is_ok());
        assert_eq!(reader.await.expect("the reader task completes"), Ok("read"));
    }
}
