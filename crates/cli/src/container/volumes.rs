//! Keeps the node's data in the volume that the user mounted.
//!
//! Each Kafka image has its own default log directory, and compose files rely on it by mounting a
//! volume there without setting `log.dirs`. The image declares no `VOLUME`, so every mount at one of
//! those paths is the user's.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};

const MOUNT_TABLE: &str = "/proc/self/mountinfo";

/// The image's working directory, unless the user sets another one.
const HOME: &str = "/var/lib/ottla";

/// The log directory in `docker-compose.yml`.
const COMPOSE_DIRECTORY: &str = "/var/lib/ottla/data";

/// The log directory of `ottla start` without a file, relative to the working directory.
const OWN_DIRECTORY: &str = "ottla-data";

/// The default log directories of the Confluent, Bitnami and Apache images, and of Kafka itself.
const OTHER_DIRECTORIES: [&str; 4] =
    ["/var/lib/kafka/data", "/bitnami/kafka/data", "/tmp/kraft-combined-logs", "/tmp/kafka-logs"];

/// The container's mounts, and the directories in which users expect data.
pub(super) struct Volumes {
    mount_points: Vec<PathBuf>,
    /// The first candidate is the default if there is no volume.
    candidates: Vec<PathBuf>,
}

impl Volumes {
    /// Reads the mount table of this process.
    pub(super) fn read() -> Result<Self> {
        let table = match fs::read(MOUNT_TABLE) {
            Ok(table) => table,
            // Only Linux has this file.
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            Err(error) => bail!("cannot read {MOUNT_TABLE}: {error}"),
        };
        let relative =
            std::path::absolute(OWN_DIRECTORY).context("cannot find the working directory")?;
        let home = Path::new(HOME);
        let own = if home.is_dir() { home.join(OWN_DIRECTORY) } else { relative.clone() };
        let mut candidates = vec![own];
        candidates.extend(OTHER_DIRECTORIES.map(PathBuf::from));
        // A new node never chooses these directories, but earlier ones may have used them.
        for path in [relative, COMPOSE_DIRECTORY.into()] {
            if path.join("meta.properties").exists() && !candidates.contains(&path) {
                candidates.push(path);
            }
        }
        Ok(Self { mount_points: parse_mount_points(&String::from_utf8_lossy(&table)), candidates })
    }

    pub(super) fn mount_points(&self) -> impl Iterator<Item = &Path> {
        self.mount_points.iter().map(PathBuf::as_path)
    }

    /// Returns the candidate that already has data, or else the candidate that is in a volume.
    ///
    /// # Errors
    /// Several candidates qualify.
    pub(super) fn default_log_directory(&self) -> Result<&Path> {
        let mut found: Vec<&PathBuf> =
            self.candidates.iter().filter(|path| has_data(path)).collect();
        if found.is_empty() {
            found = self.mounted_candidates().collect();
        }
        match found.as_slice() {
            [] => Ok(&self.candidates[0]),
            [only] => Ok(only),
            [first, second, ..] => bail!(
                "cannot choose between the log directories {} and {}\n  hint: set KAFKA_LOG_DIRS \
                 to one of them",
                first.display(),
                second.display()
            ),
        }
    }

    /// Returns warnings about data that the node does not use, and about data that it stores
    /// outside the volumes.
    pub(super) fn warnings(&self, directories: &[PathBuf]) -> Vec<String> {
        let mut warnings = Vec::new();
        for path in &self.candidates {
            if has_data(path) && !directories.contains(path) {
                let path = path.display();
                warnings.push(format!(
                    "the existing data in {path} is not used; hint: set KAFKA_LOG_DIRS={path} to \
                     use it"
                ));
            }
        }
        let hint = match self.mounted_candidates().next() {
            Some(path) => format!("set KAFKA_LOG_DIRS={} to use the volume", path.display()),
            None => "mount a volume there to keep the data".to_owned(),
        };
        for path in self.outside(directories) {
            warnings.push(format!(
                "{} is not in a volume, so its data is deleted with the container; hint: {hint}",
                path.display()
            ));
        }
        warnings
    }

    /// Returns the directories that are not in any volume.
    pub(super) fn outside<'a>(&self, directories: &'a [PathBuf]) -> Vec<&'a PathBuf> {
        directories.iter().filter(|path| self.volumes_of(path).next().is_none()).collect()
    }

    /// Returns the candidates that are in a volume. A mount at `/tmp` is only scratch space.
    fn mounted_candidates(&self) -> impl Iterator<Item = &PathBuf> {
        let candidates = self.candidates.iter();
        candidates.filter(|path| self.volumes_of(path).any(|at| at != Path::new("/tmp")))
    }

    /// Returns the mount points that contain `path`, other than the root directory.
    fn volumes_of(&self, path: &Path) -> impl Iterator<Item = &Path> {
        self.mount_points().filter(move |at| at.parent().is_some() && path.starts_with(at))
    }
}

/// Returns true if a directory is formatted. An unreadable directory may hide data, so it counts.
fn has_data(directory: &Path) -> bool {
    directory.join("meta.properties").try_exists().unwrap_or(true)
}

/// Extracts the fifth field of each line, in which the kernel writes a space as `\040`.
fn parse_mount_points(table: &str) -> Vec<PathBuf> {
    let fields = table.lines().filter_map(|line| line.split(' ').nth(4));
    fields.map(|field| PathBuf::from(field.replace("\\040", " "))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn volumes(root: &Path, mounted: &[&str]) -> Volumes {
        let line =
            |name: &&str| format!("2 1 8:1 /v {}/{name} rw - ext4 /dev/a rw\n", root.display());
        let table: String = mounted.iter().map(line).collect();
        let table = format!("1 0 0:1 / / rw - overlay overlay rw\n{table}");
        let candidates = vec![root.join("own/data"), root.join("other kafka/data")];
        Volumes { mount_points: parse_mount_points(&table), candidates }
    }

    #[test]
    fn default_directory_is_the_one_with_data_or_else_the_one_in_a_volume() {
        let directory = tempfile::tempdir().expect("a directory");
        let root = directory.path();
        let chosen = |mounted| volumes(root, mounted).default_log_directory().map(Path::to_owned);
        assert_eq!(chosen(&[]).expect("no volume"), root.join("own/data"));
        let other = root.join("other kafka/data");
        assert_eq!(chosen(&["other\\040kafka"]).expect("one volume"), other);
        assert!(chosen(&["own", "other\\040kafka"]).is_err());
        fs::create_dir_all(&other).expect("a writable directory");
        fs::write(other.join("meta.properties"), "").expect("written");
        assert_eq!(chosen(&["own", "other\\040kafka"]).expect("one has data"), other);
    }

    #[test]
    fn unused_data_and_directories_outside_the_volumes_cause_warnings() {
        let directory = tempfile::tempdir().expect("a directory");
        let root = directory.path();
        let volumes = volumes(root, &["own"]);
        assert_eq!(volumes.warnings(&[root.join("own/custom")]), [""; 0]);
        fs::create_dir_all(root.join("own/data")).expect("a writable directory");
        fs::write(root.join("own/data/meta.properties"), "").expect("written");
        let warnings = volumes.warnings(&[root.join("elsewhere")]);
        assert_eq!(warnings.len(), 2, "{warnings:?}");
        assert!(warnings[0].contains("own/data is not used"), "{warnings:?}");
        assert!(warnings[1].contains("elsewhere is not in a volume"), "{warnings:?}");
    }
}
