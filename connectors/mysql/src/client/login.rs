//! The connection handshake: server greeting, TLS, and password authentication.

use bytes::BufMut as _;

use super::cursor::{Cursor, Malformed, text};
use super::packets::{END, ERROR, OK, Packets};
use super::password::{PublicKey, native_proof, sha2_proof};
use super::{MySqlError, Server, SslMode};

/// Capability flags. Multi-statements and local files are never enabled.
const IS_MYSQL: u32 = 1;
const FOUND_ROWS: u32 = 2;
const LONG_FLAG: u32 = 4;
const WITH_DATABASE: u32 = 8;
const PROTOCOL_41: u32 = 0x200;
const TLS: u32 = 0x800;
const TRANSACTIONS: u32 = 0x2000;
const SECURE_CONNECTION: u32 = 0x8000;
const MULTI_RESULTS: u32 = 0x2_0000;
const PLUGINS: u32 = 0x8_0000;
const REQUIRED: u32 = PROTOCOL_41 | SECURE_CONNECTION | PLUGINS;

const UTF8MB4: u8 = 45;

const NATIVE: &str = "mysql_native_password";
const CACHING_SHA2: &str = "caching_sha2_password";

/// Packets used by `caching_sha2_password`.
const FAST_AUTH_SUCCESS: &[u8] = &[1, 3];
const PERFORM_FULL_AUTH: &[u8] = &[1, 4];
const REQUEST_PUBLIC_KEY: &[u8] = &[2];

/// The server product.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flavor {
    MySql,
    MariaDb,
}

/// The first packet that a server sends.
#[derive(Debug)]
pub struct Greeting {
    pub flavor: Flavor,
    pub version: (u32, u32, u32),
    pub connection_id: u32,
    capabilities: u32,
    nonce: Vec<u8>,
    plugin: &'static str,
}

impl Greeting {
    fn read(packet: &[u8]) -> Result<Greeting, MySqlError> {
        let mut cursor = Cursor(packet);
        match cursor.u8()? {
            10 => {}
            ERROR => return Err(MySqlError::from_packet(packet)),
            _ => return Err(MySqlError::protocol("the server is neither MySQL nor MariaDB")),
        }
        let name = text(cursor.terminated());
        let connection_id = cursor.u32()?;
        let first = cursor.take(8)?;
        let _filler = cursor.u8()?;
        let low = cursor.u16()?;
        let _collation = cursor.u8()?;
        let _status = cursor.u16()?;
        let high = cursor.u16()?;
        let nonce_size = usize::from(cursor.u8()?);
        let _reserved = cursor.take(10)?;
        let second = cursor.take(nonce_size.saturating_sub(8).max(13))?;
        let capabilities = (u32::from(high) << 16) | u32::from(low);
        if capabilities & REQUIRED != REQUIRED {
            return Err(MySqlError::protocol(format!("version {name} of the server is too old")));
        }
        let is_mariadb = name.contains("MariaDB") || capabilities & IS_MYSQL == 0;
        // MariaDB 10 prefixes its version with this for compatibility with old replicas.
        let parts = name.strip_prefix("5.5.5-").unwrap_or(&name).split(['.', '-']);
        let mut numbers = parts.map(|part| part.parse::<u32>().unwrap_or(0));
        let mut number = || numbers.next().unwrap_or(0);
        Ok(Greeting {
            flavor: if is_mariadb { Flavor::MariaDb } else { Flavor::MySql },
            version: (number(), number(), number()),
            connection_id,
            capabilities,
            nonce: [first, &second[..12]].concat(),
            plugin: plugin(cursor.terminated()).unwrap_or(NATIVE),
        })
    }
}

