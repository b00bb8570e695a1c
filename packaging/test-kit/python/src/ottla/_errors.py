"""The exceptions of this package."""


class OttlaError(Exception):
    """A cluster could not be started, reached or stopped."""


class ControlError(OttlaError):
    """The cluster rejected a control request. ``status`` is the HTTP status code."""

    def __init__(self, message: str, status: int) -> None:
        super().__init__(message)
        self.status = status

    def __reduce__(self) -> tuple[object, ...]:
        """Support pickling, which by default passes only the message to the constructor."""
        return type(self), (str(self), self.status), self.__dict__
