"""The client for asyncio."""

import asyncio
import contextvars
import sys
from collections.abc import Iterable
from contextlib import AbstractContextManager, nullcontext
from datetime import timedelta
from typing import Self, Unpack
from uuid import UUID

from ._asyncio_tasks import AsyncioTasks
from ._batches import BatchRecord
from ._config import Servers, seconds
from ._errors import closed
from ._login import FilePath, Login, LoginOptions, checked_options
from ._nodes import Nodes
from ._records import Codec, SendOptions, Sent
from ._sender import Sender
from ._tasks import Handler, check_handler
from ._worker import ConsumeOptions, Worker, current_worker


class AsyncClient:
    """A client for asyncio. It takes the same arguments as `Client`, and works in any number of event loops."""

    def __init__(
        self,
        servers: Servers = None,
        *,
        credentials: FilePath = None,
        timeout: float | timedelta = 30,
        **login: Unpack[LoginOptions],
    ) -> None:
        # Importing aiohttp is slow, and it creates TLS contexts, which must not precede gevent's monkey patching.
        from ._aiohttp_transport import AiohttpTransport

        self._nodes = Nodes(servers, Login(credentials, checked_options(login)), AiohttpTransport())
        self._sender = Sender(self._nodes, seconds("timeout", timeout))
        self._workers: dict[Worker, asyncio.Task[None]] = {}
        self._is_closing = False

    async def send(self, topic: str, value: object, **options: Unpack[SendOptions]) -> Sent:
        """Stores a record once, and returns when a quorum has it on disk. See `Client.send`."""
        return await self._open_sender().send(topic, value, options)

    async def send_batch(
        self,
        topic: str,
        records: Iterable[BatchRecord],
        *,
        codec: Codec = "json",
        idempotency_key: str | UUID | None = None,
    ) -> list[Sent]:
        """Stores up to 1,000 records and 1 MiB with one request, and returns their results. See `Client.send_batch`."""
        return await self._open_sender().send_batch(topic, records, codec, idempotency_key)

    async def cancel(self, topic: str, id: str | None = None, *, timer: str | UUID | None = None) -> bool:
        """Cancels a delayed record by its id, or a timer or a schedule by its name. See `Client.cancel`."""
        return await self._open_sender().cancel(topic, id, timer)

    async def consume(self, topic: str, handler: Handler, *, group: str, **options: Unpack[ConsumeOptions]) -> None:
        """Awaits `handler` for each message, until `stop` is set, the client is closed or the task is cancelled.

        It then finishes the messages that it has received. A second cancellation cancels their handlers instead.
        """
        check_handler(handler, can_await=True)
        worker = Worker(self._nodes, topic, group, handler, options)
        if self._nodes.is_closed:
            raise closed()
        worker.is_stopping = self._is_closing
        context = contextvars.copy_context()
        context.run(current_worker.set, worker)
        task = self._workers[worker] = asyncio.create_task(worker.run(AsyncioTasks()), context=context)
        try:
            await asyncio.shield(task)
        except asyncio.CancelledError:
            worker.is_stopping = True
            with _shield_from_anyio():
                await task
            raise
        finally:
            del self._workers[worker]
            if self._is_closing and not self._workers:
                await self._nodes.close()

    async def close(self) -> None:
        """Stops the workers, waits for their handlers, and closes the connections.

        In a handler, it returns at once, and the connections are closed when the workers have ended.
        """
        self._is_closing = True
        workers, loop = self._workers.copy(), asyncio.get_running_loop()
        for worker in workers:
            worker.is_stopping = True
        if current_worker.get() in workers:
            return
        try:
            with _shield_from_anyio():
                await asyncio.gather(
                    *(task for task in workers.values() if task.get_loop() is loop), return_exceptions=True
                )
            while any(not task.done() and task.get_loop().is_running() for task in workers.values()):
                await asyncio.sleep(0.01)  # These workers run in the event loops of other threads.
        finally:
            await self._nodes.close()

    def _open_sender(self) -> Sender:
        if self._nodes.is_closed:
            raise closed()
        return self._sender

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


def _shield_from_anyio() -> AbstractContextManager[object]:
    """A cancelled scope of AnyIO cancels its tasks at every `await`, which would count as a second cancellation."""
    anyio = sys.modules.get("anyio")
    return anyio.CancelScope(shield=True) if anyio else nullcontext()
