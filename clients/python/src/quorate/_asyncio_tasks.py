"""Runs a worker of `AsyncClient` in the current event loop, with one task for each call of the handler."""

import asyncio
import inspect
from collections.abc import Callable
from time import monotonic

from ._django import close_old_async_connections
from ._records import Message
from ._tasks import Handler, Job, check_result

# Handlers that never wait are called one after the other for this long. The program's other tasks then get their turn.
TURN_SECONDS = 0.002


class AsyncioTasks:
    def __init__(self) -> None:
        self._tasks: set[asyncio.Task[None]] = set()
        self._woken = asyncio.Event()
        self._crash: BaseException | None = None
        self._is_closed = False
        self._turn_ends_at: float | None = None
        """When the handlers have had their share of this round of the event loop. It is None until one starts."""

    def start(self, job: Job, *, for_handlers: bool = False) -> None:
        if self._is_closed:
            return job.close()
        task = asyncio.create_task(_after_this_step(job))
        self._tasks.add(task)
        task.add_done_callback(self._finished)
        task.add_done_callback(lambda _: job.close())  # A task that is cancelled early has never started its job.

    def call(self, handler: Handler, message: Message) -> TaskCall:
        return TaskCall(handler, message)

    def has_had_its_turn(self) -> bool:
        if self._turn_ends_at is None:
            self._turn_ends_at = monotonic() + TURN_SECONDS
            asyncio.get_running_loop().call_soon(self._end_turn)
        return monotonic() >= self._turn_ends_at

    def _end_turn(self) -> None:
        self._turn_ends_at = None

    async def run_blocking(self, function: Callable[[], None]) -> None:
        function()

    async def wait(self) -> None:
        await self._woken.wait()
        self._woken.clear()
        if self._crash:
            raise self._crash

    def wake(self) -> None:
        self._woken.set()

    async def close(self) -> None:
        self._is_closed = True
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def _finished(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        self._crash = self._crash or (asyncio.CancelledError() if task.cancelled() else task.exception())
        if self._crash:
            self.wake()


async def _after_this_step(job: Job) -> None:
    """An eager task factory would otherwise run the job in the middle of the code that starts it."""
    if asyncio.get_running_loop().get_task_factory():
        await asyncio.sleep(0)
    await job


class TaskCall:
    def __init__(self, handler: Handler, message: Message) -> None:
        self._handler, self._message = handler, message
        self.is_done = False
        self.error: BaseException | None = None

    async def run(self) -> None:
        loop = asyncio.get_running_loop()
        # An eager task saves two rounds of the event loop. A program's own task factory may not know that option.
        if loop.get_task_factory() is None:
            self._task = asyncio.Task(self._call(), loop=loop, eager_start=True)
        else:
            self._task = loop.create_task(self._call())
        try:
            await self._task
        except asyncio.CancelledError as error:
            self.error = error
        if (own := asyncio.current_task()) and own.cancelling():
            raise asyncio.CancelledError
        # After a timeout, Django's thread may still be busy with the handler's query.
        if isinstance(self.error, Exception):
            await close_old_async_connections()

    def cancel(self) -> bool:
        self._task.cancel()
        return True

    async def _call(self) -> None:
        try:
            if inspect.isawaitable(result := self._handler(self._message)):
                result = await result
            while inspect.iscoroutine(result):  # An async decorator or handler has left out an `await`.
                result = await result
            check_result(result)
        except KeyboardInterrupt:
            raise
        except BaseException as error:
            self.error = error
        self.is_done = True
