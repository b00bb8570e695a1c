//! TLS for HTTP listeners. When a store file changes, it is reloaded for new connections.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ottla_security::Principal;
use ottla_tls::{ServerStream, ServerTls, TlsError};
use parking_lot::Mutex;
use tokio::net::TcpStream;

/// Minimum interval between checks for changed store files.
const RELOAD_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// ALPN protocols in order of preference.
const PROTOCOLS: [&[u8]; 2] = [b"h2", b"http/1.1"];

type Settings = Arc<dyn Fn(&str) -> Option<String> + Send + Sync>;

/// Certificates and rules for `https://` listeners.
#[derive(Clone)]
pub struct Https {
    tls: ServerTls,
    settings: Settings,
    /// When the files were last checked. `None` if reloading is disabled.
    checked_at: Option<Arc<Mutex<Instant>>>,
}

impl fmt::Debug for Https {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("Https").field(&self.tls).finish()
    }
}

impl Https {
    /// Loads the stores named by the `ssl.*` settings. `ssl.keystore.reload=false` disables
    /// reloading.
    ///
    /// # Errors
    /// Fails if a store cannot be read or the settings conflict.
    pub fn load(
        settings: impl Fn(&str) -> Option<String> + Send + Sync + 'static,
    ) -> Result<Self, TlsError> {
        // By default a renewed certificate may have different names, because clients verify the
        // names anyway.
        let settings = move |key: &str| {
            let default = || key.starts_with("ssl.allow.").then(|| "true".to_owned());
            settings(key).or_else(default)
        };
        let tls = ServerTls::load(&settings)?.with_alpn(&PROTOCOLS);
        let is_fixed =
            settings("ssl.keystore.reload").is_some_and(|text| text.eq_ignore_ascii_case("false"));
        let checked_at = (!is_fixed).then(|| Arc::new(Mutex::new(Instant::now())));
        Ok(Self { tls, settings: Arc::new(settings), checked_at })
    }

    /// Returns the same certificates for a listener of another protocol, given its ALPN name.
    #[must_use]
    pub fn for_protocol(&self, protocol: &[u8]) -> Self {
        let tls = self.tls.clone().with_alpn(&[protocol]);
        let checked_at = self.checked_at.as_ref().map(|at| Arc::new(Mutex::new(*at.lock())));
        Self { tls, settings: Arc::clone(&self.settings), checked_at }
    }

    /// Returns whether clients must present a trusted certificate.
    #[must_use]
    pub fn requires_certificate(&self) -> bool {
        let client_auth = (self.settings)("ssl.client.auth");
        client_auth.is_some_and(|requested| requested.trim().eq_ignore_ascii_case("required"))
    }

    /// Performs the TLS handshake and maps the client certificate to a principal. Returns `None` if
    /// either step fails.
    pub async fn accept(self, stream: TcpStream) -> Option<(ServerStream<TcpStream>, Principal)> {
        let Self { tls, settings, checked_at } = self;
        if checked_at.is_some_and(|at| is_due(&at)) {
            let tls = tls.clone();
            // Decrypting keys is slow, so use a blocking thread.
            let reading = tokio::task::spawn_blocking(move || reload(&tls, &settings));
            if let Err(error) = reading.await {
                tracing::error!(%error, "panic while reloading certificates");
            }
        }
        let accepted = tls.accept(stream).await;
        let stream = accepted
            .inspect_err(|error| tracing::debug!(%error, "TLS handshake with a client failed"))
            .ok()?;
        match tls.principal(&stream) {
            Ok(principal) => Some((stream, principal)),
            Err(error) => {
                tracing::info!(%error, "connection closed: cannot map the client's certificate to a principal");
                None
            }
        }
    }
}

/// Returns true at most once per interval.
fn is_due(checked_at: &Mutex<Instant>) -> bool {
    let mut checked_at = checked_at.lock();
    let is_due = checked_at.elapsed() >= RELOAD_CHECK_INTERVAL;
    if is_due {
        *checked_at = Instant::now();
    }
    is_due
}

fn reload(tls: &ServerTls, settings: &Settings) {
    if !tls.has_changed_files() {
        return;
    }
    match tls.reload(&**settings) {
        Ok(()) => tracing::info!("certificates reloaded for new HTTPS connections"),
        Err(error) => {
            tracing::warn!(%error, "cannot reload certificates for HTTPS, the previous ones stay in use")
        }
    }
}
