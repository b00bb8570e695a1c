//! MinIO, a real server for S3, with one bucket.

use std::io;
use std::path::Path;

pub const BUCKET: &str = "bucket";
pub const KEY_ID: &str = "test";
pub const SECRET: &str = "test-secret";

/// Creates the bucket in `folder`, and returns the arguments with which `env` starts the server there.
///
/// # Errors
/// The folder cannot be written.
pub fn prepare(program: &Path, folder: &Path, port: u16) -> io::Result<Vec<String>> {
    // A directory that is there before the first start becomes a bucket.
    std::fs::create_dir_all(folder.join("data").join(BUCKET))?;
    let command = format!(
        "MINIO_ROOT_USER={KEY_ID} MINIO_ROOT_PASSWORD={SECRET} MINIO_UPDATE=off MINIO_BROWSER=off \
         MINIO_CI_CD=on HOME=. {} server data --quiet --address 127.0.0.1:{port}",
        program.display()
    );
    Ok(command.split(' ').map(str::to_owned).collect())
}
