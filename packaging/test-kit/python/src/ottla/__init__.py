"""Starts a real Kafka-compatible cluster for a test, and makes it fail on request."""

from ottla._cluster import Cluster, Node, Service
from ottla._errors import ControlError, OttlaError
from ottla._fault import Action, Fault

__all__ = ["Action", "Cluster", "ControlError", "Fault", "Node", "OttlaError", "Service"]
