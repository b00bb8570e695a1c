//! Installs each third-party client in a cache directory, and reinstalls it only when its
//! requirements change.

mod flink;
mod mirror_maker;

use crate::log_directory;
use anyhow::{Context, Result, anyhow, bail};
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The list of files that predate a check, relative to the root. Each entry is `CHECK PATH`.
const LINT_EXCLUSIONS: &str = ".ci/linters/excluded.txt";

/// The clients' source and cache locations.
pub struct Clients {
    pub root: PathBuf,
    pub cache: PathBuf,
}

/// Returns `$HOME/.cache/ottla-conformance`. It is outside the work tree, so a fresh clone reuses
/// it.
pub fn cache_directory() -> Result<PathBuf> {
    let home = std::env::var_os("HOME").ok_or_else(|| anyhow!("HOME is not set"))?;
    let directory = PathBuf::from(home).join(".cache/ottla-conformance");
    fs::create_dir_all(&directory)?;
    Ok(directory)
}

impl Clients {
    /// Returns a suite's source directory.
    pub fn sources(&self, language: &str) -> PathBuf {
        self.root.join("tests/conformance").join(language)
    }

    /// Returns the interpreter of a virtual environment with the Python clients.
    pub fn python(&self) -> Result<PathBuf> {
        let directory = self.cache.join("python");
        self.python_environment(&directory, &self.sources("python").join("requirements.txt"))?;
        Ok(directory.join("bin/python"))
    }

    /// Returns the librdkafka bundled with confluent-kafka for Python.
    pub fn librdkafka(&self) -> Result<PathBuf> {
        let script = "import confluent_kafka as c, glob, os; \
                      print(*glob.glob(os.path.dirname(c.__file__) + '.libs/librdkafka*'))";
        let output = Command::new(self.python()?).args(["-c", script]).output()?;
        let path = PathBuf::from(String::from_utf8_lossy(&output.stdout).trim());
        if !path.is_file() {
            bail!("confluent-kafka has no librdkafka: {}", String::from_utf8_lossy(&output.stderr));
        }
        Ok(path)
    }

    /// Returns the interpreter of a virtual environment with confluent-kafka and its serializers.
    pub fn registry_python(&self) -> Result<PathBuf> {
        let directory = self.cache.join("registry-python");
        self.python_environment(&directory, &self.sources("registry").join("requirements.txt"))?;
        Ok(directory.join("bin/python"))
    }

    /// Returns the interpreter of a virtual environment with pyiceberg, DuckDB and the database
    /// drivers.
    pub fn iceberg_python(&self) -> Result<PathBuf> {
        let directory = self.cache.join("iceberg-python");
        self.python_environment(&directory, &self.sources("iceberg").join("requirements.txt"))?;
        Ok(directory.join("bin/python"))
    }

    /// Returns the interpreter of a virtual environment with the OCSF schema.
    pub fn audit_python(&self) -> Result<PathBuf> {
        let directory = self.cache.join("audit-python");
        self.python_environment(&directory, &self.sources("audit").join("requirements.txt"))?;
        Ok(directory.join("bin/python"))
    }

    /// Returns the interpreter of a virtual environment with psycopg, pandas and SQLAlchemy.
    pub fn postgres_python(&self) -> Result<PathBuf> {
        let directory = self.cache.join("postgres-python");
        let requirements = self.sources("postgres-clients").join("requirements.txt");
        self.python_environment(&directory, &requirements)?;
        Ok(directory.join("bin/python"))
    }

    /// Returns a class path with PostgreSQL's JDBC driver and its test program.
    pub fn postgres_jdbc(&self) -> Result<String> {
        let jars = self.jars_for("postgres-clients", "postgres-jdbc")?;
        self.compile(&jars, &[self.sources("postgres-clients")], &["-Xlint:all"])
    }

    /// Returns a directory with node-postgres and a copy of its test program.
    pub fn node_postgres(&self) -> Result<PathBuf> {
        self.node_project("postgres-clients", &["node-client.mjs"])
    }

