//! Config providers, which resolve placeholders such as `${file:/run/secrets/db:password}` when a
//! server or connector starts. Resolved values are never stored. Errors are messages for the user.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use fancy_regex::Regex;

/// Settings by name.
type Properties = BTreeMap<String, String>;

/// Resolves the placeholders in a server's settings with the providers that those settings define,
/// then removes the providers' own settings.
///
/// # Errors
/// See [`ConfigProviders::new`] and [`ConfigProviders::resolve`].
pub fn look_up(settings: &mut Properties) -> Result<(), String> {
    let providers = ConfigProviders::new(settings)?;
    if !providers.0.is_empty() {
        *settings = providers.resolve(settings)?;
        settings.retain(|key, _| !key.starts_with("config.providers."));
    }
    Ok(())
}

enum Provider {
    /// Looks up keys in a properties file.
    File { allowed: Vec<PathBuf> },
    /// Reads files in a directory.
    Directory { allowed: Vec<PathBuf> },
    /// Reads environment variables.
    Environment { allowed: Option<Regex> },
}

/// The configured providers, by name.
#[derive(Default)]
pub struct ConfigProviders(BTreeMap<String, Provider>);

impl ConfigProviders {
    /// Reads `config.providers` and the settings of each provider.
    ///
    /// # Errors
    /// Fails if a class is not one of Kafka's three built-in providers, or if an allowlist pattern
    /// is invalid.
    pub fn new(properties: &Properties) -> Result<Self, String> {
        let names = properties.get("config.providers").map(String::as_str).unwrap_or_default();
        let names = names.split(',').map(str::trim).filter(|name| !name.is_empty());
        let providers = names.map(|name| {
            let own = |key: &str| {
                properties.get(&format!("config.providers.{name}.{key}")).map(String::as_str)
            };
            let class = own("class").unwrap_or_default();
            let paths = own("param.allowed.paths")
                .unwrap_or_default()
                .split(',')
                .map(str::trim)
                .filter(|path| !path.is_empty());
            let allowed = paths.map(PathBuf::from).collect();
            let provider = match class.rsplit('.').next().unwrap_or_default() {
                "FileConfigProvider" => Provider::File { allowed },
                "DirectoryConfigProvider" => Provider::Directory { allowed },
                "EnvVarConfigProvider" => Provider::Environment {
                    allowed: match own("param.allowlist.pattern") {
                        None => None,
                        Some(pattern) => {
                            let regex = Regex::new(&format!("\\A(?:{pattern})\\z"));
                            Some(regex.map_err(|error| format!("Invalid regex: {error}"))?)
                        }
                    },
                },
                _ => {
                    return Err(format!(
                        "Invalid value {class} for configuration \
                         config.providers.{name}.class: Class {class} could not be found. The \
                         supported classes are FileConfigProvider, DirectoryConfigProvider and \
                         EnvVarConfigProvider"
                    ));
                }
            };
            Ok((name.to_owned(), provider))
        });
        Ok(Self(providers.collect::<Result<_, _>>()?))
    }

    /// Returns the properties with their placeholders resolved. As in Kafka, placeholders with an
    /// unknown provider or key are left unchanged.
    ///
    /// # Errors
    /// Fails if a file cannot be read or parsed, or is outside the allowed paths.
    pub fn resolve(&self, properties: &Properties) -> Result<Properties, String> {
        if self.0.is_empty() {
            return Ok(properties.clone());
        }
        properties
            .iter()
            .map(|(key, value)| Ok((key.clone(), self.resolve_value(value)?)))
            .collect()
    }

    fn resolve_value(&self, text: &str) -> Result<String, String> {
        let mut out = String::new();
        let mut rest = text;
        while let Some(start) = rest.find("${") {
            let Some(end) = rest[start..].find('}').map(|end| start + end) else { break };
            out.push_str(&rest[..start]);
            let variable = &rest[start + 2..end];
            match self.look_up(variable)? {
                Some(value) => out.push_str(&value),
                None => out.push_str(&rest[start..=end]),
            }
            rest = &rest[end + 1..];
        }
        out.push_str(rest);
        Ok(out)
    }

