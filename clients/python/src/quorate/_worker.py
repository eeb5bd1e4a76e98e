"""Receives the messages of a group and runs the handler, in one task for each message."""

import asyncio
import inspect
import os
import socket
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from time import monotonic
from typing import Any, TypedDict

from ._errors import QuorateError, invalid
from ._leases import BATCH_MAX, Lease, Leases, log
from ._nodes import Nodes, segment
from ._records import Codec, Message, check_options, message_of
from ._threads import Threads

Handler = Callable[[Message], object]

# A stopping worker waits for its poll to end, because abandoning it could strand the messages of its reply.
POLL_MS = 1000
# A worker prefetches only what it expects to handle within this time, so a slow worker leaves the rest to others.
PREFETCH_SECONDS = 0.1
UNCONFIRMED_MAX = 500
TICK_SECONDS = 0.1


class ConsumeOptions(TypedDict, total=False):
    codec: Codec
    concurrency: int
    timeout: float
    member: str
    settings: Mapping[str, object]
    stop: threading.Event | asyncio.Event


class Worker:
    def __init__(self, nodes: Nodes, topic: str, group: str, handler: Handler, options: ConsumeOptions) -> None:
        check_options(options, ConsumeOptions)
        self._concurrency, self._timeout = options.get("concurrency", 8), options.get("timeout", 900)
        if not isinstance(self._concurrency, int) or not 1 <= self._concurrency <= 500:
            raise invalid(f"concurrency must be a whole number from 1 to 500, not {self._concurrency!r}")
        if not isinstance(self._timeout, int | float) or not self._timeout > 0:
            raise invalid(f"timeout must be a number of seconds above 0, not {self._timeout!r}")
        self._path = f"/groups/{segment('group', group)}/topics/{segment('topic', topic)}"
        if "*" in topic or ">" in topic:
            raise invalid(f"{topic} is a pattern, but a worker consumes one topic")
        self._nodes, self._handler, self._options = nodes, handler, options
        self._member = options.get("member") or f"{socket.gethostname()[:100]}:{os.getpid()}"
        self._tasks = asyncio.TaskGroup()
        self._leases = Leases(nodes, self._tasks)
        self._slots = asyncio.Semaphore(self._concurrency)
        self._progress = asyncio.Event()
        self._order: str | None = None
        self._task_of_key: dict[object, asyncio.Task[Any]] = {}
        self._threads: Threads | None = None
        self._running: dict[Lease, tuple[float, asyncio.Task[Any] | None]] = {}
        """The start time of each running handler, and its task unless it runs in a thread. Threads change this too."""
        self._hung: set[Lease] = set()
        """The leases whose threads are still running after their timeout."""
        self._unhandled = 0
        self._mean_seconds: float | None = None
        self.is_stopping = False

    async def run(self, in_threads: bool) -> None:
        """Runs until it is stopped or refused. In both cases, it first finishes the messages that it has received."""
        self._threads = Threads(self._concurrency) if in_threads else None
        refusal = None
        async with self._tasks:
            self._ticker = self._tasks.create_task(self._tick())
            while not self._should_stop() and not refusal:
                try:
                    await self._receive()
                except QuorateError as error:
                    if error.retriable and self._nodes.was_reached:
                        log.warning("could not receive messages, and will try again: %s", error)
                        await asyncio.sleep(0.5)
                    else:
                        refusal = error
            await self._until(lambda: not self._unhandled and not self._leases.held)
            self._ticker.cancel()
        if self._threads:
            self._threads.shutdown(wait=False)
        if refusal:
            raise refusal

    def _should_stop(self) -> bool:
        # Once the main thread has ended, the pool refuses work, so each further message would lose an attempt.
        is_exiting = self._threads is not None and not threading.main_thread().is_alive()
        return is_exiting or self.is_stopping or ("stop" in self._options and self._options["stop"].is_set())

    def _room(self) -> int:
        if len(self._hung) >= self._concurrency:
            return 0
        prefetch = int(self._concurrency * PREFETCH_SECONDS / self._mean_seconds) if self._mean_seconds else 0
        room = self._concurrency + min(prefetch, BATCH_MAX) - self._unhandled
        return min(room, BATCH_MAX, self._concurrency + UNCONFIRMED_MAX - len(self._leases.held))

    async def _until(self, condition: Callable[[], bool]) -> None:
        while not condition():
            self._progress.clear()
            await self._progress.wait()

    async def _tick(self) -> None:
        while True:
            await asyncio.sleep(TICK_SECONDS)
            self._leases.extend_due()
            for lease, (started, task) in self._running.copy().items():
                if monotonic() > started + self._timeout and self._running.pop(lease, None) is not None:
                    self._time_out(lease, "the handler")
                    if task:
                        task.cancel()
                    else:  # A thread cannot be cancelled, so it keeps its key until it returns.
                        self._hung.add(lease)
            if len(self._hung) >= self._concurrency:
                for lease in self._leases.held:
                    if not lease.has_started and not lease.has_ended:
                        self._time_out(lease, "the handlers that occupy all threads")
            self._progress.set()

    def _time_out(self, lease: Lease, culprit: str) -> None:
        problem = f"{culprit} did not finish within {self._timeout} s"
        self._leases.fail(lease, QuorateError("QUORATE_HANDLER_TIMEOUT", problem))

    async def _receive(self) -> None:
        if self._order is None:
            settings = dict(self._options.get("settings", {"keepSettings": True}))
            self._order = (await self._nodes.call(f"PUT {self._path}", settings))["topics"][0]["orderBy"]
        # While many messages wait for a handler, a request would return only a small batch.
        await self._until(lambda: self._room() > max(0, self._unhandled - self._concurrency) * 4)
        if self._should_stop():
            return
        wanted = {"max": self._room(), "waitMs": POLL_MS, "member": self._member}
        reply = await self._nodes.call(f"POST {self._path}/receive", wanted)
        now = monotonic()
        for fields in reply["messages"]:
            lease = Lease(fields["lease"], fields["id"], now, now)
            self._leases.held.add(lease)
            if reply.get("isolated"):  # If this message crashes the process, no other message may lose an attempt.
                await self._until(lambda: len(self._leases.held) <= 1)
            self._unhandled += 1
            self._tasks.create_task(self._process(fields, lease))
        if reply.get("isolated"):
            await self._until(lambda: not self._leases.held)

    async def _process(self, fields: Mapping[str, Any], lease: Lease) -> None:
        task = asyncio.current_task()
        assert task is not None
        # The cluster leases one message of a key at a time, but the handler of a lost lease may still be running.
        by_key = fields.get("key", fields.get("keyBase64", fields["id"]))
        key = {"key": by_key, "partition": fields["partition"]}.get(self._order or "", fields["id"])
        try:
            while (previous := self._task_of_key.setdefault(key, task)) is not task:
                await asyncio.wait([previous], timeout=self._timeout)
                if not previous.done():
                    return self._time_out(lease, "an earlier handler of the same key")
            await self._handle(fields, lease)
            # The ticker shows whether the worker is cancelled. This task does not, because a TaskGroup in the handler
            # can leave it marked as cancelling before Python 3.13.
            if not lease.has_ended and not self._ticker.cancelling():
                self._leases.acknowledge(lease)
        except (Exception, SystemExit, asyncio.CancelledError) as error:
            if self._ticker.cancelling() or (lease.has_ended and task.cancelling()):
                raise asyncio.CancelledError from error
            self._leases.fail(lease, error)
        finally:
            if self._task_of_key.get(key) is task:
                del self._task_of_key[key]
            self._hung.discard(lease)
            self._unhandled -= 1
            self._progress.set()
        if not self._unhandled:
            self._leases.flush()

    async def _handle(self, fields: Mapping[str, Any], lease: Lease) -> None:
        value = await self._nodes.call(f"GET /leases/{lease.name}/value", None) if "large" in fields else None
        message = message_of(fields, value, self._options.get("codec", "json"))
        if self._threads:
            # Messages wait in the pool's queue, so that a thread need not wake the event loop to get its next one.
            return await self._threads.run(lambda: self._handle_in_thread(message, lease))
        async with self._slots:
            if lease.needs_confirmation():
                await self._leases.extend(lease)
            if lease.has_ended:
                return
            with self._timed(lease, asyncio.current_task()):
                if inspect.isawaitable(result := self._handler(message)):
                    await result

    def _handle_in_thread(self, message: Message, lease: Lease) -> None:
        if lease.needs_confirmation():
            asyncio.run_coroutine_threadsafe(self._leases.extend(lease), self._ticker.get_loop()).result()
        if lease.has_ended:
            return
        try:
            with self._timed(lease, None):
                if inspect.isawaitable(self._handler(message)):
                    raise invalid("an async handler needs AsyncClient")
        except (StopIteration, KeyboardInterrupt) as error:  # These have a meaning of their own in asyncio.
            raise RuntimeError(f"the handler raised {type(error).__name__}") from error

    @contextmanager
    def _timed(self, lease: Lease, task: asyncio.Task[Any] | None) -> Iterator[None]:
        lease.has_started = True
        started, _ = self._running[lease] = (monotonic(), task)
        try:
            yield
        finally:
            self._running.pop(lease, None)
            seconds = max(monotonic() - started, 1e-6)
            self._mean_seconds = 0.9 * (self._mean_seconds or seconds) + 0.1 * seconds
