//! Basic authentication (RFC 7617), configured with a JAAS file as in Apache's and Confluent's
//! servers.
//!
//! The JAAS file has a login module for each context, and the module points to a password file.

mod password;
mod users;

use std::path::Path;

use axum::http::header::AUTHORIZATION;
use axum::http::{HeaderMap, HeaderValue};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_security::jaas::LoginFile;

use crate::ConfigError;
use users::Users;

/// The setting for the JAAS file's path. Java servers take it as a system property.
const LOGIN_FILE: &str = "java.security.auth.login.config";

/// Roles that may send requests.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Roles {
    /// Any authenticated user. Selected by `**`, or by a server that has no roles.
    None,
    /// Any user with at least one role. Selected by `*`.
    Any,
    Named(Vec<String>),
}

/// A server's users and required roles.
#[derive(Debug)]
pub struct BasicAuth {
    context: String,
    users: Users,
    roles: Roles,
    /// Paths exempt from authentication. `*` matches any characters.
    open_paths: Vec<String>,
}

/// The reason a request was denied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessError {
    /// 401: the credentials are missing or invalid.
    Unauthorized,
    /// 403: the user lacks a role.
    Forbidden,
}

impl BasicAuth {
    /// Loads the users of a JAAS context. `file` is the value of [`LOGIN_FILE`].
    ///
    /// # Errors
    /// Fails if a file cannot be read or the login module is not supported.
    pub fn load(context: &str, file: Option<&str>) -> Result<Self, ConfigError> {
        let path = file.map(str::trim).filter(|path| !path.is_empty()).ok_or_else(|| {
            ConfigError(format!(
                "authentication needs a JAAS file with the context {context}\n  hint: set \
                 {LOGIN_FILE} to its path, here or with -D{LOGIN_FILE}=… in KAFKA_OPTS"
            ))
        })?;
        let failed = |problem: &dyn std::fmt::Display| {
            ConfigError(format!("{LOGIN_FILE}: {path}: {problem}"))
        };
        let text = std::fs::read_to_string(path).map_err(|error| failed(&error))?;
        let file = LoginFile::parse(&text).map_err(|error| failed(&error))?;
        let users = match file.modules(context) {
            [module] => Users::from_module(module).map_err(|problem| failed(&problem))?,
            [] => return Err(failed(&format_args!("the file has no context {context}"))),
            _ => {
                return Err(failed(&format_args!(
                    "{context} has several login modules, but only one is supported"
                )));
            }
        };
        Ok(Self { context: context.to_owned(), users, roles: Roles::None, open_paths: Vec::new() })
    }

    /// Allows only users with one of these roles. `**` matches every user, and `*` matches every
    /// user who has a role.
    #[must_use]
    pub fn with_roles(self, roles: &[String]) -> Self {
        let has = |requested: &str| roles.iter().any(|role| role == requested);
        let roles = match (has("**"), has("*")) {
            (true, _) => Roles::None,
            (_, true) => Roles::Any,
            _ => Roles::Named(roles.to_vec()),
        };
        Self { roles, ..self }
    }

    /// Exempts paths from authentication. `/a` matches only that path, and `/a/*` also matches
    /// everything below it.
    #[must_use]
    pub fn with_open_paths(self, paths: &[String]) -> Self {
        Self { open_paths: paths.to_vec(), ..self }
    }

    /// Returns whether a path is exempt from authentication.
    #[must_use]
    pub fn is_open(&self, path: &str) -> bool {
        self.open_paths
            .iter()
            .any(|open| open.strip_suffix("/*") == Some(path) || matches(open, path))
    }

    /// Authenticates a request and returns the username.
    ///
    /// # Errors
    /// Fails if the credentials are missing or invalid, or if the user has no permitted role.
    pub fn user(&self, headers: &HeaderMap) -> Result<String, AccessError> {
        let (name, password) = credentials(headers).ok_or(AccessError::Unauthorized)?;
        let roles = self.users.roles(&name, &password).ok_or(AccessError::Unauthorized)?;
        let is_allowed = match &self.roles {
            Roles::None => true,
            Roles::Any => !roles.is_empty(),
            Roles::Named(allowed) => roles.iter().any(|role| allowed.contains(role)),
        };
        if is_allowed { Ok(name) } else { Err(AccessError::Forbidden) }
    }

