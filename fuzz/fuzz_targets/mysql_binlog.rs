//! See [`fuzzing::mysql_binlog`].
#![no_main]
use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    fuzzing::mysql_binlog(data);
});
