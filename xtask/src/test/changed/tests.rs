use std::path::PathBuf;

use super::workspace::{Package, Target};
use super::*;

/// `cli` depends on `node`, `node` on `log`, and `log` on `wire`. The `log` tests depend on `sim`.
fn workspace() -> Workspace {
    let package = |name: &str, dependencies: &str, dev_dependencies: &str| Package {
        name: name.to_owned(),
        directory: Path::new("crates").join(name),
        dependencies: dependencies.split_whitespace().map(str::to_owned).collect(),
        dev_dependencies: dev_dependencies.split_whitespace().map(str::to_owned).collect(),
    };
    let target = |package: &str, kind, name: &str, source: &str| Target {
        package: package.to_owned(),
        kind,
        name: name.to_owned(),
        source: Path::new("crates").join(package).join(source),
        has_tests: kind != Kind::Example,
        has_doc_tests: name == "wire",
    };
    let packages = vec![
        package("wire", "", ""),
        package("sim", "", ""),
        package("log", "wire", "sim"),
        package("node", "log", ""),
        package("cli", "node", ""),
    ];
    let targets = vec![
        target("wire", Kind::Lib, "wire", "src/lib.rs"),
        target("wire", Kind::Example, "dump", "examples/dump.rs"),
        target("sim", Kind::Lib, "sim", "src/lib.rs"),
        target("log", Kind::Lib, "log", "src/lib.rs"),
        target("log", Kind::Test, "disk", "tests/disk.rs"),
        target("node", Kind::Lib, "node", "src/lib.rs"),
        target("cli", Kind::Bin, "ottla", "src/main.rs"),
        target("cli", Kind::Test, "clients", "tests/clients/main.rs"),
        target("cli", Kind::Test, "system", "../../tests/system/main.rs"),
    ];
    Workspace { packages, targets }
}

fn selection(workspace: &Workspace, file: &str) -> Selection {
    let sources = [
        ("tests/system/main.rs", r#"#[path = "../../crates/cli/tests/clients/server.rs"]"#),
        ("crates/log/src/segment.rs", r#"read(format!("../../tests/golden/log/{name}"))"#),
        ("crates/node/src/lib.rs", r#"#[path = "../../wire/tests/page/mod.rs"]"#),
        ("crates/wire/tests/page/mod.rs", r#"Path::new("../../docs").join(file)"#),
        ("crates/sim/src/lib.rs", r#"root.join("../..") "#),
    ];
    let references: Vec<_> = sources
        .iter()
        .flat_map(|(source, text)| references::find(workspace, Path::new(source), text))
        .collect();
    selection::select(workspace, &references, &BTreeSet::from([PathBuf::from(file)]))
}

/// Returns the names of the targets selected by a change to the file.
fn selected(file: &str) -> String {
    let workspace = workspace();
    let Selection::Targets(reasons) = selection(&workspace, file) else {
        return "everything".to_owned();
    };
    let names: Vec<&str> = reasons.keys().map(|index| &*workspace.targets[*index].name).collect();
    names.join(" ")
}

#[test]
fn a_library_selects_its_transitive_dependents() {
    assert_eq!(selected("crates/log/src/a/b.rs"), "log disk node ottla clients system");
    assert_eq!(selected("crates/node/Cargo.toml"), "node ottla clients system");
}

#[test]
fn a_dev_dependency_counts_for_one_level() {
    assert_eq!(selected("crates/sim/src/lib.rs"), "sim log disk");
}

#[test]
fn a_program_selects_the_tests_of_its_package() {
    assert_eq!(selected("crates/cli/src/stop.rs"), "ottla clients system");
}

#[test]
fn test_code_selects_only_its_target() {
    assert_eq!(selected("crates/log/tests/disk.rs"), "disk");
    assert_eq!(selected("crates/log/tests/disk/faults.rs"), "disk");
    assert_eq!(selected("crates/log/src/segment/tests.rs"), "log");
    assert_eq!(selected("crates/cli/tests/clients/sql.rs"), "clients");
    assert_eq!(selected("tests/system/faults/mod.rs"), "system");
}

#[test]
fn shared_test_data_selects_its_package() {
    assert_eq!(selected("crates/log/tests/data/segment.log"), "log disk");
}

#[test]
fn references_select_their_users() {
    assert_eq!(selected("crates/cli/tests/clients/server.rs"), "clients system");
    assert_eq!(selected("tests/golden/log/0.log"), "log");
    assert_eq!(selected("docs/sql.md"), "wire dump node system");
}

#[test]
fn files_outside_packages_select_their_readers() {
    assert_eq!(selected("packaging/ottla.service"), "system");
    assert_eq!(selected(".ci/run"), "");
}

#[test]
fn build_files_and_unknown_files_select_everything() {
    for file in ["Cargo.toml", "Cargo.lock", "new/file", "tests/golden/new/file"] {
        assert_eq!(selected(file), "everything", "{file}");
    }
}

#[test]
fn examples_are_built_but_do_not_run() {
    let workspace = workspace();
    let reasons = Reasons::from([(0, String::new()), (1, String::new())]);
    let scope = scope_of(Path::new("/p"), &workspace, &reasons);
    let packages = "--package=ottla-cli --package=wire --features=harness/system-tests";
    assert_eq!(scope.targets.join(" "), format!("{packages} --example=dump --lib"));
    assert_eq!(scope.doc_packages.unwrap().join(" "), packages);
    assert_eq!(scope.binaries.unwrap(), [Path::new("/p/crates/wire/src/lib.rs")]);
}

#[test]
fn the_listed_readers_are_targets_of_this_workspace() {
    let workspace = Workspace::read(harness::root()).unwrap();
    for name in selection::READERS.iter().flat_map(|(_, names)| *names) {
        assert!(workspace.targets.iter().any(|target| target.name == *name), "{name}");
    }
}
