//! A real server for S3, with one bucket.

use std::path::Path;
use std::sync::Arc;

use ottla_object_store::{Credentials, Environment, ObjectStore, Secret, StoreSettings};

use crate::server::{Server, program};

pub const NAME: &str = "bucket";
pub const KEY_ID: &str = "test";
pub const SECRET: &str = "test-secret";

/// MinIO as a process. Its objects outlast [`Server::kill`].
pub struct Bucket {
    pub server: Server,
}

impl Bucket {
    /// Starts the server; `None` where it is not installed.
    pub fn start() -> Option<Bucket> {
        let minio = program("minio", "minio-server of conda-forge")?;
        let mut server = Server::prepare();
        // A directory that is there before the first start becomes a bucket.
        std::fs::create_dir_all(server.folder().join("data").join(NAME)).expect("a directory");
        let command = format!(
            "MINIO_ROOT_USER={KEY_ID} MINIO_ROOT_PASSWORD={SECRET} MINIO_UPDATE=off MINIO_BROWSER=off \
             MINIO_CI_CD=on HOME=. {} server data --quiet --address 127.0.0.1:{}",
            minio.display(),
            server.port
        );
        let words: Vec<String> = command.split(' ').map(str::to_owned).collect();
        server.start(Path::new("env"), &words);
        Some(Bucket { server })
    }

    pub fn endpoint(&self) -> String {
        format!("http://127.0.0.1:{}", self.server.port)
    }

    /// The objects below a prefix, which may be empty. Requests fail until the server has read its disk.
    pub fn store(&self, prefix: &str) -> Arc<dyn ObjectStore> {
        let mut settings =
            StoreSettings::new(&format!("s3://{NAME}/{prefix}"), Environment::default());
        settings.endpoint = Some(self.endpoint());
        let (key_id, secret) = (KEY_ID.to_owned(), Secret(SECRET.to_owned()));
        settings.credentials = Some(Credentials { key_id, secret, session_token: None });
        settings.open().expect("valid settings")
    }
}
