"""Extends and ends the leases of a worker. A request that fails is only logged, because its message is delivered again."""

from collections import Counter, deque
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import batched
from time import monotonic

from ._errors import QuorateError, log
from ._failures import is_terminal, reason_of, retry_delay
from ._nodes import Nodes, segment
from ._tasks import Tasks

# Every node serves this many messages with one request. A cluster at feature level 8 serves the larger number.
SMALL_BATCH = 100
LARGE_BATCH = 1000
# A lease lasts 30 seconds, which leaves time to find out that a node is frozen and to ask another.
EXTEND_SECONDS = 8.0
# A lease ends early if its node dies, so a message that has waited this long starts only after an extension.
CONFIRM_SECONDS = 1.0
LINGER_SECONDS = 0.005
# Each request needs a connection, and all leases can be due at once. A process on macOS may open only 256 files.
REQUESTS_MAX = 64

Request = Callable[[], Awaitable[None]]


@dataclass(eq=False, slots=True)
class Lease:
    name: str
    message_id: str
    partition: int
    attempt: int
    received_at: float
    extended_at: float
    """When the last extension was started."""
    confirmed_at: float
    """When the last extension that has succeeded was started. Both times begin as `received_at`."""
    awaits_extension: bool = False
    """True while an extension waits for its turn."""
    has_started: bool = False
    has_ended: bool = False

    @property
    def path(self) -> str:
        return f"/leases/{segment('lease', self.name)}"

    def needs_confirmation(self) -> bool:
        return not self.has_ended and monotonic() - self.received_at >= CONFIRM_SECONDS


class Leases:
    def __init__(self, nodes: Nodes, tasks: Tasks, on_release: Callable[[], None]) -> None:
        self._nodes = nodes
        self._tasks = tasks
        self._on_release = on_release
        self._batch: list[Lease] = []
        self._queued: dict[int, deque[Request]] = {}
        """The requests about single leases that wait for their turn, by partition. No queue is empty."""
        self._in_flight: Counter[int] = Counter()
        self.held: set[Lease] = set()
        """The leases whose acknowledgement or failure has not been answered yet."""
        self.batch_max = SMALL_BATCH
        """Becomes LARGE_BATCH once a reply has shown that all nodes take such batches, and take messages back."""

    def extend_due(self) -> None:
        due = monotonic() - EXTEND_SECONDS
        for lease in self.held:
            if lease.extended_at <= due and not lease.has_ended and not lease.awaits_extension:
                lease.awaits_extension = True
                self._enqueue(lease, partial(self._extend_in_turn, lease))

    async def _extend_in_turn(self, lease: Lease) -> None:
        lease.awaits_extension, lease.extended_at = False, monotonic()
        if not lease.has_ended:
            await self.extend(lease)

    def _enqueue(self, lease: Lease, request: Request) -> None:
        self._queued.setdefault(lease.partition, deque()).append(request)
        self._start_queued()

    def _start_queued(self) -> None:
        """Serves the partition with the fewest requests in flight first, and always allows one for each partition.

        The requests that wait for a frozen node would otherwise take all turns, and the other leases would expire.
        """
        while self._queued:
            partition = min(self._queued, key=self._in_flight.__getitem__)
            if self._in_flight[partition] and self._in_flight.total() >= REQUESTS_MAX:
                return
            self._in_flight[partition] += 1
            self._tasks.start(self._send(partition, self._queued[partition].popleft()))
            if not self._queued[partition]:
                del self._queued[partition]

    async def _send(self, partition: int, request: Request) -> None:
        await request()
        self._in_flight[partition] -= 1
        self._start_queued()

    async def extend(self, lease: Lease) -> None:
        """Ends the lease if the extension fails before its handler has started."""
        started = monotonic()
        if await self._request(lease, "extend", {}):
            lease.confirmed_at = started

    def acknowledge(self, lease: Lease) -> None:
        lease.has_ended = True
        self._batch.append(lease)
        if len(self._batch) == 1:
            self._tasks.start(self._linger(self._batch))
        elif len(self._batch) >= self.batch_max:
            self.flush()

    def flush(self) -> None:
        if self._batch:
            self._tasks.start(self._acknowledge_all(self._batch))
            self._batch = []

    async def _linger(self, batch: list[Lease]) -> None:
        await self._nodes.transport.sleep(LINGER_SECONDS)
        if batch is self._batch:
            self._batch = []
            await self._acknowledge_all(batch)

    async def _acknowledge_all(self, batch: list[Lease]) -> None:
        # What the batch does not acknowledge is sent on its own. That also serves older nodes, which lack this route.
        rest = batch
        with suppress(QuorateError):
            reply = await self._nodes.call("POST /leases/ack", {"leases": [lease.name for lease in batch]})
            rest = [lease for lease, result in zip(batch, reply["results"], strict=True) if "error" in result]
        for lease in rest:
            self._enqueue(lease, partial(self._acknowledge_one, lease))
        self._release(*(set(batch).difference(rest) if rest else batch))

    async def _acknowledge_one(self, lease: Lease) -> None:
        await self._request(lease, "ack", {})
        self._release(lease)

    def give_back(self, leases: list[Lease]) -> None:
        """Ends leases whose handlers have not started, so that other workers can have their messages at once."""
        for lease in leases:
            lease.has_ended = True
        for batch in batched(leases, LARGE_BATCH):
            self._tasks.start(self._give_back_all(batch))

    async def _give_back_all(self, batch: tuple[Lease, ...]) -> None:
        try:
            # The result of a single lease does not matter. If it is an error, the lease has ended or will expire.
            await self._nodes.call("POST /leases/give-back", {"leases": [lease.name for lease in batch]})
        except QuorateError as error:
            log.warning("could not give back prefetched messages, so each of them loses an attempt: %s", error)
        self._release(*batch)

    def fail(self, lease: Lease, error: BaseException) -> None:
        if not lease.has_ended:
            lease.has_ended = True
            self._enqueue(lease, partial(self._report, lease, error))

    async def _report(self, lease: Lease, error: BaseException) -> None:
        reason, terminal = reason_of(error), is_terminal(error)
        try:
            if not terminal and (delay := retry_delay(error)) is not None:
                await self._nodes.call(f"POST {lease.path}/fail", {"reason": reason, "delay": delay})
                return self._release(lease)
        except QuorateError as refusal:  # The group's backoff applies instead.
            log.warning("could not set the retry delay of %s: %s", lease.message_id, refusal)
        await self._request(lease, "fail", {"reason": reason, "terminal": terminal})
        self._release(lease)

    async def _request(self, lease: Lease, action: str, body: object) -> bool:
        try:
            await self._nodes.call(f"POST {lease.path}/{action}", body)
        except QuorateError as error:
            if action != "extend" or not lease.has_ended:
                consequence = "" if "delivered again" in error.message else ", so it may be delivered again"
                log.warning("could not %s %s%s: %s", action, lease.message_id, consequence, error)
            # An extension may have been overtaken by the acknowledgement, whose answer the worker must still await.
            if not lease.has_ended and (error.code == "QUORATE_LEASE_LOST" or not lease.has_started):
                lease.has_ended = True
                self._release(lease)
            return False
        return True

    def _release(self, *leases: Lease) -> None:
        self.held.difference_update(leases)
        self._on_release()


def log_failure(lease: Lease, error: BaseException) -> None:
    result = (
        "so the message becomes a dead letter"
        if is_terminal(error)
        else "and the message is retried if attempts remain"
    )
    details = (type(error), error, error.__traceback__)
    log.error(
        "the handler of %s has failed in attempt %d, %s", lease.message_id, lease.attempt, result, exc_info=details
    )
