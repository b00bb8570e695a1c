//! Reads the JAAS file specified in `KAFKA_OPTS`, the variable that Kafka's scripts pass to the
//! JVM.

use std::path::Path;

use ottla_connection::security::kerberos::environment::jaas_property;
use ottla_http_server::StartError;
use ottla_security::jaas::{LoginFile, system_property};
use ottla_world::Disk;
use ottla_world::disk::read_file;

/// The Java system property that specifies the file.
const PROPERTY: &str = "java.security.auth.login.config";

const FILE_BYTES_MAX: u64 = 1 << 20;

/// Reads the JAAS file, if one is specified.
///
/// # Errors
/// The file cannot be read or parsed.
pub(crate) fn read(disk: &dyn Disk) -> Result<Option<LoginFile>, StartError> {
    let options = std::env::var("KAFKA_OPTS").unwrap_or_default();
    let Some(path) = file_path(&options) else { return Ok(None) };
    let failed = |detail: &dyn std::fmt::Display| {
        StartError::new(format!("cannot read the JAAS file {path}"), detail)
            .hint(format!("correct -D{PROPERTY} in KAFKA_OPTS, or remove it"))
    };
    let bytes =
        read_file(disk, Path::new(&path), FILE_BYTES_MAX).map_err(|error| failed(&error))?;
    let text = String::from_utf8(bytes).map_err(|_| failed(&"the file is not valid UTF-8"))?;
    let file = LoginFile::parse(&text).map_err(|error| failed(&error))?;
    Ok(Some(file.with_properties(jaas_property)))
}

/// Returns the path of the file. In Java, `==` means that no other file is used.
fn file_path(options: &str) -> Option<String> {
    let value = system_property(PROPERTY, options)?;
    let value = value.strip_prefix('=').unwrap_or(&value);
    Some(value.strip_prefix("file:").unwrap_or(value).trim_matches('\'').to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jaas_file_is_found_in_java_options() {
        for (options, expected) in [
            (
                "-Djava.security.auth.login.config=/etc/kafka/jaas.conf",
                Some("/etc/kafka/jaas.conf"),
            ),
            (
                "-Xmx1g -Djava.security.auth.login.config=/a -Djava.security.auth.login.config==/b",
                Some("/b"),
            ),
            ("-Djava.security.auth.login.config=file:/a", Some("/a")),
            ("-Djava.security.auth.login.configs=/a", None),
            (r#"-Djava.security.auth.login.config="/my files/a""#, Some("/my files/a")),
            ("", None),
        ] {
            assert_eq!(file_path(options).as_deref(), expected, "{options}");
        }
    }
}
