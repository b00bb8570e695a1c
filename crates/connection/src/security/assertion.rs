//! JWT assertions for the OAuth token endpoint, either read from a file or signed with a private
//! key.
#![expect(clippy::disallowed_types, reason = "OAuth is not simulated")]

use std::fs;

use ottla_clock::{Clock as _, OsRandom, Random as _, SystemClock};
use ottla_security::oauth::AssertionSource;
use ring::rand::SystemRandom;

/// Reads or creates an assertion.
pub(super) fn assertion(source: &AssertionSource) -> Result<String, String> {
    let signer = match source {
        AssertionSource::File(path) => return Ok(read(path)?.trim().to_owned()),
        AssertionSource::Signed(signer) => signer,
    };
    let key = read(&signer.key_file)?;
    let template = signer.template_file.as_deref().map(read).transpose()?;
    let id = format!("{:016x}{:016x}", OsRandom.next_u64(), OsRandom.next_u64());
    let now_ms = SystemClock::new().now_ms();
    let signed = signer.sign(&key, template.as_deref(), now_ms, &id, &SystemRandom::new());
    signed.map_err(|error| error.to_string())
}

fn read(path: &str) -> Result<String, String> {
    fs::read_to_string(path).map_err(|error| format!("cannot read {path}: {error}"))
}
