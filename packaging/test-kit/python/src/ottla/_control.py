"""The HTTP client for a cluster's control interface. It connects directly, without a proxy."""

import json
from collections.abc import Mapping
from contextlib import closing
from dataclasses import dataclass
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException
from typing import Any
from urllib.parse import urlsplit

from ottla._errors import ControlError, OttlaError


@dataclass(frozen=True)
class Control:
    """The control interface at ``url``. ``timeout`` is in seconds."""

    url: str
    timeout: float

    def request(self, method: str, path: str, body: Mapping[str, object] | None = None) -> Any:
        """Send a request, and return the decoded response."""
        content = None if body is None else json.dumps(body)
        try:
            with closing(HTTPConnection(urlsplit(self.url).netloc, timeout=self.timeout)) as connection:
                connection.request(method, path, content, {"Content-Type": "application/json"})
                response = connection.getresponse()
                text = response.read().decode()
        except (OSError, HTTPException) as error:
            raise OttlaError(f"{method} {path} failed: {error}\nhint: check that the cluster is still running") from error
        if response.status != HTTPStatus.OK:
            raise ControlError(f"{method} {path} failed with status {response.status}: {_message(text)}", response.status)
        return json.loads(text)


def _message(text: str) -> str:
    try:
        return str(json.loads(text)["error"])
    except (ValueError, KeyError):
        return text
