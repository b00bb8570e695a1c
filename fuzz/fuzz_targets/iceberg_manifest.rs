//! See [`fuzzing::iceberg_manifest`].
#![no_main]
use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    fuzzing::iceberg_manifest(data);
});
