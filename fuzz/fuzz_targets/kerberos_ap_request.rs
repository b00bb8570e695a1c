//! See [`fuzzing::kerberos_ap_request`].
#![no_main]
use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    fuzzing::kerberos_ap_request(data);
});