    /// Returns the `WWW-Authenticate` value that makes a browser prompt for credentials.
    #[must_use]
    pub fn challenge(&self) -> HeaderValue {
        let realm = self.context.replace(['"', '\\'], "");
        HeaderValue::from_bytes(format!("Basic realm=\"{realm}\"").as_bytes())
            .unwrap_or(HeaderValue::from_static("Basic"))
    }
}

/// Returns the unverified username in a request.
pub(crate) fn claimed_user(headers: &HeaderMap) -> Option<String> {
    credentials(headers).map(|(name, _)| name)
}

/// Extracts the username and password from a request.
fn credentials(headers: &HeaderMap) -> Option<(String, String)> {
    let (scheme, encoded) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }
    let text = String::from_utf8(STANDARD.decode(encoded.trim()).ok()?).ok()?;
    let (name, password) = text.split_once(':')?;
    // RFC 7617 forbids control characters. A line break could be used to forge audit log entries.
    let is_name = !name.is_empty() && !name.contains(char::is_control);
    is_name.then(|| (name.to_owned(), password.to_owned()))
}

/// Returns whether `text` matches a pattern in which `*` matches any characters.
fn matches(pattern: &str, text: &str) -> bool {
    match pattern.split_once('*') {
        None => pattern == text,
        Some((start, rest)) => text.strip_prefix(start).is_some_and(|text| {
            let mut ends = text.char_indices().map(|(at, _)| at).chain([text.len()]);
            ends.any(|at| matches(rest, &text[at..]))
        }),
    }
}

/// Builds an `Authorization` value from the `username` and `password` in a properties file.
///
/// # Errors
/// Fails if the file cannot be read or lacks either property.
pub fn authorization_from_file(path: &str) -> Result<HeaderValue, ConfigError> {
    let failed = |problem: &dyn std::fmt::Display| ConfigError(format!("{path}: {problem}"));
    let bytes = std::fs::read(path).map_err(|error| failed(&error))?;
    let entries = ottla_text_files::properties::read(&bytes).map_err(|error| failed(&error))?;
    let value =
        |key: &str| entries.iter().rfind(|entry| entry.key == key).map(|entry| &entry.value);
    let (Some(name), Some(password)) = (value("username"), value("password")) else {
        return Err(failed(&"Provided credentials file doesn't provide username and password"));
    };
    Ok(authorization(name, password))
}

/// Builds the `Authorization` value for a user.
pub(crate) fn authorization(name: &str, password: &str) -> HeaderValue {
    let value = format!("Basic {}", STANDARD.encode(format!("{name}:{password}")));
    let mut value = HeaderValue::try_from(value).expect("Base64 is valid in a header");
    value.set_sensitive(true);
    value
}