    /// Returns a class path with Apache Iceberg.
    pub fn iceberg_jars(&self) -> Result<String> {
        self.jars_for("iceberg", "iceberg")
    }

    /// Returns a class path with Spark and its Apache Iceberg runtime.
    pub fn spark_jars(&self) -> Result<String> {
        self.jars_for("change-data", "spark")
    }

    /// Returns a class path with Aiven's tiered storage plugin.
    pub fn tiered_plugin_jars(&self) -> Result<String> {
        self.jars_for("exchange", "plug-in")
    }

    /// Returns a directory with the Node.js schema registry clients and a copy of their suite.
    pub fn registry_js(&self) -> Result<PathBuf> {
        self.node_project("registry", &["registry.test.mjs"])
    }

    /// Creates a virtual environment in `directory`, unless it already has these requirements.
    pub fn python_environment(&self, directory: &Path, requirements: &Path) -> Result<()> {
        self.install_once(directory, &[requirements, &self.root.join(".python-version")], || {
            // A version manager finds `.python-version` from the working directory.
            let mut python = Command::new("python3");
            run(python.args(["-m", "venv", "--clear"]).arg(directory).current_dir(&self.root))?;
            let pip = directory.join("bin/pip");
            run(Command::new(pip).args(["install", "--quiet", "--requirement"]).arg(requirements))
        })
    }

    /// Returns a directory with kafkajs, its codecs and a copy of its suite.
    pub fn kafkajs(&self) -> Result<PathBuf> {
        self.node_project("kafkajs", &["cluster.mjs", "kafkajs.test.mjs", "security.test.mjs"])
    }

    /// Returns a directory with ksqldb-client and a copy of its suite.
    pub fn ksqldb_client(&self) -> Result<PathBuf> {
        self.node_project("ksqldb-client", &["client.test.mjs"])
    }

    /// Returns a directory with Playwright, axe-core and a copy of the console's browser tests.
    pub fn console(&self) -> Result<PathBuf> {
        self.node_project("console", &["browser.mjs", "walk.test.mjs"])
    }

    /// Returns a directory with a Node.js project's locked dependencies and copies of `files`.
    fn node_project(&self, name: &str, files: &[&str]) -> Result<PathBuf> {
        let sources = self.sources(name);
        let directory = self.cache.join(name);
        fs::create_dir_all(&directory)?;
        for name in ["package.json", "package-lock.json"].iter().chain(files) {
            fs::copy(sources.join(name), directory.join(name))
                .with_context(|| (*name).to_owned())?;
        }
        // The copied suites import `../harness/harness.mjs`.
        let module = self.sources("harness").join("harness.mjs");
        let harness = self.cache.join("harness");
        self.install_once(&harness, &[&module], || {
            fs::create_dir_all(&harness)?;
            fs::copy(&module, harness.join("harness.mjs"))?;
            Ok(())
        })?;
        self.install_once(&directory, &[&sources.join("package-lock.json")], || {
            run(Command::new("npm").args(["ci", "--no-audit", "--no-fund"]).current_dir(&directory))
        })?;
        Ok(directory)
    }

    /// Builds a Go suite with the modules in its go.sum, and returns the binary.
    pub fn go(&self, sources: &str) -> Result<PathBuf> {
        let suite = self.cache.join(format!("{sources}.test"));
        run(Command::new("go")
            .args(["test", "-c", "-o"])
            .arg(&suite)
            .current_dir(self.sources(sources)))?;
        Ok(suite)
    }

    /// Returns a class path with Apache Kafka, its clients and its tools.
    pub fn jars(&self) -> Result<String> {
        self.jars_for("java", "kafka")
    }

    /// Returns a `plugin.path` with Debezium's connectors.
    pub fn debezium(&self) -> Result<PathBuf> {
        let plugins = Clients { root: self.root.clone(), cache: self.cache.join("plugins") };
        fs::create_dir_all(&plugins.cache)?;
        plugins.jars_for("debezium", "debezium")?;
        Ok(plugins.cache)
    }

