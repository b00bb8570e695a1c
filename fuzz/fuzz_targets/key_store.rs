//! See [`fuzzing::key_store`].
#![no_main]
use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    fuzzing::key_store(data);
});
