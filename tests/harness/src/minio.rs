//! Runs MinIO, an S3-compatible server, with one bucket.

use std::io;
use std::path::Path;

pub const BUCKET: &str = "bucket";
pub const KEY_ID: &str = "test";
pub const SECRET: &str = "test-secret";

/// Creates the bucket in `directory`, and returns the arguments for `env` that start the server there.
///
/// # Errors
/// Fails if the directory is not writable.
pub fn prepare(program: &Path, directory: &Path, port: u16) -> io::Result<Vec<String>> {
    // A directory that exists before the first startup becomes a bucket.
    std::fs::create_dir_all(directory.join("data").join(BUCKET))?;
    let command = format!(
        "MINIO_ROOT_USER={KEY_ID} MINIO_ROOT_PASSWORD={SECRET} MINIO_UPDATE=off MINIO_BROWSER=off \
         MINIO_CI_CD=on HOME=. {} server data --quiet --address 127.0.0.1:{port}",
        program.display()
    );
    Ok(command.split(' ').map(str::to_owned).collect())
}