    /// Downloads a suite's jars and returns their class path.
    fn jars_for(&self, sources: &str, name: &str) -> Result<String> {
        self.maven_dependencies(&self.sources(sources).join("pom.xml"), name)
    }

    /// Downloads a Maven project's dependencies and returns their class path.
    fn maven_dependencies(&self, project: &Path, name: &str) -> Result<String> {
        let directory = self.cache.join(name);
        self.install_once(&directory, &[project], || {
            // Otherwise jars from another release would stay on the class path.
            if directory.exists() {
                fs::remove_dir_all(&directory)?;
            }
            fs::create_dir_all(&directory)?;
            run(Command::new("mvn")
                .args(["--batch-mode", "--quiet", "dependency:copy-dependencies", "--file"])
                .arg(project)
                .arg(format!("-DoutputDirectory={}", directory.display())))
        })?;
        Ok(format!("{}/*", directory.display()))
    }

    /// Compiles the Java sources of these suites and returns the class path to run them with.
    pub fn classes(&self, directories: &[&str]) -> Result<String> {
        let directories: Vec<PathBuf> =
            directories.iter().map(|directory| self.sources(directory)).collect();
        self.compiled(&directories)
    }

    /// Like `classes`, for arbitrary directories.
    pub fn compiled(&self, directories: &[PathBuf]) -> Result<String> {
        self.compiled_with(&self.jars()?, directories)
    }

    /// Returns a class path with Kafka Streams and the program that runs the test applications.
    pub fn streams(&self) -> Result<String> {
        let jars = self.jars_for("streams", "streams")?;
        self.compiled_with(&jars, &[self.sources("streams")])
    }

    /// Returns a class path with Apache Kafka's integration tests and the adapter that runs them
    /// against Ottla.
    pub fn kafka_tests(&self) -> Result<String> {
        let jars = self.jars_for("kafka-tests", "kafka-tests")?;
        self.compiled_with(&jars, &[self.sources("kafka-tests")])
    }

    /// Like `kafka_tests`, for Kafka's request tests, which come from a newer release.
    pub fn kafka_requests(&self) -> Result<String> {
        const SOURCES: &str = "kafka-tests/requests";
        let jars = self.jars_for(SOURCES, "kafka-requests")?;
        self.compiled_with(&jars, &[self.sources("kafka-tests"), self.sources(SOURCES)])
    }

    /// Returns a class path with Apache Kafka, Kafka Streams and the tests of mixed clusters and
    /// of cluster mirrors.
    pub fn cluster(&self) -> Result<String> {
        let jars = format!("{}:{}", self.jars()?, self.jars_for("streams", "streams")?);
        self.compiled_with(&jars, &["cluster", "mirrors", "java"].map(|name| self.sources(name)))
    }

    /// Returns a class path with Apache Kafka 3.9 and ZooKeeper.
    pub fn zookeeper_jars(&self) -> Result<String> {
        self.jars_for("mirrors", "kafka-zookeeper")
    }

    /// Like `compile`, with the Java harness and all of javac's lints.
    fn compiled_with(&self, jars: &str, directories: &[PathBuf]) -> Result<String> {
        let mut directories = directories.to_vec();
        directories.push(self.sources("harness"));
        // By default javac prints 100 warnings, so those of excluded files could hide the others.
        self.compile(jars, &directories, &["-Xlint:all", "-Xmaxwarns", "10000"])
    }

