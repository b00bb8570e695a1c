//! Reads and writes `meta.properties` (version 1), which holds a log directory's cluster ID, node
//! ID and directory ID.

use std::io::{self, ErrorKind};
use std::path::Path;

use ottla_ids::NodeId;
use ottla_log::Error;
use ottla_world::Disk;
use ottla_world::disk::{read_file, replace_file};

const FILE_NAME: &str = "meta.properties";
const FILE_BYTES_MAX: u64 = 64 * 1024;

/// Why a `meta.properties` file is invalid.
#[derive(Debug, thiserror::Error)]
enum ParseError {
    #[error("malformed line {0:?}")]
    MalformedLine(String),
    #[error("unknown version {0:?}")]
    UnknownVersion(String),
    #[error("node id {0:?} is not a number")]
    InvalidNodeId(String),
}

/// Contents of `meta.properties`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MetaProperties {
    /// `cluster.id`.
    pub cluster_id: Option<String>,
    /// `node.id` (`broker.id` in version 0).
    pub node_id: Option<NodeId>,
    /// `directory.id`, 22 characters of base64.
    pub directory_id: Option<String>,
}

impl MetaProperties {
    /// Reads `meta.properties` from the directory `path`. Returns `None` if there is none.
    ///
    /// # Errors
    /// [`Error::Corrupt`] if a number is malformed or the version is unknown.
    pub fn read(disk: &dyn Disk, path: &Path) -> Result<Option<MetaProperties>, Error> {
        let path = path.join(FILE_NAME);
        let bytes = match read_file(disk, &path, FILE_BYTES_MAX) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(io_error("read", &path)(error)),
        };
        let text = String::from_utf8_lossy(&bytes);
        MetaProperties::parse(&text)
            .map(Some)
            .map_err(|error| Error::Corrupt { path, detail: error.to_string() })
    }

    /// Returns true if the directory's `meta.properties` has version 0, which only a broker with
    /// ZooKeeper writes.
    pub(crate) fn is_from_zookeeper(disk: &dyn Disk, path: &Path) -> bool {
        let bytes = read_file(disk, &path.join(FILE_NAME), FILE_BYTES_MAX).unwrap_or_default();
        String::from_utf8_lossy(&bytes).lines().any(|line| line.trim() == "version=0")
    }

    fn parse(text: &str) -> Result<MetaProperties, ParseError> {
        let mut properties = MetaProperties::default();
        for line in text.lines().map(str::trim) {
            if line.is_empty() || line.starts_with(['#', '!']) {
                continue;
            }
            let Some((key, value)) = line.split_once('=') else {
                return Err(ParseError::MalformedLine(line.to_owned()));
            };
            let value = value.trim();
            match key.trim() {
                "version" if value == "0" || value == "1" => {}
                "version" => return Err(ParseError::UnknownVersion(value.to_owned())),
                "cluster.id" => properties.cluster_id = Some(value.to_owned()),
                "node.id" | "broker.id" => {
                    let node_id =
                        value.parse().map_err(|_| ParseError::InvalidNodeId(value.to_owned()))?;
                    properties.node_id = Some(node_id);
                }
                "directory.id" => properties.directory_id = Some(value.to_owned()),
                // Unknown properties are ignored, as in Kafka.
                _ => {}
            }
        }
        Ok(properties)
    }

    /// Atomically replaces `meta.properties` in the directory `path`.
    pub fn write(&self, disk: &dyn Disk, path: &Path) -> Result<(), Error> {
        let mut text = "#\n".to_owned();
        let mut line = |key: &str, value: &str| text.push_str(&format!("{key}={value}\n"));
        if let Some(node_id) = self.node_id {
            line("node.id", &node_id.to_string());
        }
        if let Some(directory_id) = &self.directory_id {
            line("directory.id", directory_id);
        }
        line("version", "1");
        if let Some(cluster_id) = &self.cluster_id {
            line("cluster.id", cluster_id);
        }
        let path = path.join(FILE_NAME);
        replace_file(disk, &path, text.as_bytes()).map_err(io_error("write", &path))
    }
}

fn io_error<'a>(operation: &'static str, path: &'a Path) -> impl FnOnce(io::Error) -> Error + 'a {
    move |cause| Error::Io { operation, path: path.to_owned(), cause }
}

#[cfg(test)]
mod tests {
    use ottla_world::memory::MemoryDisk;

    use super::*;

    #[test]
    fn written_properties_are_read_back_and_damage_is_an_error() {
        let disk = MemoryDisk::new(1);
        let root = Path::new("/");
        assert_eq!(MetaProperties::read(&disk, root).expect("no disk error"), None);
        let properties = MetaProperties {
            cluster_id: Some("MkU3OEVBNTcwNTJENDM2Qg".to_owned()),
            node_id: Some(NodeId(1)),
            directory_id: Some("pT-vWxOGgKsOIe9rrwEZtA".to_owned()),
        };
        properties.write(&disk, root).expect("no disk error");
        assert_eq!(MetaProperties::read(&disk, root).expect("no disk error"), Some(properties));
        let written = read_file(&disk, Path::new("/meta.properties"), 1000).expect("no disk error");
        assert!(String::from_utf8(written).expect("no disk error").contains("\nversion=1\n"));
        for (contents, expected) in
            [("version=2\n", "version"), ("node.id=x\n", "number"), ("x\n", "line")]
        {
            replace_file(&disk, Path::new("/meta.properties"), contents.as_bytes())
                .expect("no disk error");
            let error =
                MetaProperties::read(&disk, root).expect_err("the file is corrupt").to_string();
            assert!(error.contains(expected), "{error}");
        }
        replace_file(&disk, Path::new("/meta.properties"), b"version=0\nbroker.id=7\n")
            .expect("no disk error");
        assert_eq!(
            MetaProperties::read(&disk, root)
                .expect("no disk error")
                .expect("no disk error")
                .node_id,
            Some(NodeId(7))
        );
    }
}
