use std::fs;
use std::process::Command;

use super::*;
use crate::clients::{catalog, suites};
use crate::commands::stdout_of;
use crate::test::changed::workspace::Workspace;

fn names(selection: Selection) -> String {
    match selection {
        Selection::Everything { .. } => "everything".to_owned(),
        Selection::Suites(names) => Vec::from_iter(names).join(" "),
    }
}

fn selected(files: &str) -> String {
    names(select(&files.split_whitespace().map(PathBuf::from).collect()))
}

#[test]
fn files_select_the_suites_of_all_their_areas() {
    assert_eq!(selected("tests/system/crash.rs"), "kcat");
    assert_eq!(selected("docs/compatibility.md"), "differ kcat manual packages");
    assert_eq!(
        selected("connectors/s3/src/lib.rs tests/system/nginx.sh"),
        "console kcat manual nginx"
    );
}

#[test]
fn any_file_outside_the_areas_selects_everything() {
    for file in [
        "new/file",
        "crates/sql-new/src/lib.rs",
        "crates/log/src/lib.rs",
        "crates/sql/Cargo.toml",
        "Cargo.lock",
        "tests/conformance/harness/harness.py",
        "xtask/src/clients/selection.rs",
        ".ci/run",
    ] {
        assert_eq!(selected(&format!("docs/sql.md {file}")), "everything", "{file}");
    }
}

#[test]
fn only_an_ancestor_that_differs_narrows_the_selection() {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path();
    let git = |arguments: &str| {
        let mut command = Command::new("git");
        command.args(["-c", "user.name=test", "-c", "user.email=test@example.com"]);
        command.args(["-c", "commit.gpgsign=false"]).args(arguments.split(' '));
        stdout_of(command.current_dir(root)).unwrap()
    };
    let commit = |file: &str| {
        fs::write(root.join(file), "").unwrap();
        git("add .");
        git("commit --message=change");
        git("rev-parse HEAD")
    };
    git("init");
    let first = commit("LICENSE");
    let second = commit("unknown");
    let abandoned = commit("SECURITY.md");
    git("reset --hard HEAD~");
    commit("CHANGELOG.md");
    let since = |base: &str| names(select_since(root, base).unwrap());
    assert_eq!(since(&second), "kcat packages");
    for base in [&first, &abandoned, "HEAD", "missing", "", &"0".repeat(40)] {
        assert_eq!(since(base), "everything", "{base}");
    }
}

#[test]
fn areas_name_existing_paths_and_short_suites() {
    let short = suites::short();
    for (paths, names) in AREAS {
        for path in paths.split_whitespace() {
            assert!(harness::root().join(path).exists(), "{path}");
        }
        for name in names.split_whitespace().chain([ALWAYS]) {
            assert!(short.iter().any(|suite| suite.name == name), "{name}");
        }
    }
}

#[test]
fn a_change_to_a_suite_selects_it() {
    for TestSuite { name, .. } in suites::short() {
        let location = Path::new(catalog::location(&name).unwrap());
        assert!(suites_of(location).is_none_or(|names| names.contains(&*name)), "{name}");
    }
}

#[test]
fn a_new_suite_must_be_assigned_to_its_areas() {
    let selected = suites_of(Path::new("crates/sql/src/lib.rs")).unwrap();
    let mut omitted: Vec<String> = suites::short().into_iter().map(|suite| suite.name).collect();
    omitted.retain(|name| name != ALWAYS && !selected.contains(name.as_str()));
    assert_eq!(
        omitted.join(" "),
        "confluent-kafka kafka-python aiokafka kafkajs franz-go java retry-order security \
         registry-python registry-js registry-go audit kafka-tools groups exchange differ nginx \
         test-kit kubernetes drill-java-2",
        "add the suite to each row of AREAS that it exercises, and here if it runs no SQL"
    );
}

#[test]
fn a_crate_selects_the_suites_of_its_dependents() {
    let workspace = Workspace::read(harness::root()).unwrap();
    for library in &workspace.packages {
        let Some(selected) = suites_of(&library.directory) else { continue };
        let packages = workspace.packages.iter();
        for dependent in packages.filter(|package| package.dependencies.contains(&library.name)) {
            // `cli` only starts the services, and the console tools parse SQL only for `--where`.
            if let (_, "ottla-cli") | ("ottla-cluster-view-sql", "ottla-console-tools") =
                (library.name.as_str(), dependent.name.as_str())
            {
                continue;
            }
            assert!(
                suites_of(&dependent.directory).is_some_and(|names| names.is_subset(&selected)),
                "{} depends on {}, whose row in AREAS lacks some of its suites",
                dependent.name,
                library.name
            );
        }
    }
}
