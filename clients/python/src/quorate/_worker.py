"""Receives the messages of a group, and decides when the handler runs for each. Both clients use this code."""

import asyncio
import json
import math
import os
import socket
import threading
from collections import deque
from collections.abc import Callable, Mapping
from contextvars import ContextVar
from dataclasses import dataclass
from datetime import timedelta
from functools import partial
from time import monotonic
from typing import Any, TypedDict

from ._config import seconds
from ._errors import QuorateError, TerminalError, invalid, log
from ._keeper import Keeper
from ._leases import LARGE_BATCH, SMALL_BATCH, Lease, Leases, log_failure
from ._nodes import Nodes, SlowedError, segment
from ._records import Codec, check_options, message_of, text
from ._tasks import Handler, HandlerCall, Tasks

# A stopping worker waits for its poll to end, because abandoning it could strand the messages of its reply.
POLL_MS = 1000
# A worker prefetches only what it expects to handle within this time, so a slow worker leaves the rest to others.
PREFETCH_SECONDS = 0.1
# The worker's rate is an average over about this many messages.
INTERVALS_AVERAGED = 200
# Besides its running messages, a worker holds at most this many that are prefetched or whose acknowledgement is in flight.
HELD_MAX = 1000
# A message of a large prefetch is given back if it has waited this long for a handler.
GIVE_BACK_SECONDS = 1.0
# After a node has refused a large batch, the worker asks for small ones for this long.
SMALL_BATCHES_SECONDS = 60.0
TICK_SECONDS = 0.1
# A worker reports that it could not run for this long.
STALL_SECONDS = 10.0
# A worker that has not polled for this long joins again, because its topic may have been deleted and created again.
PAUSE_SECONDS = 1.0
# Joining waits for the metadata log. After that has failed, pauses cause no join for this long.
NO_METADATA_SECONDS = 60.0
# A cancelled handler has at least this long to clean up before it is cancelled again.
CLEANUP_SECONDS = 10.0
# These errors say nothing about the metadata log.
REJOIN_OBSTACLES = ("QUORATE_CONNECTION_FAILED", "QUORATE_AUTHENTICATION")
INVALID = ("QUORATE_INVALID_ARGUMENT", "QUORATE_INVALID_REQUEST")
KEEP_SETTINGS = {"keepSettings": True}

current_worker: ContextVar[Worker | None] = ContextVar("quorate.worker", default=None)
"""The worker whose handler is running. It keeps `close` from waiting for the handler that has called it."""


class ConsumeOptions(TypedDict, total=False):
    codec: Codec
    concurrency: int
    timeout: float | timedelta
    member: str
    settings: Mapping[str, object] | None
    stop: threading.Event | asyncio.Event | None


@dataclass(eq=False, slots=True)
class Delivery:
    lease: Lease
    fields: Mapping[str, Any]
    key: object
    """Deliveries with the same value are handled one at a time."""
    accepted_at: float


