//! See [`fuzzing::segment_manifest`].
#![no_main]
use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    fuzzing::segment_manifest(data);
});
