//! A password file that is reloaded when it changes.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use ottla_security::jaas::LoginModule;
use parking_lot::Mutex;

use super::password::Password;
use super::warn_if_readable;

/// Kafka Connect's login module, whose file format is `name=password`.
const APACHE_MODULE: &str =
    "org.apache.kafka.connect.rest.basic.auth.extension.PropertyFileLoginModule";
/// The suffix shared by the current and former class names of Jetty's login module. Its file format
/// is `name: password, role, role`.
const JETTY_MODULE_SUFFIX: &str = ".jaas.spi.PropertyFileLoginModule";

/// How long to wait before retrying a file that failed to load, even if it looks unchanged.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

/// A user's password and roles.
#[derive(Clone, PartialEq, Eq)]
struct User {
    password: Password,
    roles: Vec<String>,
}

type ByName = Arc<BTreeMap<String, User>>;

/// The file's modification time and size, if available.
type Version = Option<(SystemTime, u64)>;

struct State {
    /// The version from which `users` were read.
    version: Version,
    users: ByName,
    /// The latest reload, if it failed.
    failure: Option<ReloadFailure>,
}

#[derive(Clone, Copy)]
struct ReloadFailure {
    version: Version,
    retry_at: Instant,
    warned_at: Instant,
}

pub(super) struct Users {
    path: PathBuf,
    has_roles: bool,
    state: Mutex<State>,
}

/// Omits the passwords.
impl fmt::Debug for Users {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("Users").field(&self.path).finish()
    }
}

impl Users {
    /// Reads the file specified by a login module.
    pub fn from_module(module: &LoginModule) -> Result<Self, String> {
        let class = module.class.trim();
        let has_roles =
            class.starts_with("org.eclipse.jetty.") && class.ends_with(JETTY_MODULE_SUFFIX);
        if !has_roles && class != APACHE_MODULE {
            return Err(format!(
                "the login module {class} is not supported\n  hint: use {APACHE_MODULE} or \
                 org.eclipse.jetty{JETTY_MODULE_SUFFIX}"
            ));
        }
        let path = module.option("file").map(str::trim).filter(|path| !path.is_empty());
        let path = PathBuf::from(path.ok_or("Property Credentials file must be specified")?);
        warn_if_readable(&path);
        // The version is taken first, so that a change during the read causes a reload.
        let version = modified(&path);
        let read = read(&path, has_roles)?;
        if read.is_empty() {
            // Kafka would accept any credentials in this case.
            return Err(format!(
                "{}: the file has no users, so nobody could log in",
                path.display()
            ));
        }
        let state = State { version, users: Arc::new(read), failure: None };
        Ok(Self { path, has_roles, state: Mutex::new(state) })
    }

    /// Returns the user's roles if the password is correct.
    pub fn roles(&self, name: &str, password: &str) -> Option<Vec<String>> {
        let users = self.current(Instant::now());
        match users.get(name) {
            Some(user) => user.password.matches(password).then(|| user.roles.clone()),
            None => {
                // Make an unknown username take as long as a wrong password.
                let _ = Password::plain("").matches(password);
                None
            }
        }
    }

    fn current(&self, now: Instant) -> ByName {
        let mut state = self.state.lock();
        let version = modified(&self.path);
        let needs_reload = match state.failure {
            Some(failure) => failure.version != version || now >= failure.retry_at,
            None => state.version != version,
        };
        if needs_reload {
            self.reload(&mut state, version, now);
        }
        Arc::clone(&state.users)
    }

    fn reload(&self, state: &mut State, version: Version, now: Instant) {
        match read(&self.path, self.has_roles) {
            Ok(users) => *state = State { version, users: Arc::new(users), failure: None },
            Err(problem) => {
                let warned_at = match state.failure {
                    Some(failure) if now < failure.warned_at + WARNING_INTERVAL => {
                        failure.warned_at
                    }
                    _ => {
                        tracing::warn!(
                            problem,
                            "cannot reload the password file, the previous users stay in use"
                        );
                        now
                    }
                };
                state.failure =
                    Some(ReloadFailure { version, retry_at: now + RETRY_INTERVAL, warned_at });
            }
        }
    }
}

/// Returns the modification time and size. The size detects a file that is truncated and rewritten
/// within one clock tick.
fn modified(path: &Path) -> Option<(SystemTime, u64)> {
    let file = std::fs::metadata(path).ok()?;
    Some((file.modified().ok()?, file.len()))
}

fn read(path: &Path, has_roles: bool) -> Result<BTreeMap<String, User>, String> {
    let failed = |problem: &dyn fmt::Display| format!("{}: {problem}", path.display());
    let bytes = std::fs::read(path).map_err(|error| failed(&error))?;
    let entries = ottla_text_files::properties::read(&bytes).map_err(|error| failed(&error))?;
    let user = |value: &str| -> Result<User, String> {
        if !has_roles {
            return Ok(User { password: Password::plain(value), roles: Vec::new() });
        }
        let mut parts = value.split(',').map(str::trim);
        let password = Password::parse(parts.next().unwrap_or_default())?;
        Ok(User {
            password,
            roles: parts.filter(|role| !role.is_empty()).map(str::to_owned).collect(),
        })
    };
    let users = entries.into_iter().map(|entry| match user(&entry.value) {
        Ok(user) => Ok((entry.key, user)),
        Err(problem) => Err(failed(&format_args!("user {}: {problem}", entry.key))),
    });
    users.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_reload_is_retried_although_the_file_looks_unchanged() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("users");
        let write = |text: &str| {
            std::fs::write(&path, text).expect("the file is written");
            let file = std::fs::File::options().append(true).open(&path).expect("the file opens");
            file.set_modified(SystemTime::UNIX_EPOCH + Duration::from_hours(24))
                .expect("the time is set");
        };
        write("ann: secret\n");
        let loaded = Arc::new(read(&path, true).expect("a valid file"));
        let state = State { version: modified(&path), users: loaded, failure: None };
        let users = Users { path: path.clone(), has_roles: true, state: Mutex::new(state) };

        let now = Instant::now();
        write("bob: CRYPT:xyz\n");
        assert!(users.current(now).contains_key("ann"));
        assert!(users.current(now + RETRY_INTERVAL).contains_key("ann"));
        assert_eq!(users.state.lock().failure.map(|failure| failure.warned_at), Some(now));

        // The size and modification time stay the same, as they would after a transient read error.
        write("bob: secret123\n");
        assert!(users.current(now + RETRY_INTERVAL).contains_key("ann"));
        let current = users.current(now + 2 * RETRY_INTERVAL);
        assert_eq!(current.keys().collect::<Vec<_>>(), ["bob"]);
    }
}
