"""The crate, with `cargo test` and rdkafka. Clippy checks the tests while they compile."""

import pytest
from project import BINARY, CACHE, FAKE_BINARY, MISSING_BINARY, ROOT, SUITE, code_blocks

README = ROOT / "crates/test/README.md"


@pytest.fixture(scope="module")
def project(empty_project):
    for name in ["rust-toolchain.toml", "rustfmt.toml"]:
        empty_project.copy(ROOT / name, name)
    empty_project.run("cargo init --lib --name orders --vcs none\n" + code_blocks(README, "sh")[0])
    empty_project.copy(SUITE / "rust/Cargo.lock", "Cargo.lock")
    empty_project.copy(SUITE / "rust/api.rs", "tests/api.rs")
    empty_project.write("tests/orders.rs", code_blocks(README, "rust")[0])
    # The archive has fixed modification times, so cargo would reuse the build of an earlier run.
    empty_project.run("find third_party -type f -exec touch {} +")
    empty_project.environment |= {
        "CARGO_TARGET_DIR": str(CACHE / "rust"),
        "CARGO_PROFILE_DEV_DEBUG": "false",
        # librdkafka compiles several times faster without optimization.
        "CFLAGS": "-O0 -g0",
        "RUSTC_WORKSPACE_WRAPPER": empty_project.run("rustc --print sysroot").strip() + "/bin/clippy-driver",
        "CLIPPY_ARGS": "-Dwarnings",
    }
    return empty_project


def test_readme(project):
    assert "1 passed" in project.run("cargo test --test orders", OTTLA_BINARY=str(BINARY))


def test_api(project):
    assert "7 passed" in project.run("cargo test --features tokio/test-util --test api", **FAKE_BINARY)


def test_a_missing_binary_gives_a_hint(project):
    assert "hint: put ottla on the PATH" in project.run("cargo test --test orders", succeeds=False, **MISSING_BINARY)


def test_lint(project):
    project.run("cargo fmt --check")