/// Logs a warning if a file containing secrets is readable by other users on this machine.
fn warn_if_readable(path: &Path) {
    use std::os::unix::fs::PermissionsExt as _;
    if std::fs::metadata(path).is_ok_and(|file| file.permissions().mode() & 0o044 != 0) {
        tracing::warn!(path = %path.display(), "other users of this machine can read the passwords in this file: chmod 600");
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const JETTY: &str = "org.eclipse.jetty.jaas.spi.PropertyFileLoginModule";
    const APACHE: &str =
        "org.apache.kafka.connect.rest.basic.auth.extension.PropertyFileLoginModule";

    fn login(class: &str, users: &str) -> (tempfile::TempDir, Result<BasicAuth, ConfigError>) {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let jaas = directory.path().join("jaas.conf");
        let file = directory.path().join("users");
        fs::write(&file, users).expect("written");
        let text =
            format!("Realm {{ {class} required file=\"{}\" debug=\"false\"; }};", file.display());
        fs::write(&jaas, text).expect("written");
        let login = BasicAuth::load("Realm", jaas.to_str());
        (directory, login)
    }

    fn shown(text: &str) -> HeaderMap {
        let value = format!("Basic {}", STANDARD.encode(text));
        [(AUTHORIZATION, HeaderValue::from_str(&value).expect("ASCII"))].into_iter().collect()
    }

    #[test]
    fn users_need_their_password_and_a_role() {
        let (_directory, login) = login(
            JETTY,
            "alice: secret,admin\nbob: p:w\nmd5: MD5:5ebe2294ecd0e0f08eab7690d2a6ee69,user\n",
        );
        let login = login.expect("valid");
        let result = |login: &BasicAuth, text: &str| login.user(&shown(text));
        assert_eq!(result(&login, "alice:secret"), Ok("alice".to_owned()));
        assert_eq!(result(&login, "bob:p:w"), Ok("bob".to_owned()));
        assert_eq!(result(&login, "md5:secret"), Ok("md5".to_owned()));
        for wrong in
            ["alice:secre", "alice:secret,admin", "carol:secret", "alice", ":secret", "alice:"]
        {
            assert_eq!(result(&login, wrong), Err(AccessError::Unauthorized), "{wrong}");
        }
        assert_eq!(login.user(&HeaderMap::new()), Err(AccessError::Unauthorized));
        assert_eq!(claimed_user(&shown("eve:x")).as_deref(), Some("eve"));
        assert_eq!(claimed_user(&shown("eve\nadmin:x")), None, "a newline could forge a log entry");
        let login = login.with_roles(&["*".to_owned()]);
        assert_eq!(result(&login, "bob:p:w"), Err(AccessError::Forbidden));
        let login = login.with_roles(&["admin".to_owned(), "other".to_owned()]);
        assert_eq!(result(&login, "alice:secret"), Ok("alice".to_owned()));
        assert_eq!(result(&login, "md5:secret"), Err(AccessError::Forbidden));
        assert_eq!(login.challenge(), "Basic realm=\"Realm\"");
        let login =
            login.with_open_paths(&["/".to_owned(), "/v1/*".to_owned(), "*.css".to_owned()]);
        for (path, is_open) in [
            ("/", true),
            ("/v1", true),
            ("/v1/id", true),
            ("/v10", false),
            ("/a.css", true),
            ("/a", false),
        ] {
            assert_eq!(login.is_open(path), is_open, "{path}");
        }
    }

    #[test]
    fn apaches_file_has_no_roles() {
        let (directory, login) = login(APACHE, "alice=se,cret\n");
        let login = login.expect("valid");
        assert_eq!(login.user(&shown("alice:se,cret")), Ok("alice".to_owned()));
        assert!(!format!("{login:?}").contains("cret"), "passwords stay out of logs");
        let client = directory.path().join("client");
        fs::write(&client, "username=alice\npassword=se,cret\n").expect("written");
        let client = authorization_from_file(&client.display().to_string()).expect("valid");
        assert_eq!(
            login.user(&[(AUTHORIZATION, client)].into_iter().collect()),
            Ok("alice".to_owned())
        );
        // A changed file takes effect immediately.
        let file = directory.path().join("users");
        fs::write(&file, "alice=another\n").expect("written");
        let later = std::time::SystemTime::now() + std::time::Duration::from_secs(5);
        fs::File::options()
            .append(true)
            .open(&file)
            .and_then(|file| file.set_modified(later))
            .expect("the modification time is set");
        assert_eq!(login.user(&shown("alice:another")), Ok("alice".to_owned()));
        assert_eq!(login.user(&shown("alice:se,cret")), Err(AccessError::Unauthorized));
    }

    #[test]
    fn last_user_can_be_removed() {
        let (directory, login) = login(APACHE, "alice=secret\n");
        let login = login.expect("a valid file");
        fs::write(directory.path().join("users"), "# nobody\n").expect("written");
        assert_eq!(login.user(&shown("alice:secret")), Err(AccessError::Unauthorized));
    }

    #[test]
    fn files_that_would_let_everybody_in_are_rejected() {
        assert!(login(APACHE, "# nobody\n").1.is_err());
        assert!(login("com.acme.LdapLoginModule", "a=b").1.is_err());
        assert!(login(JETTY, "a: CRYPT:xyz").1.is_err());
        assert!(BasicAuth::load("Realm", None).is_err());
        let (directory, _) = login(JETTY, "a: b");
        let path = directory.path().join("jaas.conf");
        assert!(BasicAuth::load("Other", path.to_str()).is_err());
    }
}
