"""A thread pool that wakes the event loop once for many results. A wake-up for each costs more than a short handler."""

import asyncio
from collections import deque
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor


class Threads(ThreadPoolExecutor):
    def __init__(self, count: int) -> None:
        super().__init__(count, "quorate-handler")
        self._loop = asyncio.get_running_loop()
        self._finished: deque[asyncio.Event] = deque()
        self._is_waking = False

    async def run(self, work: Callable[[], None]) -> None:
        future, done = self.submit(work), asyncio.Event()
        future.add_done_callback(lambda _: self._finish(done))
        await done.wait()
        future.result()

    def _finish(self, done: asyncio.Event) -> None:
        self._finished.append(done)
        if not self._is_waking:
            self._is_waking = True
            self._loop.call_soon_threadsafe(self._wake)

    def _wake(self) -> None:
        self._is_waking = False  # This comes first, so that a result which arrives now is not missed.
        while self._finished:
            self._finished.popleft().set()
