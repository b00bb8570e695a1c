"""The handle of a fault that was added to a cluster."""

from typing import Literal

from ottla._control import Control

Action = Literal["error", "delay", "disconnect", "lose-response"]


class Fault:
    """A fault that :meth:`Cluster.add_fault` added. ``id`` is its ID in the control interface."""

    def __init__(self, control: Control, fault_id: int) -> None:
        self._control = control
        self.id = fault_id

    def hits(self) -> int:
        """Return the number of requests that the fault has affected.

        Assert on this number, because a fault that never matches lets a test pass without testing anything.
        """
        return int(self._control.request("GET", f"/faults/{self.id}")["hits"])

    def remove(self) -> None:
        """Remove the fault."""
        self._control.request("DELETE", f"/faults/{self.id}")
