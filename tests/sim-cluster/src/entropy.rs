//! Replaces the C library's `getrandom`, which the standard library links weakly for this purpose.
//!
//! It provides the keys of `RandomState`, so it determines the order of every `HashMap`. Tokio
//! derives the choices of `select!` from those keys too.
#![expect(unsafe_code, reason = "defines a C function")]

use std::ffi::{c_uint, c_void};
use std::sync::OnceLock;

use ottla_world::Random as _;
use ottla_world::memory::SeededRandom;

static RANDOM: OnceLock<SeededRandom> = OnceLock::new();

/// Must be called before the process creates a hash map.
pub fn set_seed(seed: u64) {
    RANDOM.set(SeededRandom::new(seed)).expect("no random bytes have been requested yet");
}

/// # Safety
/// `buffer` must be valid for writes of `len` bytes.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut c_void, len: usize, _flags: c_uint) -> isize {
    let random = RANDOM.get_or_init(|| SeededRandom::new(0));
    for index in 0..len {
        // SAFETY: The index is within the buffer that the caller provides.
        unsafe { buffer.cast::<u8>().add(index).write(random.next_u64() as u8) };
    }
    len.cast_signed()
}
