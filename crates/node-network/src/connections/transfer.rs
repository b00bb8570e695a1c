//! Sends file slices with `sendfile`. Falls back to copying if `sendfile` is rejected or the
//! platform is not Linux.
//!
//! Data in the page cache is sent directly. While data is read from disk, this worker thread's
//! other connections move to another thread.

use std::io;
use std::ops::Range;
use std::time::Duration;

use ottla_world::File;
use ottla_world::worker::wait_for_disk;
use tokio::io::Interest;
use tokio::net::TcpStream;

use super::halves::{Outgoing, wait_after};

/// Bytes per call. The task yields between calls so that a fast client cannot starve other
/// connections.
const CHUNK_BYTES: u64 = 1 << 20;

/// Number of bytes to copy at a time when `sendfile` is not used.
const COPY_BYTES: u64 = 64 * 1024;

/// Sends a byte range of a file that has a descriptor. `is_stale` tells whether the range may have
/// been overwritten.
///
/// # Errors
/// The connection is closed, the peer reads nothing for `wait_max` (`TimedOut`), or the file was
/// truncated (`UnexpectedEof`).
pub(super) async fn send(
    stream: &impl Outgoing,
    file: &dyn File,
    mut range: Range<u64>,
    is_stale: impl Fn() -> bool + Sync,
    wait_max: Duration,
) -> io::Result<()> {
    let mut is_cached = true;
    while !range.is_empty() {
        let end = range.end.min(range.start + CHUNK_BYTES);
        // After a miss, what follows is cached only as far as the kernel has read ahead.
        is_cached = is_cached && file.is_in_memory(range.start..end);
        let mut send_chunk = || -> io::Result<()> {
            while range.start < end {
                let sent =
                    if is_stale() { 0 } else { stream.try_send_file(file, range.start..end)? };
                if sent == 0 {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
                range.start += sent as u64;
            }
            Ok(())
        };
        loop {
            let sent = if is_cached {
                send_chunk()
            } else {
                Box::pin(wait_for_disk(&mut send_chunk)).await
            };
            let Err(error) = sent else { break };
            wait_after(stream, error, wait_max).await?;
        }
        if range.is_empty() {
            tokio::task::coop::consume_budget().await;
        } else {
            tokio::task::yield_now().await;
        }
    }
    Ok(())
}

/// Sends the first part of a range without encryption, and returns the number of bytes sent.
pub(super) fn try_send(
    stream: &TcpStream,
    file: &dyn File,
    range: Range<u64>,
) -> io::Result<usize> {
    stream.try_io(Interest::WRITABLE, || {
        #[cfg(target_os = "linux")]
        if !ottla_world::platform::uses_portable_io() {
            use rustix::io::Errno;

            let from = file.as_fd().ok_or(io::ErrorKind::Unsupported)?;
            let len = usize::try_from(range.end - range.start).unwrap_or(usize::MAX);
            let mut position = range.start;
            match rustix::fs::sendfile(stream, from, Some(&mut position), len) {
                // Some sandboxes and file systems do not support it; see NOTES in sendfile(2).
                Err(Errno::INVAL | Errno::NOSYS) => {}
                sent => return Ok(sent?),
            }
        }
        copy(file, range, |bytes| Ok(rustix::io::write(stream, bytes)?))
    })
}

/// Sends the first part of a range by copying it through a buffer.
pub(super) fn copy(
    file: &dyn File,
    range: Range<u64>,
    write: impl FnOnce(&[u8]) -> io::Result<usize>,
) -> io::Result<usize> {
    let mut buffer = vec![0; COPY_BYTES.min(range.end - range.start) as usize];
    match file.read_at(&mut buffer, range.start)? {
        0 => Ok(0),
        read => write(&buffer[..read]),
    }
}

#[cfg(test)]
mod tests {
    use std::io::IoSlice;
    use std::os::fd::{AsFd, BorrowedFd};

    use tokio::io::AsyncReadExt;
    use tokio::net::TcpListener;

    use super::super::fixture::{block_until_another_task_runs, pair};
    use super::*;

    /// A file that exposes a directory's descriptor, which `sendfile` rejects.
    #[derive(Debug)]
    struct UnsendableFile {
        contents: Vec<u8>,
        directory: std::fs::File,
        is_cached: bool,
    }

    impl File for UnsendableFile {
        fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
            if !self.is_cached {
                block_until_another_task_runs();
            }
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

        fn is_in_memory(&self, _range: Range<u64>) -> bool {
            self.is_cached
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
        let (mut server, _) = listener.accept().await.expect("a connection");
        let contents: Vec<u8> = (0..=250).cycle().take(3 << 20).collect();
        let directory = std::fs::File::open("/").expect("a directory");
        let file = UnsendableFile { contents, directory, is_cached: true };
        let range = 1000..file.contents.len() as u64;
        let sending = async {
            let sent =
                send(&server.split().1, &file, range.clone(), || false, Duration::from_secs(60))
                    .await;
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
        let (mut server, _) = listener.accept().await.expect("a connection");
        let directory = std::fs::File::open("/").expect("a directory");
        let file = UnsendableFile { contents: vec![7; 100], directory, is_cached: true };
        let sent = send(&server.split().1, &file, 0..200, || false, Duration::from_secs(60)).await;
        assert_eq!(sent.expect_err("bytes are missing").kind(), io::ErrorKind::UnexpectedEof);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn cold_range_does_not_block_other_tasks() {
        let (mut server, _client) = pair().await;
        let directory = std::fs::File::open("/").expect("a directory");
        let file = UnsendableFile { contents: vec![7; 100], directory, is_cached: false };
        let sending = tokio::spawn(async move {
            send(&server.split().1, &file, 0..100, || false, Duration::from_secs(60)).await
        });
        sending.await.expect("the reader completes").expect("sent");
    }
}
