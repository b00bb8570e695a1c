//! See [`fuzzing::avro_datum`].
#![no_main]
use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    fuzzing::avro_datum(data);
});
