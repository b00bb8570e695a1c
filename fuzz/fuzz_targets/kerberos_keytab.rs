//! See [`fuzzing::kerberos_keytab`].
#![no_main]
use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    fuzzing::kerberos_keytab(data);
});
