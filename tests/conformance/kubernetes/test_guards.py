"""Changes that the chart must reject or warn about. Only the hook runs here, and the nodes stay pending."""

import pytest
from harness import TIMEOUT_SECONDS, CommandError, until
from release import CHART, Release


@pytest.fixture(autouse=True)
def pending_nodes(release: Release) -> None:
    release.kubelet.unschedulable.update(f"ottla-{node}" for node in range(5))


def size(release: Release) -> int:
    return int(release.kubectl("get", "statefulset", "ottla", "--output=jsonpath={.spec.replicas}"))


def hook_log(release: Release) -> str:
    return list(release.kubelet.pods.values())[-1].log.read_text()


@pytest.mark.parametrize("hook", [pytest.param("pre-upgrade", marks=pytest.mark.long), "pre-rollback"])
def test_unreachable_cluster_keeps_its_pods(release: Release, hook: str) -> None:
    release.apply(replicas=3)
    release.apply(replicas=4)
    with pytest.raises(CommandError, match="ottla-scale-down"):
        if hook == "pre-upgrade":
            release.apply(replicas=3)
        else:
            release.helm("rollback", "ottla", "--timeout=2m")
    assert "cannot list the brokers" in hook_log(release)
    assert size(release) == 4


@pytest.mark.long
def test_rollback_cannot_change_the_security_protocol(release: Release) -> None:
    release.apply()
    release.kubectl("delete", "statefulset,configmap", "ottla", "--ignore-not-found")
    # The hook runs although the secrets do not exist yet.
    release.apply(tls={"secretName": "later"}, auth={"secretName": "later"})
    with pytest.raises(CommandError, match="ottla-scale-down"):
        release.helm("rollback", "ottla", "--timeout=2m")
    assert "from SASL_SSL to PLAINTEXT" in hook_log(release)


def test_new_installation_must_include_all_nodes_with_data(release: Release) -> None:
    release.apply(replicas=5)
    until(lambda: "data-ottla-4" in release.kubectl("get", "persistentvolumeclaims"), "the claims exist", TIMEOUT_SECONDS)
    release.kubectl("patch", "persistentvolumeclaim", "data-ottla-4", "--subresource=status", '--patch={"status": {"phase": "Bound"}}')
    release.helm("uninstall", "ottla")
    with pytest.raises(CommandError, match="data-ottla-4 would be left out; set replicas to 5"):
        release.apply(replicas=3)
    release.apply(replicas=5)


def test_shrinking_below_the_seeds_warns_about_the_quorum(release: Release) -> None:
    assert "fewer than three nodes" not in release.apply()
    notes = release.helm("upgrade", "ottla", CHART, "--set=replicas=2", "--no-hooks")
    assert "Do not delete a PersistentVolumeClaim" in notes
