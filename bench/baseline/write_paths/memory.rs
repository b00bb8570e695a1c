//! The gathering file, and control over the pages that the page cache receives.

use anyhow::{Result, ensure};
use std::ffi::{c_int, c_void};
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::path::Path;
use std::{hint, ptr, slice};

use ottla_world::padding::ZEROS;

/// Memory for gathering, whatever the number of partitions.
pub const GATHER_BYTES: usize = 8 << 20;
pub const PAGE_BYTES: usize = 4096;
/// A virtual machine returns free blocks of at least this order to its host.
const REPORTED_ORDER: usize = 9;
const REPORTED_BYTES: usize = PAGE_BYTES << REPORTED_ORDER;

/// Creates a file of at least `bytes` zeros, with all its blocks allocated.
pub fn gathering_file(directory: &Path, bytes: usize) -> Result<File> {
    let mut file = File::create_new(directory.join("gathered"))?;
    for _ in 0..bytes.div_ceil(ZEROS.len()) {
        file.write_all(&ZEROS)?;
    }
    file.sync_all()?;
    Ok(file)
}

/// Creates the gathering file and maps it until the process exits.
#[expect(unsafe_code, reason = "there is no safe way to map a file")]
pub fn map(directory: &Path, bytes: usize) -> Result<&'static mut [u8]> {
    const READ_WRITE: c_int = 3;
    const SHARED: c_int = 1;
    unsafe extern "C" {
        fn mmap(
            address: *mut c_void,
            length: usize,
            protection: c_int,
            flags: c_int,
            descriptor: c_int,
            offset: i64,
        ) -> *mut c_void;
    }
    let file = gathering_file(directory, bytes)?;
    // SAFETY: The kernel chooses an unused address range.
    let address = unsafe { mmap(ptr::null_mut(), bytes, READ_WRITE, SHARED, file.as_raw_fd(), 0) };
    ensure!(address.addr() != usize::MAX, "cannot map the file: {}", io::Error::last_os_error());
    // SAFETY: The range is never unmapped. The file is new and long enough, and has no other user.
    let memory = unsafe { slice::from_raw_parts_mut(address.cast(), bytes) };
    touch(memory);
    Ok(memory)
}

/// Makes every page dirty.
pub fn touch(memory: &mut [u8]) {
    memory.iter_mut().step_by(PAGE_BYTES).for_each(|byte| *byte = hint::black_box(0));
}

/// Occupies the free pages that the host still backs, so that the page cache gets fresh pages.
pub struct Ballast(Vec<Vec<u8>>);

impl Ballast {
    /// Takes the free blocks that are too small to return to the host, and another 1.5 GiB.
    pub fn new(scale: f64) -> Result<Ballast> {
        let mut bytes = 3 << 29;
        for zone in fs::read_to_string("/proc/buddyinfo")?.lines() {
            for (order, count) in zone.split_whitespace().skip(4).take(REPORTED_ORDER).enumerate() {
                bytes += count.parse::<usize>()? * (PAGE_BYTES << order);
            }
        }
        let blocks = ((bytes / REPORTED_BYTES) as f64 * scale.min(1.0)) as usize;
        Ok(Ballast(hint::black_box(vec![vec![1; REPORTED_BYTES - PAGE_BYTES]; blocks])))
    }

    /// Frees all but one page of each block. The remainder is too small to return to the host, and
    /// the kernel allocates from small blocks first, so the page cache now gets reused pages.
    pub fn release(&mut self) {
        for block in &mut self.0 {
            block.truncate(1);
            block.shrink_to_fit();
        }
    }
}
