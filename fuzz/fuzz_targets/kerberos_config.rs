//! See [`fuzzing::kerberos_config`].
#![no_main]
use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    fuzzing::kerberos_config(data);
});
