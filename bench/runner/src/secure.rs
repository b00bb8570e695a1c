//! F3: producing and fetching over TLS 1.3 with Kafka's own tools.

use super::fetch::{TopicReader, filled};
use super::produce::{Acks, delete_topic, load_batches_through, warm_up};
use super::server::{Ports, ServerPair, Side};
use super::suite::Suite;
use anyhow::{Context, Result, ensure};
use harness::address::free_port;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The file that contains only the certificate.
const CERTIFICATE: &str = "certificate.pem";

/// Runs benchmark F3.
pub fn encrypted(suite: &mut Suite) -> Result<()> {
    let certificate = certificate(&suite.tools.directory)?;
    let ottla = free_port();
    let kafka = free_port();
    let port = |side: Side| if side == Side::Ottla { ottla } else { kafka };
    let servers = ServerPair::start_with(&suite.tools, |side, ports| {
        listeners(side, ports, port(side), &certificate)
    })?;
    warm_up(suite, &servers)?;
    let address = |side: Side| format!("localhost:{}", port(side));
    let trusted = certificate.with_file_name(CERTIFICATE);
    let client = client_settings(&suite.tools.directory, &trusted)?;
    let properties = format!("ssl.truststore.location={}", trusted.display());
    let properties =
        ["security.protocol=SSL".to_owned(), "ssl.truststore.type=PEM".to_owned(), properties];
    let produce = |suite: &Suite, side: Side| {
        load_batches_through(suite, servers.get(side), Acks::All, &address(side), &properties)
    };
    // The TLS code paths need warming up too.
    for side in Side::BOTH {
        produce(suite, side)?;
    }
    suite.pairs("produce", produce)?;
    let bytes = suite.scaled(2_000_000_000);
    let topics = [
        filled(suite, servers.get(Side::Ottla), bytes)?,
        filled(suite, servers.get(Side::Kafka), bytes)?,
    ];
    let fetch = |suite: &Suite, side: Side| {
        let topic = &topics[usize::from(side == Side::Kafka)];
        let extra = ["--command-config", client.as_str()];
        let process = servers.get(side);
        process.preload(topic)?;
        TopicReader::start(suite, process, topic, bytes, &address(side), &extra)?.finish()
    };
    for side in Side::BOTH {
        fetch(suite, side)?;
    }
    suite.pairs("fetch", fetch)?;
    for side in Side::BOTH {
        delete_topic(suite, servers.get(side), &topics[usize::from(side == Side::Kafka)])?;
    }
    Ok(())
}

/// Writes a file with a private key and its self-signed certificate.
fn certificate(directory: &Path) -> Result<PathBuf> {
    let path = directory.join("server.pem");
    let output = Command::new("openssl")
        .args(["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"])
        .args(["-days", "2", "-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost"])
        .arg("-keyout")
        .arg(&path)
        .arg("-out")
        .arg(directory.join(CERTIFICATE))
        .output()
        .context("cannot start openssl")?;
    ensure!(output.status.success(), "openssl: {}", String::from_utf8_lossy(&output.stderr));
    let certificate = fs::read_to_string(directory.join(CERTIFICATE))?;
    fs::write(&path, fs::read_to_string(&path)? + &certificate)?;
    Ok(path)
}

/// Returns the settings that add a TLS listener. They override earlier settings with the same name.
fn listeners(side: Side, ports: Ports, encrypted: u16, certificate: &Path) -> String {
    let Ports { clients, controller } = ports;
    let served = format!("PLAINTEXT://127.0.0.1:{clients},SSL://localhost:{encrypted}");
    let listeners = match side {
        Side::Ottla => format!("listeners={served}\n"),
        Side::Kafka => format!(
            "listeners={served},CONTROLLER://127.0.0.1:{controller}\nadvertised.listeners={served}\n\
             listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL\n"
        ),
    };
    let certificate = certificate.display();
    format!(
        "{listeners}ssl.keystore.type=PEM\nssl.keystore.location={certificate}\n\
         ssl.enabled.protocols=TLSv1.3\n"
    )
}

/// Writes the client's TLS settings and returns the file's path.
fn client_settings(directory: &Path, trusted: &Path) -> Result<String> {
    let path = directory.join("client.properties");
    let trusted = trusted.display();
    let settings = format!(
        "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location={trusted}\n"
    );
    fs::write(&path, settings)?;
    Ok(path.display().to_string())
}
