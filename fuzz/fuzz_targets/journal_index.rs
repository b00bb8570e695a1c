//! See [`fuzzing::journal_index`].
#![no_main]
use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    fuzzing::journal_index(data);
});
