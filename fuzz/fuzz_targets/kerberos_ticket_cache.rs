//! See [`fuzzing::kerberos_ticket_cache`].
#![no_main]
use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    fuzzing::kerberos_ticket_cache(data);
});
