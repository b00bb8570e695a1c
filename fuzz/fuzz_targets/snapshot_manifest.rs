//! See [`fuzzing::snapshot_manifest`].
#![no_main]
use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    fuzzing::snapshot_manifest(data);
});
