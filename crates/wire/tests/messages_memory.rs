//! Checks that the memory used to decode a request is bounded by the request's size.
//!
//! There is only one test, because the counting allocator is process-wide.
#![allow(unsafe_code)] // A counting allocator cannot be written without.
use bytes::Bytes;
use ottla_wire::Reader;
use ottla_wire::api::{ApiKey, RequestBody, ResponseBody};
use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::{AtomicUsize, Ordering};

struct Counting;

static LIVE: AtomicUsize = AtomicUsize::new(0);
static PEAK: AtomicUsize = AtomicUsize::new(0);

// SAFETY: every call is forwarded unchanged to the system allocator.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let live = LIVE.fetch_add(layout.size(), Ordering::Relaxed) + layout.size();
        PEAK.fetch_max(live, Ordering::Relaxed);
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        LIVE.fetch_sub(layout.size(), Ordering::Relaxed);
        unsafe { System.dealloc(pointer, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

fn peak(work: impl FnOnce()) -> usize {
    let before = LIVE.load(Ordering::Relaxed);
    PEAK.store(before, Ordering::Relaxed);
    work();
    PEAK.load(Ordering::Relaxed) - before
}

/// Allowance for preallocating a few nested arrays before their elements are read.
const RESERVED_BYTES_MAX: usize = 2 << 20;

/// Worst-case ratio of a struct's size in memory to its encoded size.
const MEMORY_PER_BYTE_MAX: usize = 300;

#[test]
fn memory_is_bounded_by_the_input() {
    // Byte patterns that decode as large counts and small elements in all formats.
    let fillings = [0x00, 0x01, 0x02, 0x7f, 0x80, 0xff, 0x0f];
    for filling in fillings {
        for start in [&[][..], &[0, 0, 0x0f, 0xff], &[0, 0, 0, 1], &[0x7f, 0xff, 0xff, 0xff]] {
            let mut bytes = vec![filling; 20_000];
            bytes[..start.len()].copy_from_slice(start);
            let bytes = Bytes::from(bytes);
            let bound = RESERVED_BYTES_MAX + bytes.len() * MEMORY_PER_BYTE_MAX;
            for api in ApiKey::ALL {
                for version in api.versions() {
                    let used = peak(|| {
                        let _ = RequestBody::decode(*api, &mut Reader::new(&bytes), version);
                        let _ = ResponseBody::decode(*api, &mut Reader::new(&bytes), version);
                    });
                    assert!(
                        used < bound,
                        "{api} v{version} used {used} bytes with fill byte {filling:#x}"
                    );
                }
            }
        }
    }
}
