"""Runs a worker of `Client` in threads, which are greenlets under gevent. A lock makes its coroutines take turns."""

import contextvars
import inspect
import os
import queue
import sys
import threading
import traceback
from collections.abc import Callable
from contextlib import suppress

from ._blocking import blocking, drive
from ._django import close_old_connections
from ._errors import invalid
from ._records import Message
from ._tasks import NEEDS_ASYNC_CLIENT, Handler, Job, check_result


class ThreadTasks:
    def __init__(self, context: contextvars.Context) -> None:
        self._context = context
        self._lock = threading.Lock()
        self._wakes: queue.SimpleQueue[None] = queue.SimpleQueue()
        self._crash: BaseException | None = None
        # Handlers have their own threads, so at most `concurrency` threads hold thread-local database connections.
        self._handlers = Pool("quorate-handler", self._lock, self._run)
        self._others = Pool("quorate-worker", self._lock, self._run)

    def launch(self, main: Job) -> None:
        """Starts the worker's first job, from outside.

        The threads that a worker cannot do without start now, because Python may refuse new ones while it exits.
        """
        with self._lock:
            try:
                self._handlers.add_threads(1)
                self._others.add_threads(3)
            except BaseException:
                main.close()
                drive(self.close())
                raise
            self.start(main)

    def start(self, job: Job, *, for_handlers: bool = False) -> None:
        (self._handlers if for_handlers else self._others).submit(job)

    def call(self, handler: Handler, message: Message) -> ThreadCall:
        return ThreadCall(self._context.copy(), handler, message)

    def has_had_its_turn(self) -> bool:
        return False  # The lock is released during each handler.

    async def run_blocking(self, function: Callable[[], None]) -> None:
        await blocking(function)

    async def wait(self) -> None:
        await blocking(self._wakes.get)
        if self._crash:
            raise self._crash

    def wake(self) -> None:
        self._wakes.put(None)

    async def close(self) -> None:
        self._handlers.close()
        self._others.close()

    def _run(self, job: Job) -> None:
        try:
            drive(job, self._lock)
        except BaseException as error:
            self._crash = self._crash or error
            self.wake()


class Pool:
    """Gives each job a thread at once, and keeps its threads until it is closed. Callers must hold the lock.

    ThreadPoolExecutor would refuse work once the main thread has ended, and break the exit of a forked child.
    """

    def __init__(self, name: str, lock: threading.Lock, run: Callable[[Job], None]) -> None:
        self._name, self._lock, self._run = name, lock, run
        self._jobs: queue.SimpleQueue[Job | None] = queue.SimpleQueue()
        self._threads = 0
        self._unfinished = 0
        self._is_closed = False

    def add_threads(self, count: int) -> None:
        for _ in range(count):
            threading.Thread(target=self._serve, name=f"{self._name}_{self._threads}", daemon=True).start()
            self._threads += 1

    def submit(self, job: Job) -> None:
        if self._is_closed:
            return job.close()
        self._unfinished += 1
        self._jobs.put(job)
        if self._unfinished > self._threads:
            with suppress(RuntimeError):  # Without a new thread, the job waits for an existing one.
                self.add_threads(1)

    def close(self) -> None:
        self._is_closed = True
        for _ in range(self._threads):
            self._jobs.put(None)

    def _serve(self) -> None:
        while job := self._jobs.get():
            with self._lock:
                self._run(job)
                self._unfinished -= 1


class ThreadCall:
    def __init__(self, context: contextvars.Context, handler: Handler, message: Message) -> None:
        self._context, self._handler, self._message = context, handler, message
        self.is_done = False
        self.error: BaseException | None = None

    async def run(self) -> None:
        await blocking(self._call)

    def cancel(self) -> bool:
        return False

    def _call(self) -> None:
        process = os.getpid()
        try:
            check_result(result := self._context.run(self._handler, self._message))
            if result is not None and inspect.isawaitable(result):
                raise invalid(NEEDS_ASYNC_CLIENT)
        except BaseException as error:
            self.error = error
        self.is_done = True
        if os.getpid() != process:
            _end_forked_child(self.error)
        if self.error is not None:
            close_old_connections()


def _end_forked_child(error: BaseException | None) -> None:
    """Ends a child of `os.fork` that has left the handler. It would otherwise settle the messages of its parent."""
    code = error.code if isinstance(error, SystemExit) else error
    try:
        if error and not isinstance(code, int | None):
            traceback.print_exception(error)
        sys.stdout.flush()
    finally:
        os._exit(code or 0 if isinstance(code, int | None) else 1)