    /// Compiles the sources into a separate build directory for each set of sources. The classes
    /// come first on the returned class path. A warning in a source file is an error, unless
    /// [`LINT_EXCLUSIONS`] lists the file.
    fn compile(&self, jars: &str, directories: &[PathBuf], lints: &[&str]) -> Result<String> {
        let mut files: Vec<PathBuf> = Vec::new();
        for sources in directories {
            for entry in fs::read_dir(sources)? {
                files.push(entry?.path());
            }
        }
        files.retain(|path| path.extension().is_some_and(|extension| extension == "java"));
        files.sort();
        let mut hasher = DefaultHasher::new();
        let checked = self.without_javac_exclusions(&files)?;
        (jars, lints, &checked).hash(&mut hasher);
        for file in &files {
            fs::read(file)?.hash(&mut hasher);
        }
        let classes = log_directory(&self.root).join("classes");
        fs::create_dir_all(&classes)?;
        let directory = classes.join(format!("{:016x}", hasher.finish()));
        let _lock = lock_file(&directory.with_extension("lock"))?;
        if !directory.exists() {
            let unfinished = directory.with_extension("new");
            let diagnostics = run_for_stderr(
                Command::new("javac")
                    .arg("-J-Duser.language=en")
                    .args(lints)
                    .args(["-cp", jars, "-d"])
                    .arg(&unfinished)
                    .args(&files),
            )?;
            reject_warnings(&diagnostics, &checked)?;
            fs::rename(unfinished, &directory)?;
        }
        Ok(format!("{}:{jars}", directory.display()))
    }

    /// Returns the files whose warnings are errors.
    fn without_javac_exclusions(&self, files: &[PathBuf]) -> Result<Vec<PathBuf>> {
        let list = fs::read_to_string(self.root.join(LINT_EXCLUSIONS)).context(LINT_EXCLUSIONS)?;
        let excluded: Vec<&str> =
            list.lines().filter_map(|line| line.strip_prefix("javac ")).collect();
        let is_checked = |file: &&PathBuf| !excluded.iter().any(|path| file.ends_with(path));
        Ok(files.iter().filter(is_checked).cloned().collect())
    }

    /// Installs kcat from Debian if it is missing.
    pub fn kcat(&self) -> Result<()> {
        if Command::new("kcat").arg("-V").output().is_ok() {
            return Ok(());
        }
        run(Command::new("apt-get").args(["install", "--yes", "--quiet", "kcat"]))
    }

    /// Runs `install`, unless `directory` was already installed from the same content of `inputs`.
    fn install_once(
        &self,
        directory: &Path,
        inputs: &[&Path],
        install: impl Fn() -> Result<()>,
    ) -> Result<()> {
        let name = directory.file_name().unwrap_or_default().to_string_lossy();
        // Test suites that run in parallel need the same clients.
        let _lock = lock_file(&self.cache.join(format!("{name}.lock")))?;
        let stamp = self.cache.join(format!("{name}.installed"));
        let expected = inputs.iter().map(fs::read).collect::<Result<Vec<_>, _>>()?.concat();
        if fs::read(&stamp).is_ok_and(|installed| installed == expected) && directory.exists() {
            return Ok(());
        }
        println!("conformance: setting up {name}");
        install()?;
        fs::write(stamp, expected)?;
        Ok(())
    }
}

/// Locks a file, blocking if necessary. Dropping the returned handle releases the lock.
fn lock_file(path: &Path) -> Result<File> {
    let file = File::create(path).with_context(|| path.display().to_string())?;
    file.lock()?;
    Ok(file)
}

/// Fails if javac's diagnostics have a warning in one of `files`. `-Werror` cannot do this, because
/// it applies to all files of a compilation.
fn reject_warnings(diagnostics: &str, files: &[PathBuf]) -> Result<()> {
    let prefixes: Vec<String> = files.iter().map(|file| format!("{}:", file.display())).collect();
    let warnings: Vec<&str> = diagnostics
        .lines()
        .filter(|line| line.contains(": warning: "))
        .filter(|line| prefixes.iter().any(|prefix| line.starts_with(prefix)))
        .collect();
    if !warnings.is_empty() {
        bail!("javac reported warnings:\n{}", warnings.join("\n"));
    }
    Ok(())
}

fn run(command: &mut Command) -> Result<()> {
    run_for_stderr(command).map(drop)
}

/// Runs a command that must succeed, and returns its standard error.
fn run_for_stderr(command: &mut Command) -> Result<String> {
    let program = command.get_program().to_string_lossy().into_owned();
    let output = command.output().with_context(|| format!("cannot start {program}"))?;
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    if !output.status.success() {
        bail!("{program} failed: {}", stderr.trim());
    }
    Ok(stderr)
}
