"""Sends the requests of `Client` with the standard library, in the calling thread.

It holds no lock, so a signal handler or a log handler may send during another send. It looks up sockets, queues and
threads only when it needs them, so that it gets gevent's versions even if it was imported before the monkey patching.
"""

import http.client
import ipaddress
import queue
import socket
import ssl
import threading
import weakref
from collections import deque
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from functools import cached_property, partial
from time import monotonic
from typing import Any
from urllib.parse import urlsplit

from ._blocking import blocking, sleep
from ._transport import CALLS_MAX, IDLE_SECONDS, NoResponseError, NotHttpError, Request, Response, too_late


@dataclass
class Idle:
    connection: http.client.HTTPConnection
    tls: ssl.SSLContext | None
    since: float


class SocketTransport:
    """Belongs to the process that has created it."""

    def __init__(self) -> None:
        self._idle: dict[str, deque[Idle]] = {}
        """The open connections without a request, by URL. The one that was used last comes last."""
        self._turns: queue.SimpleQueue[None] = queue.SimpleQueue()
        for _ in range(CALLS_MAX):
            self._turns.put(None)
        self._is_closed = False
        weakref.finalize(self, _close_all, self._idle)

    async def request(self, request: Request) -> Response:
        return await blocking(partial(self._request, request))

    async def sleep(self, seconds: float) -> None:
        await sleep(seconds)

    @asynccontextmanager
    async def turn(self, deadline: float) -> AsyncIterator[None]:
        try:
            await blocking(partial(self._turns.get, timeout=min(_left(deadline), threading.TIMEOUT_MAX / 2)))
        except queue.Empty:
            raise too_late() from None
        try:
            yield
        finally:
            self._turns.put(None)

    def loop(self) -> None:
        return None

    async def close(self) -> None:
        self._is_closed = True
        _close_all(self._idle)

    def _request(self, request: Request) -> Response:
        deadline, idle = monotonic() + request.seconds, self._idle.setdefault(request.url, deque())
        try:
            connection = _reuse(idle, request.tls) or self._connect(request, deadline)
        except (OSError, UnicodeError) as error:
            raise NoResponseError(error, was_sent=False) from None
        try:
            response = _exchange(connection, request, deadline)
        except BaseException as error:
            connection.close()
            if isinstance(error, OSError | http.client.IncompleteRead):
                raise NoResponseError(error, was_sent=True) from None
            if isinstance(error, http.client.HTTPException | ValueError):
                raise NoResponseError(NotHttpError(str(error)), was_sent=True) from None
            raise
        if connection.sock and not self._is_closed:
            idle.append(Idle(connection, request.tls, monotonic()))
        else:
            connection.close()
        return response

    def _connect(self, request: Request, deadline: float) -> http.client.HTTPConnection:
        url = urlsplit(request.url)
        host, default_port = url.hostname or "", 443 if url.scheme == "https" else 80
        connection = http.client.HTTPConnection(host, url.port or default_port)
        connection.default_port, connection.auto_open = default_port, False
        connection.sock = _open(_resolve(host, connection.port, deadline), deadline)
        try:
            connection.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if url.scheme == "https":
                tls = request.tls or self._system_tls
                connection.sock.settimeout(_left(deadline))
                connection.sock = tls.wrap_socket(connection.sock, server_hostname=host.rstrip("."))
        except BaseException:
            connection.close()
            raise
        return connection

    @cached_property
    def _system_tls(self) -> ssl.SSLContext:
        return ssl.create_default_context()


def _left(deadline: float) -> float:
    """Is never 0, so that a thread which was kept from running still reads the answer that has arrived meanwhile."""
    return max(deadline - monotonic(), 0.01)


def _resolve(host: str, port: int, deadline: float) -> Sequence[Any]:
    """Looks up a host name in a thread of its own, because the system's resolver takes no timeout."""
    look_up = partial(socket.getaddrinfo, host, port, type=socket.SOCK_STREAM)
    with suppress(ValueError):
        ipaddress.ip_address(host)
        return look_up()
    outcomes: list[Sequence[Any] | Exception] = []

    def run() -> None:
        try:
            outcomes.append(look_up())
        except Exception as error:
            outcomes.append(error)

    thread = threading.Thread(target=run, name="quorate-resolver", daemon=True)
    try:
        thread.start()
    except RuntimeError:  # Some versions of Python start no thread while they exit.
        return look_up()
    thread.join(_left(deadline))
    if not outcomes:
        raise OSError(f"the lookup of {host} has timed out")
    if isinstance(outcomes[0], Exception):
        raise outcomes[0]
    return outcomes[0]


def _open(addresses: Sequence[Any], deadline: float) -> socket.socket:
    """Connects to the first address that accepts. Each gets a share of the time, so a silent one hides no other."""
    failure = OSError("the host name has no address")
    for index, (family, kind, protocol, _, address) in enumerate(addresses):
        opened = None
        try:
            opened = socket.socket(family, kind, protocol)
            opened.settimeout(_left(deadline) / (len(addresses) - index))
            opened.connect(address)
            return opened
        except BaseException as error:
            if opened:
                opened.close()
            if not isinstance(error, OSError):
                raise
            failure = failure if isinstance(failure, ConnectionRefusedError) else error
    raise failure


def _exchange(connection: http.client.HTTPConnection, request: Request, deadline: float) -> Response:
    opened = connection.sock
    opened.settimeout(_left(deadline))
    # A node may refuse a large body and close the connection before all of it is sent. Its answer can still be read.
    with suppress(BrokenPipeError, ConnectionResetError, ssl.SSLEOFError):
        connection.request(request.method, urlsplit(request.url).path + request.path, request.body, request.headers)
    opened.settimeout(_left(deadline))
    with connection.getresponse() as response:
        return Response(response.status, response.headers.get_content_type(), response.read())


def _reuse(idle: deque[Idle], tls: ssl.SSLContext | None) -> http.client.HTTPConnection | None:
    with suppress(IndexError):  # There is no connection left.
        while monotonic() - idle[0].since >= IDLE_SECONDS:
            idle.popleft().connection.close()
        while True:
            newest = idle.pop()
            if newest.tls is tls and _is_open(newest.connection.sock):
                return newest.connection
            newest.connection.close()
    return None


def _is_open(opened: socket.socket) -> bool:
    """An idle connection has nothing to read, unless the node has closed it."""
    try:
        opened.settimeout(0)
        opened.recv(1)
    except OSError as error:
        return isinstance(error, BlockingIOError | ssl.SSLWantReadError)
    return False


def _close_all(idle: dict[str, deque[Idle]]) -> None:
    """Sends nothing, not even the last message of TLS, so the child of a fork does not disturb its parent."""
    for connections in list(idle.values()):
        with suppress(IndexError):
            while True:
                connections.pop().connection.close()
