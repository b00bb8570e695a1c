"""Checks of the chart that need no cluster."""

import json
from typing import Any

import pytest
import yaml
from container import expand
from control_plane import Object
from harness import CommandError, run
from release import CHART

EVERYTHING = {"tls": {"secretName": "a"}, "auth": {"secretName": "b"}, "external": {"type": "LoadBalancer"}}


def render(**values: Any) -> dict[str, Object]:
    """Returns the resources by kind and name."""
    text = run("helm", "template", "ottla", CHART, "--values=-", stdin=json.dumps(values))
    return {f"{resource['kind']}/{resource['metadata']['name']}": resource for resource in yaml.safe_load_all(text)}


def pod_template(**values: Any) -> Object:
    return dict(render(**values)["StatefulSet/ottla"]["spec"]["template"])


def settings(**values: Any) -> dict[str, str]:
    arguments = pod_template(**values)["spec"]["containers"][0]["args"]
    return dict(argument.split("=", 1) for argument in arguments[1::2])


@pytest.mark.parametrize("values", [{}, EVERYTHING])
def test_chart_passes_lint_and_renders_the_same_every_time(values: Object) -> None:
    run("helm", "lint", "--strict", CHART, "--values=-", stdin=json.dumps(values))
    assert render(**values) == render(**values)


@pytest.mark.parametrize(("replicas", "expected"), [(1, 1), (2, 2), (3, 3), (12, 3)])
def test_seeds_and_replication_fit_the_size(replicas: int, expected: int) -> None:
    found = settings(replicas=replicas)
    assert len(found["controller.quorum.bootstrap.servers"].split(",")) == expected
    assert found["ottla.replication.automatic"] == "true"
    assert not [name for name in found if name.endswith(("replication.factor", "min.isr", "min.insync.replicas"))]


@pytest.mark.parametrize("external", ["none", "NodePort", "LoadBalancer"])
def test_scaling_does_not_change_the_pods(external: str) -> None:
    values = {"type": external, "allowUnauthenticated": True}
    assert pod_template(replicas=3, external=values) == pod_template(replicas=12, external=values)


def test_client_certificates_count_as_authentication_for_external_services() -> None:
    values = {"tls": {"secretName": "a"}, "external": {"type": "LoadBalancer"}}
    assert "Service/ottla-0-external" in render(config={"listener.name.external.ssl.client.auth": "required"}, **values)


def test_secured_cluster_opens_its_metrics_only_to_chosen_peers() -> None:
    peer = {"namespaceSelector": {"matchLabels": {"name": "monitoring"}}}
    config = {"ottla.console.listener": "https://0.0.0.0:9021/", "ottla.sql.listener": ""}
    resources = render(networkPolicy={"metricsFrom": [peer]}, config=config, **EVERYTHING)
    everyone, scrapers = resources["NetworkPolicy/ottla"]["spec"]["ingress"]
    assert everyone == {"ports": [{"port": port} for port in [9092, 9093, 9094, 9095, 9021]]}
    assert scrapers["ports"] == [{"port": 9464}]
    assert scrapers["from"][1:] == [peer]
    assert "NetworkPolicy/ottla" not in render()
    assert "NetworkPolicy/ottla" not in render(networkPolicy={"enabled": False}, **EVERYTHING)


def test_config_values_reach_the_node_unchanged() -> None:
    config = {"a.bytes": 10_000_000_000, "a.ratio": 0.5, "a.flag": False, "a.list": ["x", 2_000_000], "b": {"c": 'y: "z" #\\'}}
    expected = {"a.bytes": "10000000000", "a.ratio": "0.5", "a.flag": "false", "a.list": "x,2000000", "b.c": 'y: "z" #\\'}
    assert expected.items() <= settings(config=config).items()


def test_config_overrides_defaults_but_keeps_the_administrator() -> None:
    found = settings(config={"ottla.balancer.mode": "off", "super.users": "User:bob"}, **EVERYTHING)
    assert found["ottla.balancer.mode"] == "off"
    assert found["super.users"] == "User:$(ADMIN_USERNAME);User:bob"


