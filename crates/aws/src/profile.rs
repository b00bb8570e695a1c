//! Reads an access key from the shared credentials file. The file is reloaded periodically, because
//! tools refresh temporary keys in it.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Once;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::{Credentials, CredentialsError, Variables};

/// How long an access key is cached before the file is reloaded.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// A profile in a credentials file.
#[derive(Debug)]
pub(crate) struct Profile {
    path: String,
    name: String,
    cached: Mutex<Cached>,
}

#[derive(Debug)]
struct Cached {
    credentials: Credentials,
    read_at: Instant,
}

impl Profile {
    pub(crate) fn open(name: &str, variables: Variables<'_>) -> Result<Self, CredentialsError> {
        let incomplete = |path: &str| CredentialsError::IncompleteProfile {
            profile: name.to_owned(),
            path: path.to_owned(),
        };
        let home = variables("HOME").or_else(|| variables("USERPROFILE"));
        let path = variables("AWS_SHARED_CREDENTIALS_FILE")
            .or_else(|| Some(format!("{}/.aws/credentials", home?)))
            .ok_or_else(|| incomplete("~/.aws/credentials"))?;
        let credentials = read(&path, name)?.ok_or_else(|| incomplete(&path))?;
        let cached = Mutex::new(Cached { credentials, read_at: Instant::now() });
        Ok(Self { path, name: name.to_owned(), cached })
    }

    pub(crate) async fn credentials(&self) -> Credentials {
        let mut cached = self.cached.lock().await;
        if cached.read_at.elapsed() >= REFRESH_INTERVAL {
            let path = self.path.clone();
            let name = self.name.clone();
            // A tool may be rewriting the file. Keep the previous key until the file contains a
            // complete one.
            if let Ok(Ok(Some(renewed))) =
                tokio::task::spawn_blocking(move || read(&path, &name)).await
            {
                cached.credentials = renewed;
            }
            cached.read_at = Instant::now();
        }
        cached.credentials.clone()
    }
}

fn read(path: &str, name: &str) -> Result<Option<Credentials>, CredentialsError> {
    let text = match std::fs::read_to_string(path) {
        Ok(text) => text,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(source) => return Err(CredentialsError::Unreadable { path: path.to_owned(), source }),
    };
    let values = section(&text, name);
    if ["ROLE_ARN", "CREDENTIAL_PROCESS"].iter().any(|key| values.contains_key(*key)) {
        static WARNING: Once = Once::new();
        WARNING.call_once(|| {
            tracing::warn!(profile = name, "role_arn and credential_process are not supported, so another AWS identity may be used");
        });
    }
    Credentials::from_variables(&|name| values.get(name).copied().map(str::to_owned))
        .map(Credentials::checked)
        .transpose()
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