class Worker:
    def __init__(self, nodes: Nodes, topic: str, group: str, handler: Handler, options: ConsumeOptions) -> None:
        check_options(options, ConsumeOptions)
        self._concurrency = options.get("concurrency", 8)
        if not isinstance(self._concurrency, int) or not 1 <= self._concurrency <= 500:
            raise invalid(f"concurrency must be a whole number from 1 to 500, not {self._concurrency!r}")
        self._timeout = seconds("timeout", options.get("timeout", 900))
        self._path = f"/groups/{segment('group', group)}/topics/{segment('topic', topic)}"
        if "*" in topic or ">" in topic:
            raise invalid(f"{topic} is a pattern, but a worker consumes one topic")
        self._stop = options.get("stop")
        if self._stop is not None and not hasattr(self._stop, "is_set"):
            raise invalid(f"stop must be a threading.Event or an asyncio.Event, not {type(self._stop).__name__}")
        self._settings = _settings(options.get("settings"))
        self._nodes, self._handler, self._codec = nodes, handler, options.get("codec", "json")
        self._member = text("member", options.get("member") or f"{socket.gethostname()[:100]}:{os.getpid()}")
        self._keeper = Keeper(nodes, self._timeout)
        self._order: str | None = None
        self._rejoin_at = math.inf
        """A poll that starts after this time must be preceded by a join, because the group may have been deleted."""
        self._no_metadata_until = -math.inf
        self._ready: deque[Delivery] = deque()
        """The deliveries that wait for nothing but a free runner."""
        self._waiting: dict[object, list[Delivery]] = {}
        """Has an entry for the key of each ready or running delivery. It lists the later deliveries of that key."""
        self._runners = 0
        self._running: dict[Lease, tuple[float, HandlerCall]] = {}
        """The deadline and the call of each running handler. At the deadline, the worker tries to cancel it."""
        self._timed_out: set[Lease] = set()
        """The leases whose handlers are still running after their timeout."""
        self._hung: set[Lease] = set()
        """The part of `_timed_out` that runs in threads or has ignored a cancellation."""
        self._unhandled = 0
        self._mean_seconds: float | None = None
        """The moving average of a handler's duration."""
        self._mean_interval = PREFETCH_SECONDS / SMALL_BATCH
        """The moving average of the time from one handler's end to the next, without the time with no messages."""
        self._interval_start = 0.0
        self._small_batches_until = -math.inf
        self._awaited: Callable[[], bool] | None = None
        self.is_stopping = False
        """Any thread may set this."""
        self.is_running = False

    async def run(self, tasks: Tasks) -> None:
        """Runs until it is stopped or refused. In both cases, it first finishes the messages that it has received."""
        self._tasks, self._leases = tasks, Leases(self._nodes, tasks, self._progress)
        refusal, self.is_running = None, True
        try:
            tasks.start(self._tick())
            while not self._should_stop() and not refusal:
                try:
                    await self._receive()
                except SlowedError as error:
                    log.info("the worker is slowed: %s", error.message)
                except QuorateError as error:
                    if error.retriable and self._nodes.was_reached:
                        self._rejoin_at = -math.inf
                        log.warning("could not receive messages, and will try again: %s", error)
                        await self._nodes.transport.sleep(0.5)
                    else:
                        refusal = error
            await self._until(lambda: not self._unhandled and not self._leases.held)
        finally:
            self._ready.clear()
            self.is_running = False
            self._keeper.close()
            await tasks.close()
        if refusal:
            raise refusal

    def _should_stop(self) -> bool:
        return self.is_stopping or (self._stop is not None and self._stop.is_set())

    def _room(self, batch_max: int) -> int:
        """Returns how many more messages the worker may hold, if it prefetches at most `batch_max`."""
        if len(self._hung) >= self._concurrency:
            return 0
        expected = int(self._concurrency * PREFETCH_SECONDS / self._mean_seconds) if self._mean_seconds else 0
        # Handlers that share one core do less than their durations suggest, so a large prefetch needs a measured rate.
        measured = max(SMALL_BATCH, int(PREFETCH_SECONDS / self._mean_interval))
        room = self._concurrency + min(expected, measured, batch_max) - self._unhandled
        return min(room, batch_max, self._concurrency + HELD_MAX - len(self._leases.held))

    def _wants_more(self) -> bool:
        """While many messages wait for a handler, a request would return only a small batch."""
        return self._room(self._leases.batch_max) > max(0, self._unhandled - self._concurrency) * 4

    async def _until(self, condition: Callable[[], bool]) -> None:
        while not condition():
            self._awaited = condition
            await self._tasks.wait()

    def _progress(self) -> None:
        if self._awaited and self._awaited():
            self._awaited = None
            self._tasks.wake()

    async def _tick(self) -> None:
        before = monotonic()
        while self.is_running:
            if (now := monotonic()) - before >= STALL_SECONDS:
                self._keeper.report_stall(now - before)
            before = now
            self._give_back_waiting(now)
            self._leases.extend_due()
            self._keeper.remind(self._leases.held)
            self._enforce_timeouts(now)
            self._progress()
            await self._nodes.transport.sleep(TICK_SECONDS)

    def _give_back_waiting(self, now: float) -> None:
        """Keeps a worker whose handlers have become slow from hoarding the large batches that it has prefetched."""
        if len(self._ready) > SMALL_BATCH and self._leases.batch_max > SMALL_BATCH:
            # They stay in the queue until a runner skips them, so the worker does not receive them again meanwhile.
            late = (each.lease for each in self._ready if now - each.accepted_at >= GIVE_BACK_SECONDS)
            self._leases.give_back([lease for lease in late if not lease.has_ended])

    def _enforce_timeouts(self, now: float) -> None:
        for lease, (deadline, call) in list(self._running.items()):
            if deadline < now and not call.is_done:
                self._running[lease] = (now + max(self._timeout, CLEANUP_SECONDS), call)
                if lease not in self._timed_out:
                    self._timed_out.add(lease)
                    self._time_out(lease, "the handler")
                elif lease not in self._hung:
                    log.warning(
                        "the handler of %s has ignored its cancellation, and is cancelled again", lease.message_id
                    )
                    self._hung.add(lease)
                if not call.cancel():  # The thread keeps its key until it returns.
                    self._hung.add(lease)
        for later in self._waiting.values():
            while later and later[0].lease.received_at < now - self._timeout:
                self._unhandled -= 1
                self._time_out(later.pop(0).lease, "an earlier handler of the same key")
        if len(self._hung) >= self._concurrency:
            for lease in self._leases.held:
                if not lease.has_started and not lease.has_ended:
                    self._time_out(lease, "the handlers that occupy all threads")

    def _time_out(self, lease: Lease, culprit: str) -> None:
        problem = f"{culprit} did not finish within {self._timeout} s"
        error = QuorateError("QUORATE_HANDLER_TIMEOUT", problem)
        log_failure(lease, error)
        self._leases.fail(lease, error)

    async def _fail(self, lease: Lease, error: BaseException) -> None:
        self._leases.fail(lease, error)
        # A log handler may send an email for each error, and the other messages must not wait for that.
        await self._tasks.run_blocking(partial(log_failure, lease, error))

    async def _receive(self) -> None:
        if self._order is None:
            self._order = (await self._nodes.call(f"PUT {self._path}", self._settings))["topics"][0]["orderBy"]
            self._rejoin_at = math.inf
        await self._until(self._wants_more)
        if self._settings != KEEP_SETTINGS and monotonic() >= self._rejoin_at and not self._should_stop():
            await self._rejoin()
        room = self._room(LARGE_BATCH if monotonic() >= self._small_batches_until else SMALL_BATCH)
        if self._should_stop() or room <= 0:
            return
        wanted, poll_end = {"max": room, "waitMs": POLL_MS, "member": self._member}, monotonic() + POLL_MS / 1000
        try:
            reply = await self._nodes.call(f"POST {self._path}/receive", wanted)
        except QuorateError as error:
            if room <= SMALL_BATCH or error.code not in INVALID:
                raise
            self._small_batches_until = monotonic() + SMALL_BATCHES_SECONDS  # The node has an older version.
            self._leases.batch_max = SMALL_BATCH
            return
        # If the process was stalled, the reply has waited since the end of the poll at least.
        at = min(monotonic(), poll_end)
        self._rejoin_at = max(at + PAUSE_SECONDS, self._no_metadata_until)
        leases = [
            Lease(fields["lease"], fields["id"], fields["partition"], fields["attempt"], at, at, at)
            for fields in reply["messages"]
        ]
        self._leases.held.update(leases)
        if len(leases) > SMALL_BATCH:
            self._leases.batch_max = LARGE_BATCH
        if leases:
            self._keeper.tell(self._leases.held)
        if reply.get("isolated"):  # If this message crashes the process, no other message may lose an attempt.
            await self._until(lambda: len(self._leases.held) <= len(leases))
        now = monotonic()
        if not self._unhandled:
            self._interval_start = now
        for lease, fields in zip(leases, reply["messages"], strict=True):
            self._accept(lease, fields, now)
        if reply.get("isolated"):
            await self._until(lambda: not self._leases.held)

    async def _rejoin(self) -> None:
        """Creates the group with its settings if it is gone. Receiving would create it without them, and unfiltered."""
        try:
            await self._nodes.call(f"PUT {self._path}", self._settings | KEEP_SETTINGS)
        except QuorateError as error:
            # Joining needs the metadata log, but receiving does not, so the worker need not wait for it.
            if not error.retriable or error.code in REJOIN_OBSTACLES or isinstance(error, SlowedError):
                raise
            self._no_metadata_until = monotonic() + NO_METADATA_SECONDS

    def _accept(self, lease: Lease, fields: Mapping[str, Any], now: float) -> None:
        # The cluster leases one message of a key at a time, but the handler of a lost lease may still be running.
        key: object = lease.message_id
        if self._order == "key":
            key = fields["key"] if "key" in fields else fields.get("keyBase64", key)
        elif self._order == "partition":
            key = lease.partition
        self._unhandled += 1
        if key in self._waiting:
            return self._waiting[key].append(Delivery(lease, fields, key, now))
        self._waiting[key] = []
        self._ready.append(Delivery(lease, fields, key, now))
        if self._runners < self._concurrency:
            self._runners += 1
            self._tasks.start(self._run_ready(), for_handlers=True)

    async def _run_ready(self) -> None:
        while self._ready and self.is_running:
            if self._tasks.has_had_its_turn():
                await self._nodes.transport.sleep(0)
                continue
            delivery = self._ready.popleft()
            await self._handle(delivery.lease, delivery.fields)
            if later := self._waiting[delivery.key]:
                self._ready.append(later.pop(0))
            else:
                del self._waiting[delivery.key]
            self._unhandled -= 1
            if not self._unhandled:
                self._leases.flush()
            # Checking costs as much as a short handler, and matters little while many messages are ready.
            if len(self._ready) < self._concurrency or not len(self._ready) % 16:
                self._progress()
        self._runners -= 1

    async def _handle(self, lease: Lease, fields: Mapping[str, Any]) -> None:
        if lease.needs_confirmation():
            await self._leases.extend(lease)
        if lease.has_ended:
            return
        try:
            value = await self._nodes.call(f"GET {lease.path}/value", None) if "large" in fields else None
            call = self._tasks.call(self._handler, message_of(fields, value, self._codec))
        except (QuorateError, TerminalError) as error:
            return await self._fail(lease, error)
        if lease.has_ended:
            return
        lease.has_started = True
        started = monotonic()
        self._running[lease] = (started + self._timeout, call)
        await call.run()
        has_timed_out = lease in self._timed_out
        del self._running[lease]
        if has_timed_out:
            self._timed_out.discard(lease)
            self._hung.discard(lease)
        ended = monotonic()
        self._mean_interval += (max(ended - self._interval_start, 1e-6) - self._mean_interval) / INTERVALS_AVERAGED
        self._interval_start, taken = ended, max(ended - started, 1e-6)
        self._mean_seconds = 0.9 * (self._mean_seconds or taken) + 0.1 * taken
        if call.error is not None:
            if not (has_timed_out and isinstance(call.error, asyncio.CancelledError)):
                await self._fail(lease, call.error)
            # The error's traceback refers to the call. That cycle would keep all variables of the handler in memory.
            call.error = None
        elif not lease.has_ended:
            self._leases.acknowledge(lease)
        else:
            cause = "timeout" if has_timed_out else "lease was lost"
            log.warning(FINISHED_LATE, lease.message_id, cause)


FINISHED_LATE = (
    "the handler of %s has finished after its %s, so the message is not acknowledged, and another worker may have "
    "handled it or later messages of its key in the meantime"
)


def _settings(given: Mapping[str, object] | None) -> dict[str, Any]:
    """Returns a copy, which later changes by the caller do not affect."""
    try:
        return KEEP_SETTINGS if given is None else json.loads(json.dumps(dict(given), allow_nan=False))
    except (TypeError, ValueError) as error:
        raise invalid(f"settings must be a dictionary of JSON values, with times in milliseconds: {error}") from None
