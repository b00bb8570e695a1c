"""Tests that the shared cluster's faults end with each test. Each test checks the fault of the previous test."""

import ottla
import pytest

faults = []


@pytest.fixture(scope="session")
def application(ottla_cluster):
    return ottla_cluster


def check_and_add_fault(cluster):
    if faults:
        with pytest.raises(ottla.ControlError):
            faults[-1].hits()
    faults.append(cluster.add_fault("disconnect", api="Produce"))


def test_direct_use(ottla_cluster):
    check_and_add_fault(ottla_cluster)


def test_use_through_a_session_fixture(application):
    check_and_add_fault(application)


def test_dynamic_use(request):
    check_and_add_fault(request.getfixturevalue("application"))


def test_a_stopped_cluster_is_not_an_error(ottla_cluster):
    check_and_add_fault(ottla_cluster)
    ottla_cluster.stop()


def test_without_the_cluster():
    assert len(faults) == 4
