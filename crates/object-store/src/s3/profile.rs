//! Reads an access key from the shared credentials file. The file is reloaded periodically, because
//! tools refresh temporary keys in it.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::credentials::{access_key, for_signing};
use crate::Environment;
use crate::open_error::OpenError;

/// How long an access key is cached before the file is reloaded.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// A profile in a credentials file.
#[derive(Debug)]
pub(super) struct Profile {
    path: String,
    name: String,
    cached: Mutex<Cached>,
}

#[derive(Debug)]
struct Cached {
    credential: Arc<AwsCredential>,
    read_at: Instant,
}

impl Profile {
    /// Reads the profile. Returns `None` if the default profile has no access key. An explicitly
    /// named profile without a key is an error, so that a different identity is never used instead.
    pub(super) fn open(environment: &Environment) -> Result<Option<Self>, OpenError> {
        let path = environment
            .get("AWS_SHARED_CREDENTIALS_FILE")
            .map(str::to_owned)
            .or_else(|| Some(format!("{}/.aws/credentials", environment.get("HOME")?)));
        let named = environment.get("AWS_PROFILE");
        let name = named.unwrap_or("default").to_owned();
        if let Some(path) = path.clone()
            && let Some(credential) = read(&path, &name)?
        {
            let cached = Cached { credential: Arc::new(credential), read_at: Instant::now() };
            return Ok(Some(Self { path, name, cached: Mutex::new(cached) }));
        }
        match named {
            Some(profile) => Err(OpenError::IncompleteProfile {
                profile: profile.to_owned(),
                path: path.unwrap_or_else(|| "~/.aws/credentials".to_owned()),
            }),
            None => Ok(None),
        }
    }
}

#[async_trait]
impl CredentialProvider for Profile {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let mut cached = self.cached.lock().await;
        if cached.read_at.elapsed() >= REFRESH_INTERVAL {
            let path = self.path.clone();
            let name = self.name.clone();
            // A tool may be rewriting the file. Keep the previous key until the file contains a
            // complete one.
            if let Ok(Ok(Some(renewed))) =
                ottla_world::worker::spawn_blocking(move || read(&path, &name)).await
            {
                cached.credential = Arc::new(renewed);
            }
            cached.read_at = Instant::now();
        }
        Ok(Arc::clone(&cached.credential))
    }
}

fn read(path: &str, name: &str) -> Result<Option<AwsCredential>, OpenError> {
    let text = match std::fs::read_to_string(path) {
        Ok(text) => text,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => {
            return Err(OpenError::UnreadableProfiles { path: path.to_owned(), source: error });
        }
    };
    let values = section(&text, name);
    access_key(|name| values.get(name).copied()).map(for_signing).transpose()
}

/// Returns the values in one `[section]`, keyed by uppercase name.
fn section<'t>(text: &'t str, name: &str) -> BTreeMap<String, &'t str> {
    let mut values = BTreeMap::new();
    let mut is_inside = false;
    for line in text.trim_start_matches('\u{feff}').lines().map(str::trim) {
        if let Some(head) = line.strip_prefix('[') {
            is_inside = head.split(']').next().map(str::trim) == Some(name);
        } else if let Some((key, value)) = line.split_once('=').filter(|_| is_inside) {
            let value = value.split_whitespace().next().unwrap_or_default();
            values.insert(key.trim().to_ascii_uppercase(), value);
        }
    }
    values
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn renewed_key_is_used_and_an_incomplete_file_is_ignored() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let profile_with =
            |id: &str| format!("[default]\naws_access_key_id={id}\naws_secret_access_key=s\n");
        std::fs::write(file.path(), profile_with("first")).expect("written");
        let path = ("AWS_SHARED_CREDENTIALS_FILE", file.path().to_str().expect("UTF-8"));
        let profile = Profile::open(&Environment::new([path])).expect("valid").expect("a key");
        for (text, expected) in [(String::new(), "first"), (profile_with("second"), "second")] {
            std::fs::write(file.path(), text).expect("written");
            tokio::time::advance(REFRESH_INTERVAL).await;
            assert_eq!(profile.get_credential().await.expect("a key").key_id, expected);
        }
    }
}
