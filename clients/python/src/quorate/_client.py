"""The synchronous client. It runs an `AsyncClient` in a thread, so leases are extended even while handlers block."""

import asyncio
import atexit
import inspect
import os
import signal
import threading
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any, Self, TypeVar, Unpack

from ._async_client import AsyncClient
from ._config import CredentialsPath, Servers
from ._errors import QuorateError, invalid
from ._records import SendOptions, Sent
from ._worker import ConsumeOptions, Handler

Result = TypeVar("Result")


class Client:
    """A client that threads can share. It connects at the first call, and again after a fork.

    `servers` are the HTTP addresses of the nodes, and default to QUORATE_HTTP_NODES or QUORATE_SERVER. `credentials` is
    the path of a file, and defaults to QUORATE_CREDENTIALS. `send` and `cancel` retry for up to `timeout` seconds.
    """

    def __init__(self, servers: Servers = None, *, credentials: CredentialsPath = None, timeout: float = 30) -> None:
        self._create = partial(AsyncClient, servers, credentials=credentials, timeout=timeout)
        self._create()  # This reports wrong arguments now instead of at the first call.
        self._locks: dict[int, threading.Lock] = {}
        self._by_process: dict[int, tuple[AsyncClient, asyncio.AbstractEventLoop]] = {}
        self._is_closed = False
        atexit.register(self.close)

    def send(self, topic: str, value: object, **options: Unpack[SendOptions]) -> Sent:
        """Stores a record once, and returns when a quorum has it on disk.

        If it raises a QuorateError whose `outcome` is "unknown", the record may have been stored.
        """
        return self._run(lambda client: client.send(topic, value, **options))

    def cancel(self, topic: str, id: str | None = None, *, timer: str | None = None) -> bool:
        """Cancels a delayed record by its id, or a timer or a schedule by its name. Returns False if it is too late."""
        return self._run(lambda client: client.cancel(topic, id, timer=timer))

    def consume(self, topic: str, handler: Handler, *, group: str, **options: Unpack[ConsumeOptions]) -> None:
        """Calls `handler` in a pool of threads. A message is acknowledged if it returns, and retried if it raises.

        The worker runs until `stop` is set, the client is closed or, in the main thread, SIGINT or SIGTERM arrives. It
        then finishes the messages that it has received.
        """
        if inspect.iscoroutinefunction(handler):
            raise invalid("an async handler needs AsyncClient")
        with _on_signals(options.setdefault("stop", threading.Event()).set):
            self._run(lambda client: client._work(topic, group, handler, options, in_threads=True))

    def close(self) -> None:
        """Stops the workers, waits for their handlers, and closes the connections. Do not call it in a handler."""
        atexit.unregister(self.close)
        if os.getpid() in self._by_process:
            self._run(AsyncClient.close)
        with self._lock():
            self._is_closed = True
            if own := self._by_process.pop(os.getpid(), None):
                own[1].call_soon_threadsafe(own[1].stop)

    def _lock(self) -> threading.Lock:
        """Each process has its own lock, because a fork may copy a lock that another thread holds."""
        return self._locks.setdefault(os.getpid(), threading.Lock())

    def _run(self, call: Callable[[AsyncClient], Coroutine[Any, Any, Result]]) -> Result:
        with self._lock():
            if self._is_closed:
                raise QuorateError("QUORATE_CLOSED", "the client is closed")
            if os.getpid() not in self._by_process:
                pair = self._by_process[os.getpid()] = (self._create(), asyncio.new_event_loop())
                threading.Thread(target=_serve, args=pair, name="quorate", daemon=True).start()
            client, loop = self._by_process[os.getpid()]
            future = asyncio.run_coroutine_threadsafe(call(client), loop)
        try:
            return future.result()
        finally:
            future.cancel()  # An exception such as KeyboardInterrupt must not leave the call running.

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _serve(_client: AsyncClient, loop: asyncio.AbstractEventLoop) -> None:
    """Runs the loop. This frame refers to the client, so that a forked child never finalizes its parent's connections."""
    loop.run_forever()
    # Other threads may still wait for calls, which now end with QUORATE_CLOSED.
    loop.run_until_complete(asyncio.wait([loop.create_task(asyncio.sleep(0)), *asyncio.all_tasks(loop)]))
    loop.close()


@contextmanager
def _on_signals(stop: Callable[[], None]) -> Iterator[None]:
    """Calls `stop` at the first SIGINT or SIGTERM, and lets the second one end the process."""

    def on_signal(*_: object) -> None:
        stop()
        for number in previous:
            signal.signal(number, signal.SIG_DFL)

    numbers = (signal.SIGINT, signal.SIGTERM) if threading.current_thread() is threading.main_thread() else ()
    previous = {number: signal.signal(number, on_signal) for number in numbers}
    try:
        yield
    finally:
        for number, handler in previous.items():
            signal.signal(number, handler)