    fn look_up(&self, variable: &str) -> Result<Option<String>, String> {
        let Some((name, rest)) = variable.split_once(':') else { return Ok(None) };
        let (path, key) = rest.rsplit_once(':').unwrap_or(("", rest));
        match self.0.get(name) {
            None => Ok(None),
            Some(Provider::File { allowed }) => {
                let bytes = read(Path::new(path), allowed)?;
                let entries = ottla_text_files::properties::read(&bytes)
                    .map_err(|error| format!("{path}: {error}"))?;
                Ok(entries.into_iter().rfind(|entry| entry.key == key).map(|entry| entry.value))
            }
            Some(Provider::Directory { allowed }) => {
                let file = Path::new(path).join(key);
                // The key must name a file directly inside the directory.
                if key.contains('/') || !file.is_file() {
                    return Ok(None);
                }
                let bytes = read(&file, allowed)?;
                Ok(Some(String::from_utf8_lossy(&bytes).into_owned()))
            }
            Some(Provider::Environment { allowed }) => {
                let is_allowed = |regex: &Regex| regex.is_match(key).unwrap_or(false);
                let is_allowed = allowed.as_ref().is_none_or(is_allowed);
                Ok(if is_allowed { std::env::var(key).ok() } else { None })
            }
        }
    }
}

fn read(path: &Path, allowed: &[PathBuf]) -> Result<Vec<u8>, String> {
    let failed = |detail: String| format!("Could not read {}: {detail}", path.display());
    let real = path.canonicalize().map_err(|error| failed(error.to_string()))?;
    let is_inside =
        |allowed: &PathBuf| allowed.canonicalize().is_ok_and(|allowed| real.starts_with(allowed));
    if !allowed.is_empty() && !allowed.iter().any(is_inside) {
        return Err(failed("the path is not in allowed.paths".to_owned()));
    }
    std::fs::read(&real).map_err(|error| failed(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn properties(pairs: &[(&str, String)]) -> Properties {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), value.clone())).collect()
    }

    #[test]
    fn variables_are_looked_up_within_allowed_paths() {
        let directory = tempfile::tempdir().expect("a directory");
        let secrets = directory.path().join("secrets");
        std::fs::create_dir(&secrets).expect("created");
        std::fs::write(secrets.join("db.properties"), "password=s3\nuser=me\n")
            .expect("the write succeeds");
        std::fs::write(directory.path().join("outside.properties"), "a=b\n")
            .expect("the write succeeds");
        let path = |name: &str| directory.path().join(name).display().to_string();
        let providers = ConfigProviders::new(&properties(&[
            ("config.providers", "file,dir".to_owned()),
            (
                "config.providers.file.class",
                "org.apache.kafka.common.config.provider.FileConfigProvider".to_owned(),
            ),
            ("config.providers.file.param.allowed.paths", path("secrets")),
            ("config.providers.dir.class", "DirectoryConfigProvider".to_owned()),
        ]));
        let providers = providers.expect("valid");
        let resolve = |text: String| {
            let resolved = providers.resolve(&properties(&[("k", text)]));
            resolved.map(|resolved| resolved["k"].clone())
        };
        let file = path("secrets/db.properties");
        assert_eq!(
            resolve(format!("${{file:{file}:user}}:${{file:{file}:password}}!")),
            Ok("me:s3!".to_owned())
        );
        assert_eq!(
            resolve(format!("${{dir:{}:outside.properties}}", path(""))),
            Ok("a=b\n".to_owned())
        );
        for unknown in ["${env:HOME}", "${dir:/:none}", "${x", "$5"] {
            assert_eq!(resolve(unknown.to_owned()), Ok(unknown.to_owned()));
        }
        assert!(resolve(format!("${{file:{}:a}}", path("outside.properties"))).is_err());
    }

    #[test]
    fn provider_settings_are_removed_after_resolution() {
        let directory = tempfile::tempdir().expect("a directory");
        std::fs::write(directory.path().join("password"), "s3").expect("the write succeeds");
        let mut settings = properties(&[
            ("config.providers", "dir".to_owned()),
            ("config.providers.dir.class", "DirectoryConfigProvider".to_owned()),
            ("k", format!("${{dir:{}:password}}", directory.path().display())),
        ]);
        look_up(&mut settings).expect("the file exists");
        let expected = [("config.providers", "dir".to_owned()), ("k", "s3".to_owned())];
        assert_eq!(settings, properties(&expected));
    }

    #[test]
    fn file_provider_decodes_windows_files() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("db");
        let content = "\u{feff}user=me\r\npassword=s3\r\n";
        std::fs::write(&file, content).expect("the write succeeds");
        let mut settings = properties(&[
            ("config.providers", "file,dir".to_owned()),
            ("config.providers.file.class", "FileConfigProvider".to_owned()),
            ("config.providers.dir.class", "DirectoryConfigProvider".to_owned()),
            ("login", format!("${{file:{0}:user}}:${{file:{0}:password}}", file.display())),
            ("verbatim", format!("${{dir:{}:db}}", directory.path().display())),
        ]);
        look_up(&mut settings).expect("a readable file");
        assert_eq!(settings["login"], "me:s3");
        assert_eq!(settings["verbatim"], content);
    }
}
