"""What the deciding code needs from an HTTP library. Each of the two clients has its own implementation."""

import asyncio
import ssl
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field
from typing import Protocol

from ._errors import QuorateError

# At most this many sends and cancellations are in flight, because each needs a connection and a producer.
CALLS_MAX = 64
# A node closes an idle connection after 10 seconds. A request that is sent just then would have an unknown outcome.
IDLE_SECONDS = 5.0


@dataclass
class Request:
    method: str
    url: str
    """The node's address, which may end in the path prefix of a reverse proxy."""
    path: str
    headers: dict[str, str] = field(repr=False)
    body: bytes | None
    tls: ssl.SSLContext | None
    """None stands for the system's authorities."""
    seconds: float


@dataclass
class Response:
    status: int
    media_type: str
    data: bytes


class NotHttpError(Exception):
    """The peer has answered in another protocol. The argument contains the beginning of its answer."""


class NoResponseError(Exception):
    """A request has got no response. If `was_sent` is false, the node has certainly not received it."""

    def __init__(self, cause: BaseException, was_sent: bool) -> None:
        super().__init__()
        self.cause = cause
        self.was_sent = was_sent


class Transport(Protocol):
    async def request(self, request: Request) -> Response:
        """Sends the request once. Raises NoResponseError if that fails or takes more than `request.seconds`."""

    async def sleep(self, seconds: float) -> None: ...

    def turn(self, deadline: float) -> AbstractAsyncContextManager[object]:
        """Waits until fewer than CALLS_MAX other calls have their turn. Workers need none, so sends cannot delay them."""

    def loop(self) -> asyncio.AbstractEventLoop | None:
        """Returns the event loop that runs the calling coroutine, or None if `drive` runs it."""

    async def close(self) -> None: ...


def too_late() -> QuorateError:
    return QuorateError("QUORATE_TIMEOUT", "the timeout passed before the request could be sent", True)