/// Performs the handshake on a new connection.
pub async fn log_in(
    mut packets: Packets,
    server: &Server,
) -> Result<(Packets, Greeting), MySqlError> {
    let greeting = Greeting::read(&packets.read().await?)?;
    let encrypts = match (server.encryption.mode(), greeting.capabilities & TLS != 0) {
        (SslMode::Disabled, _) | (SslMode::Preferred, false) => false,
        (_, true) => true,
        (_, false) => {
            let message =
                "the settings require an encrypted connection, but the server does not support TLS";
            return Err(MySqlError::protocol(message));
        }
    };
    if server.user.contains('\0') || server.database.contains('\0') {
        return Err(MySqlError::protocol("the user or database name contains a zero byte"));
    }
    let mut capabilities =
        REQUIRED | IS_MYSQL | FOUND_ROWS | LONG_FLAG | TRANSACTIONS | MULTI_RESULTS;
    capabilities |= if encrypts { TLS } else { 0 };
    capabilities |= if server.database.is_empty() { 0 } else { WITH_DATABASE };
    let mut response: Vec<u8> = Vec::new();
    response.put_u32_le(capabilities);
    response.put_u32_le(1 << 30);
    response.put_u8(UTF8MB4);
    response.put_bytes(0, 23);
    if encrypts {
        let tls = server.encryption.tls().map_err(|error| MySqlError::Protocol(error.message))?;
        packets.reply(&response);
        packets = packets.encrypted(&tls, &server.host).await?;
    }
    let proof = proof(greeting.plugin, server, &greeting.nonce);
    response.extend([server.user.as_bytes(), &[0, proof.len() as u8], &proof].concat());
    if !server.database.is_empty() {
        response.extend(server.database.bytes().chain([0]));
    }
    response.extend(greeting.plugin.bytes().chain([0]));
    packets.reply(&response);
    authenticate(&mut packets, server, &greeting, encrypts).await?;
    Ok((packets, greeting))
}

/// Runs the authentication exchange until the server accepts or rejects it. The caller enforces the
/// timeout.
async fn authenticate(
    packets: &mut Packets,
    server: &Server,
    greeting: &Greeting,
    is_encrypted: bool,
) -> Result<(), MySqlError> {
    let mut current = greeting.plugin;
    let mut nonce = greeting.nonce.clone();
    loop {
        let packet = packets.read().await?;
        let mut cursor = Cursor(&packet);
        match cursor.u8()? {
            OK => return Ok(()),
            ERROR => return Err(MySqlError::from_packet(&packet)),
            // The user's authentication plugin differs from the server's default.
            END => {
                current = plugin(cursor.terminated())?;
                nonce = cursor.take(20)?.to_vec();
                packets.reply(&proof(current, server, &nonce));
            }
            _ if current == CACHING_SHA2 && packet == FAST_AUTH_SUCCESS => {}
            _ if current == CACHING_SHA2 && packet == PERFORM_FULL_AUTH => {
                let mut password = [server.password.reveal().as_bytes(), &[0]].concat();
                if !is_encrypted {
                    password = public_key(packets, server).await?.encrypt(&password, &nonce)?;
                }
                packets.reply(&password);
            }
            _ => return Err(Malformed.into()),
        }
    }
}

fn plugin(name: &[u8]) -> Result<&'static str, MySqlError> {
    [NATIVE, CACHING_SHA2].into_iter().find(|known| known.as_bytes() == name).ok_or_else(|| {
        let name = text(name);
        MySqlError::protocol(format!(
            "the user authenticates with {name}; only {NATIVE} and {CACHING_SHA2} are supported"
        ))
    })
}

fn proof(plugin: &str, server: &Server, nonce: &[u8]) -> Vec<u8> {
    match server.password.reveal().as_bytes() {
        [] => Vec::new(),
        password if plugin == NATIVE => native_proof(password, nonce),
        password => sha2_proof(password, nonce),
    }
}

/// Returns the RSA key that encrypts the password on a connection without TLS.
async fn public_key(packets: &mut Packets, server: &Server) -> Result<PublicKey, MySqlError> {
    if let Some(path) = &server.public_key_file {
        let pem = std::fs::read(path).map_err(|error| {
            MySqlError::protocol(format!("cannot read serverRSAPublicKeyFile {path}: {error}"))
        })?;
        return PublicKey::read(&pem);
    }
    if !server.retrieves_public_key {
        // A man in the middle could respond with its own key.
        return Err(MySqlError::protocol(
            "Public Key Retrieval is not allowed: the password is wrong, or the server has not \
             cached it since it started; hint: use TLS, or set serverRSAPublicKeyFile or \
             allowPublicKeyRetrieval=true",
        ));
    }
    packets.reply(REQUEST_PUBLIC_KEY);
    let packet = packets.read().await?;
    match packet.split_first() {
        Some((1, pem)) => PublicKey::read(pem),
        _ => Err(MySqlError::from_packet(&packet)),
    }
}
