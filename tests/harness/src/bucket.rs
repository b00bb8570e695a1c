//! A real S3-compatible server with one bucket.

use std::path::Path;
use std::sync::Arc;

use ottla_object_store::{Credentials, Environment, ObjectStore, Secret, StoreSettings};

use crate::minio;
pub use crate::minio::{BUCKET as NAME, KEY_ID, SECRET};
use crate::server::{Server, program};

/// A MinIO process. Its objects survive [`Server::kill`].
pub struct Bucket {
    pub server: Server,
}

impl Bucket {
    /// Starts the server, or returns `None` if it is not installed.
    pub fn start() -> Option<Bucket> {
        let minio = program("minio", "minio-server of conda-forge")?;
        let mut server = Server::prepare();
        let words = minio::prepare(&minio, server.directory(), server.port).expect("a directory");
        server.start(Path::new("env"), &words);
        Some(Bucket { server })
    }

    pub fn endpoint(&self) -> String {
        format!("http://127.0.0.1:{}", self.server.port)
    }

    /// Returns a client for the objects under `prefix`, which may be empty. Requests fail until the
    /// server has read its disk.
    pub fn store(&self, prefix: &str) -> Arc<dyn ObjectStore> {
        let mut settings =
            StoreSettings::new(&format!("s3://{NAME}/{prefix}"), Environment::default());
        settings.endpoint = Some(self.endpoint());
        let key_id = KEY_ID.to_owned();
        let secret = Secret(SECRET.to_owned());
        settings.credentials = Some(Credentials { key_id, secret, session_token: None });
        settings.open().expect("valid settings")
    }
}
