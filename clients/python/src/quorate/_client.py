"""The synchronous client. It needs no event loop, and only a worker starts lasting threads."""

import atexit
import contextvars
import os
import threading
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from datetime import timedelta
from functools import partial
from typing import Any, Self, Unpack
from uuid import UUID

from ._batches import BatchRecord
from ._blocking import drive
from ._config import Servers, seconds
from ._errors import closed, log
from ._login import FilePath, Login, LoginOptions, checked_options
from ._nodes import Nodes
from ._records import Codec, SendOptions, Sent
from ._sender import Sender
from ._signals import stop_at_signals
from ._socket_transport import SocketTransport
from ._tasks import Handler, check_handler
from ._thread_tasks import ThreadTasks
from ._worker import TICK_SECONDS, ConsumeOptions, Worker, current_worker


@dataclass
class OfProcess:
    nodes: Nodes
    sender: Sender
    workers: set[Worker] = field(default_factory=set)


class Client:
    """A client that threads and greenlets can share. It connects at the first call, and again after a fork.

    `servers` are the HTTP addresses of the nodes, and default to QUORATE_HTTP_NODES or QUORATE_SERVER. `credentials` is
    the path of a file, and defaults to QUORATE_CREDENTIALS. Sends and `cancel` retry for up to `timeout` seconds.

    Instead of a credentials file, the client takes a `token`, which may be a function that returns one, a `token_file`,
    or a `cert_file` with its `key_file`. It renews them by itself. `ca_file` then names the cluster's authority.
    """

    def __init__(
        self,
        servers: Servers = None,
        *,
        credentials: FilePath = None,
        timeout: float | timedelta = 30,
        **login: Unpack[LoginOptions],
    ) -> None:
        self._servers, self._credentials, self._timeout = servers, credentials, seconds("timeout", timeout)
        self._login = checked_options(login)
        path = self._create().nodes.login.path  # This reports wrong arguments now instead of at the first call.
        if path != (credentials or os.environ.get("QUORATE_CREDENTIALS")):
            self._credentials = path  # A relative path keeps the meaning that it has now.
        self._by_process: dict[int, OfProcess] = {}
        self._is_closing = False

    def send(self, topic: str, value: object, **options: Unpack[SendOptions]) -> Sent:
        """Stores a record once, and returns when a quorum has it on disk.

        If it raises a QuorateError whose `outcome` is "unknown", the record may have been stored.
        """
        return drive(self._own().sender.send(topic, value, options))

    def send_batch(
        self,
        topic: str,
        records: Iterable[BatchRecord],
        *,
        codec: Codec = "json",
        idempotency_key: str | UUID | None = None,
    ) -> list[Sent]:
        """Stores up to 1,000 records and 1 MiB with one request, and returns their results in the same order.

        Each record is a dictionary, as in `client.send_batch("orders", [{"key": "ada", "value": 1}, {"value": 2}])`.
        A batch is not a transaction. Unless all records are stored, the call raises a QuorateError whose `results` has a
        `Sent` or an error for each. To repeat the call safely, pass the same records and that error's `idempotency_key`.
        """
        return drive(self._own().sender.send_batch(topic, records, codec, idempotency_key))

    def cancel(self, topic: str, id: str | None = None, *, timer: str | UUID | None = None) -> bool:
        """Cancels a delayed record by its id, or a timer or a schedule by its name. Returns False if it is too late."""
        return drive(self._own().sender.cancel(topic, id, timer))

    def consume(self, topic: str, handler: Handler, *, group: str, **options: Unpack[ConsumeOptions]) -> None:
        """Calls `handler` in a pool of threads. A message is acknowledged if it returns, and retried if it raises.

        The worker runs until `stop` is set, the client is closed or, in the main thread, SIGINT or SIGTERM arrives. It
        then finishes the messages that it has received.
        """
        check_handler(handler, can_await=False)
        own = self._own()
        worker = Worker(own.nodes, topic, group, handler, options)

        def stop() -> None:
            worker.is_stopping = True
            if (event := options.get("stop")) is not None:  # Other workers may share it.
                event.set()

        own.workers.add(worker)
        worker.is_stopping = self._is_closing
        try:
            with stop_at_signals(stop) as serve_signals:
                _run(worker, topic, serve_signals)
        finally:
            own.workers.discard(worker)
            if self._is_closing and not own.workers:
                drive(own.nodes.close())

    def close(self) -> None:
        """Stops the workers, waits for their handlers, and closes the connections.

        In a handler, it returns at once, and the connections are closed when the workers have ended.
        """
        self._is_closing = True
        if own := self._by_process.get(os.getpid()):
            workers = own.workers.copy()
            for worker in workers:
                worker.is_stopping = True
            if current_worker.get() not in workers:
                for worker in workers:
                    _finish(worker, os.getpid())
                drive(own.nodes.close())

    def _create(self) -> OfProcess:
        nodes = Nodes(self._servers, Login(self._credentials, self._login), SocketTransport())
        return OfProcess(nodes, Sender(nodes, self._timeout))

    def _own(self) -> OfProcess:
        process = os.getpid()
        if not (own := self._by_process.get(process)):
            if self._is_closing:
                raise closed()
            own = self._by_process.setdefault(process, self._create())
            for other in self._by_process.copy().keys() - {process}:  # A fork has copied their connections.
                self._by_process.pop(other, None)
        if own.nodes.is_closed:
            raise closed()
        return own

    def __getstate__(self) -> dict[str, Any]:
        """A copy, such as one that `multiprocessing` passes to another process, opens its own connections."""
        return self.__dict__ | {"_by_process": {}}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _run(worker: Worker, topic: str, serve_signals: Callable[[], None]) -> None:
    """Runs the worker in other threads. The calling thread holds no lock, so a signal handler may use the client."""
    context = contextvars.copy_context()
    context.run(current_worker.set, worker)
    tasks, ended, failures = ThreadTasks(context), threading.Event(), list[BaseException]()

    async def main() -> None:
        try:
            await worker.run(tasks)
        except BaseException as error:
            failures.append(error)
        ended.set()

    # Python does not wait for a daemon thread that has called `consume`.
    finish, caller = partial(_finish, worker, os.getpid()), threading.current_thread()
    atexit.register(finish)
    try:
        tasks.launch(main())
        while not ended.wait(TICK_SECONDS):
            serve_signals()
            if caller is not threading.main_thread() and not threading.main_thread().is_alive():
                if not worker.is_stopping and not caller.daemon:
                    log.warning(
                        "the worker of %s stops with the main thread; join its thread to keep it running", topic
                    )
                worker.is_stopping = True
    finally:
        finish()  # After an exception such as SystemExit from a signal handler, the worker still finishes its messages.
        atexit.unregister(finish)
    if failures:
        raise failures[0]


def _finish(worker: Worker, process: int) -> None:
    """Stops a worker and waits for it. It polls, because a signal handler that calls it must not wait for a lock."""
    worker.is_stopping = True
    while worker.is_running and os.getpid() == process:
        time.sleep(0.01)