@pytest.mark.parametrize(("listener", "expected"), [(None, []), ("localhost:5439", []), ("0.0.0.0:5440", [5440])])
def test_service_has_a_postgres_port_only_if_other_pods_can_reach_the_listener(listener: str | None, expected: list[int]) -> None:
    ports = render(config={"ottla.sql.postgres.listener": listener})["Service/ottla"]["spec"]["ports"]
    assert [port["port"] for port in ports] == [9092, *expected]


def test_largest_long_is_not_rounded() -> None:
    assert settings(config={"a.ms": 2**63 - 1, "b.ms": 2**53 - 1}).items() >= {("a.ms", str(2**63 - 1)), ("b.ms", str(2**53 - 1))}


def test_dollar_signs_survive_the_expansion_of_variables() -> None:
    assert expand(settings(config={"a": "pa$$word$$$-$(NODE_ID)"})["a"], {"NODE_ID": "1"}) == "pa$$word$$$-1"


def test_list_of_super_users_is_separated_by_semicolons() -> None:
    found = settings(config={"super.users": ["User:CN=a,O=b", "User:c"]}, **EVERYTHING)
    assert found["super.users"] == "User:$(ADMIN_USERNAME);User:CN=a,O=b;User:c"


def test_only_the_hook_starts_without_the_secrets() -> None:
    resources = render(**EVERYTHING)
    for name, expected in [("Job/ottla-scale-down", True), ("StatefulSet/ottla", False)]:
        pod = resources[name]["spec"]["template"]["spec"]
        sources = pod["volumes"] + [variable.get("valueFrom", {}) for variable in pod["containers"][0]["env"]]
        references = [source[kind] for source in sources for kind in ["secret", "secretKeyRef"] if kind in source]
        assert [reference.get("optional", False) for reference in references] == [expected] * 3


def test_hook_has_the_pod_annotations() -> None:
    assert render(podAnnotations={"a": "b"})["Job/ottla-scale-down"]["spec"]["template"]["metadata"]["annotations"] == {"a": "b"}


def test_default_node_ports_are_in_the_static_band() -> None:
    resources = render(replicas=12, external={"type": "NodePort", "allowUnauthenticated": True})
    assert all(30000 <= int(port) <= 30085 for port in resources["ConfigMap/ottla-node-ports"]["data"].values())


@pytest.mark.parametrize("name", ["3scale", "my.kafka"])
def test_release_name_must_be_valid_for_a_service(name: str) -> None:
    with pytest.raises(CommandError, match="must start with a letter and contain no dots"):
        run("helm", "template", name, CHART)


def test_long_release_names_stay_distinct() -> None:
    texts = [run("helm", "template", "a" * 52 + last, CHART, "--show-only=templates/statefulset.yaml") for last in "bc"]
    first, second = (yaml.safe_load(text)["metadata"]["name"] for text in texts)
    assert first != second
    assert len(first) <= 48


def test_unquoted_off_turns_the_balancer_off() -> None:
    assert "ottla.balancer.mode=off" in run("helm", "template", CHART, "--values=-", stdin="config: {ottla.balancer.mode: off}")


def test_domain_replaces_the_lookup_of_the_load_balancer() -> None:
    external = {"type": "LoadBalancer", "domain": "example.org", "allowUnauthenticated": True}
    assert settings(external=external)["advertised.listeners"].endswith(",EXTERNAL://$(POD_NAME).example.org:9095")
    assert "initContainers" not in pod_template(external=external)["spec"]
    assert "Role/ottla" not in render(external=external)


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"replicas": 0}, "replicas"),
        ({"replicaCount": 3}, "replicaCount"),
        ({"external": {"type": "Ingress"}}, "external/type"),
        ({"external": {"type": "LoadBalancer"}}, "external.allowUnauthenticated=true"),
        ({"external": {"type": "NodePort"}, "tls": {"secretName": "a"}}, "external.allowUnauthenticated=true"),
        ({"storage": {"size": "20GB"}}, "storage/size"),
        ({"config": {"node": {"id": 1}}}, "must not set node.id"),
        ({"config": {"num.partitions": 6, "num": {"partitions": 12}}}, "sets num.partitions twice"),
        ({"config": {"a.ms": 2**53 + 1}}, "put the number in quotes"),
        ({"config": {"a.ms": -(2**53) - 1}}, "put the number in quotes"),
    ],
)
def test_invalid_values_are_rejected(values: Object, message: str) -> None:
    with pytest.raises(CommandError, match=message):
        render(**values)
