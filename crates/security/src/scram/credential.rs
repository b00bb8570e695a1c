//! SCRAM credentials: the keys that a server stores instead of a password.

use std::fmt;

use bytes::Bytes;
use ottla_wire::messages::UserScramCredentialRecord;

use super::mechanism::ScramMechanism;

/// Minimum iteration count that Kafka accepts, both in new credentials and in server challenges.
pub const ITERATIONS_MIN: i32 = 4096;
/// Maximum iteration count that Kafka accepts in new credentials.
pub const ITERATIONS_MAX: i32 = 16_384;
/// Default iteration count used by Kafka's tools.
pub const ITERATIONS_DEFAULT: i32 = 4096;

/// A user's stored keys for one mechanism.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramCredential {
    pub salt: Bytes,
    pub stored_key: Bytes,
    pub server_key: Bytes,
    pub iterations: i32,
}

impl ScramCredential {
    /// Derives the keys from a password. This takes milliseconds of CPU time.
    #[must_use]
    pub fn from_password(
        mechanism: ScramMechanism,
        password: &str,
        salt: &[u8],
        iterations: i32,
    ) -> Self {
        let rounds = u32::try_from(iterations).unwrap_or(0);
        let salted = mechanism.salted(password, salt, rounds);
        Self::from_salted_password(mechanism, &salted, salt, iterations)
    }

    /// Derives the keys from a salted password, which is all that AlterUserScramCredentials carries.
    #[must_use]
    pub fn from_salted_password(
        mechanism: ScramMechanism,
        salted_password: &[u8],
        salt: &[u8],
        iterations: i32,
    ) -> Self {
        let client_key = mechanism.hmac(salted_password, b"Client Key");
        Self {
            salt: Bytes::copy_from_slice(salt),
            stored_key: mechanism.hash(&client_key).into(),
            server_key: mechanism.hmac(salted_password, b"Server Key").into(),
            iterations,
        }
    }

    /// Extracts the credential from a metadata record.
    #[must_use]
    pub fn from_record(record: &UserScramCredentialRecord) -> Self {
        Self {
            salt: record.salt.clone(),
            stored_key: record.stored_key.clone(),
            server_key: record.server_key.clone(),
            iterations: record.iterations,
        }
    }

    /// Returns the metadata record that sets this credential for a user.
    #[must_use]
    pub fn to_record(&self, mechanism: ScramMechanism, user: &str) -> UserScramCredentialRecord {
        UserScramCredentialRecord {
            name: user.to_owned(),
            mechanism: mechanism.code(),
            salt: self.salt.clone(),
            stored_key: self.stored_key.clone(),
            server_key: self.server_key.clone(),
            iterations: self.iterations,
            ..UserScramCredentialRecord::default()
        }
    }
}

/// Omits the keys, which are secret.
impl fmt::Debug for ScramCredential {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("ScramCredential([hidden])")
    }
}
