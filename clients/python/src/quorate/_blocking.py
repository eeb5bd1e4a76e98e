"""Runs the package's coroutines in the calling thread, without an event loop.

The code that decides about retries, producers and leases is written once, as coroutines. `AsyncClient` runs them in
asyncio. For `Client`, they await nothing but `blocking`, and `drive` makes those calls.
"""

import time
import types
from collections.abc import Callable, Coroutine, Generator
from functools import partial
from threading import Lock
from typing import Any, cast


@types.coroutine
def blocking[Result](call: Callable[[], Result]) -> Generator[Any, Any, Result]:
    """Makes a call that may block. The awaiting coroutine must be run by `drive`."""
    return cast(Result, (yield call))


async def sleep(seconds: float) -> None:
    await blocking(partial(time.sleep, seconds))


def drive[Result](coroutine: Coroutine[Any, Any, Result], lock: Lock | None = None) -> Result:
    """Runs a coroutine to its end. If there is a `lock`, the caller must hold it.

    The lock is released only during blocking calls. Coroutines that share a lock therefore take turns at their
    `await`s, like the tasks of an event loop.
    """
    resume: Callable[[Any], Any] = coroutine.send
    outcome: Any = None
    while True:
        try:
            call = resume(outcome)
        except StopIteration as end:
            return cast(Result, end.value)
        finally:
            outcome = None  # An exception must not stay in a frame of its own traceback.
        if lock:
            lock.release()
        try:
            resume, outcome = coroutine.send, call()
        except BaseException as error:
            resume, outcome = coroutine.throw, error
        del call  # Its arguments may include an exception whose traceback leads to this frame.
        if lock:
            lock.acquire()
