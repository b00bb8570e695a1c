//! A file with users, which is read again once it has changed.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use ottla_security::jaas::LoginModule;
use parking_lot::Mutex;

use super::password::Password;
use super::warn_if_readable;

/// Login module of the file in Kafka Connect: `name=password`.
const OF_APACHE: &str =
    "org.apache.kafka.connect.rest.basic.auth.extension.PropertyFileLoginModule";
/// End of the names that Jetty's module had over time: `name: password, role, role`.
const OF_JETTY: &str = ".jaas.spi.PropertyFileLoginModule";

/// Password and roles of a user.
#[derive(Clone, PartialEq, Eq)]
struct User {
    password: Password,
    roles: Vec<String>,
}

type ByName = Arc<BTreeMap<String, User>>;

pub(super) struct Users {
    path: PathBuf,
    has_roles: bool,
    /// The modification time and size of the file, and the users that were read from it.
    read: Mutex<(Option<(SystemTime, u64)>, ByName)>,
}

/// Shows no passwords.
impl fmt::Debug for Users {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("Users").field(&self.path).finish()
    }
}

impl Users {
    /// Reads the file that a login module names.
    pub fn of_module(module: &LoginModule) -> Result<Self, String> {
        let class = module.class.trim();
        let has_roles = class.starts_with("org.eclipse.jetty.") && class.ends_with(OF_JETTY);
        if !has_roles && class != OF_APACHE {
            return Err(format!(
                "the login module {class} is not served\n  hint: {OF_APACHE} and org.eclipse.jetty{OF_JETTY} are"
            ));
        }
        let path = module.option("file").map(str::trim).filter(|path| !path.is_empty());
        let path = PathBuf::from(path.ok_or("Property Credentials file must be specified")?);
        warn_if_readable(&path);
        let read = read(&path, has_roles)?;
        if read.is_empty() {
            // Kafka accepts any credentials then.
            return Err(format!(
                "{}: the file has no users, so nobody could log in",
                path.display()
            ));
        }
        Ok(Self { read: Mutex::new((modified(&path), Arc::new(read))), path, has_roles })
    }

    /// Roles of a user with the right password.
    pub fn roles(&self, name: &str, password: &str) -> Option<Vec<String>> {
        let users = self.current();
        match users.get(name) {
            Some(user) => user.password.is(password).then(|| user.roles.clone()),
            None => {
                // An unknown name takes as long as a wrong password.
                let _ = Password::plain("").is(password);
                None
            }
        }
    }

    fn current(&self) -> ByName {
        let modified = modified(&self.path);
        let mut known = self.read.lock();
        if known.0 != modified {
            known.0 = modified;
            match read(&self.path, self.has_roles) {
                Ok(users) => known.1 = Arc::new(users),
                Err(problem) => tracing::warn!(
                    problem,
                    "cannot reload the file of users, the previous users stay in use"
                ),
            }
        }
        Arc::clone(&known.1)
    }
}

/// The size tells a file that was truncated from the same file once it is rewritten, within one tick of the clock.
fn modified(path: &Path) -> Option<(SystemTime, u64)> {
    let file = std::fs::metadata(path).ok()?;
    Some((file.modified().ok()?, file.len()))
}

fn read(path: &Path, has_roles: bool) -> Result<BTreeMap<String, User>, String> {
    let failed = |problem: &dyn fmt::Display| format!("{}: {problem}", path.display());
    let bytes = std::fs::read(path).map_err(|error| failed(&error))?;
    let text = ottla_text_files::decode(&bytes).map_err(|mistake| failed(&mistake))?;
    let entries = ottla_text_files::properties::parse(&text).map_err(|mistake| failed(&mistake))?;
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
