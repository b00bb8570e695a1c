"""The exceptions of this package."""


class OttlaError(Exception):
    """A cluster could not be started, reached or stopped."""


class ControlError(OttlaError):
    """The cluster rejected a control request. ``status`` is the HTTP status code."""

    def __init__(self, message: str, status: int) -> None:
        super().__init__(message)
        self.status = status
