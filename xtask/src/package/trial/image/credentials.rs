//! Certificates for the nodes, and the settings with which a client container authenticates.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;

use super::container::Container;
use super::containerfile::Image;
use crate::commands::stdout_of;

pub const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
const SCRAM_MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";

const STORE_PASSWORD: &str = r"a \ $password";

/// Returns a directory with `kafka.keystore.jks`, `kafka.truststore.jks` and `password`. All nodes
/// and clients share one self-signed certificate, because `keytool` is slow.
pub fn certificates(image: &Image) -> Result<PathBuf> {
    let directory = image.scratch.join("tls");
    if !directory.join("kafka.truststore.jks").exists() {
        let script = r"store='-storetype JKS -storepass:file password -alias kafka'
            keytool -genkeypair $store -keystore kafka.keystore.jks -keypass:file password -keyalg EC \
                -dname CN=kafka -ext san=dns:broker,dns:kafka
            keytool -exportcert $store -keystore kafka.keystore.jks -file certificate
            keytool -importcert $store -keystore kafka.truststore.jks -file certificate -noprompt";
        fs::create_dir_all(&directory)?;
        fs::write(directory.join("password"), format!("{STORE_PASSWORD}\n"))?;
        stdout_of(Command::new("sh").args(["-ec", script]).current_dir(&directory))?;
    }
    Ok(directory)
}

/// Writes a client's settings, and returns the tools' options. `login` has the form
/// `PROTOCOL [MECHANISM USER PASSWORD]`. Only the protocol `SSL` presents a certificate.
pub fn client_options(
    image: &Image,
    client: &Container,
    address: &str,
    login: &str,
) -> Result<String> {
    let words: Vec<&str> = login.splitn(4, ' ').collect();
    let mut lines = vec![format!("security.protocol={}", words[0])];
    if let [_, mechanism, user, password] = words[..] {
        let module = if mechanism == "PLAIN" { PLAIN_MODULE } else { SCRAM_MODULE };
        lines.push(format!("sasl.mechanism={mechanism}"));
        lines.push(format!(
            r#"sasl.jaas.config={module} required username="{user}" password="{password}";"#
        ));
    }
    let stores: &[&str] = match words[0] {
        "SSL" => &["keystore", "truststore"],
        "SASL_SSL" => &["truststore"],
        _ => &[],
    };
    for store in stores {
        let name = format!("kafka.{store}.jks");
        fs::copy(certificates(image)?.join(&name), client.root().join(&name))?;
        lines.push(format!("ssl.{store}.location=/{name}"));
        lines.push(format!("ssl.{store}.password={}", STORE_PASSWORD.replace('\\', r"\\")));
    }
    client.copy_in("/tmp/client.properties", &lines.join("\n"), 0o644)?;
    Ok(format!("--bootstrap-server {address} --command-config /tmp/client.properties"))
}
