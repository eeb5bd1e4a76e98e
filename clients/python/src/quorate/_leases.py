"""Extends and ends the leases of a worker. A request that fails is only logged, because its message is delivered again."""

import asyncio
import logging
import traceback
from contextlib import suppress
from dataclasses import dataclass
from time import monotonic

from ._errors import QuorateError, RetryAfterError, TerminalError
from ._nodes import Nodes
from ._records import duration

log = logging.getLogger("quorate")

BATCH_MAX = 100
# A lease lasts 30 seconds, which leaves time to find out that a node is frozen and to ask another.
EXTEND_SECONDS = 8.0
# A lease ends early if its node dies, so a message that has waited this long starts only after an extension.
CONFIRM_SECONDS = 1.0
LINGER_SECONDS = 0.005


@dataclass(eq=False)
class Lease:
    name: str
    message_id: str
    received_at: float
    extended_at: float
    has_started: bool = False
    has_ended: bool = False

    def needs_confirmation(self) -> bool:
        return not self.has_ended and monotonic() - self.received_at >= CONFIRM_SECONDS


class Leases:
    def __init__(self, nodes: Nodes, tasks: asyncio.TaskGroup) -> None:
        self._nodes = nodes
        self._tasks = tasks
        self._batch: list[Lease] = []
        self.held: set[Lease] = set()
        """The leases whose acknowledgement or failure has not been answered yet."""

    def extend_due(self) -> None:
        for lease in self.held:
            if not lease.has_ended and monotonic() - lease.extended_at >= EXTEND_SECONDS:
                lease.extended_at = monotonic()
                self._tasks.create_task(self.extend(lease))

    async def extend(self, lease: Lease) -> None:
        """Ends the lease if the extension fails before its handler has started."""
        await self._request(lease, "extend", {})

    def acknowledge(self, lease: Lease) -> None:
        lease.has_ended = True
        self._batch.append(lease)
        if len(self._batch) == 1:
            self._tasks.create_task(self._linger(self._batch))
        elif len(self._batch) == BATCH_MAX:
            self.flush()

    def flush(self) -> None:
        if self._batch:
            self._tasks.create_task(self._acknowledge_all(self._batch))
            self._batch = []

    async def _linger(self, batch: list[Lease]) -> None:
        await asyncio.sleep(LINGER_SECONDS)
        if batch is self._batch:
            self.flush()

    async def _acknowledge_all(self, batch: list[Lease]) -> None:
        # What the batch does not acknowledge is sent on its own. That also serves older nodes, which lack this route.
        rest = batch
        with suppress(QuorateError):
            reply = await self._nodes.call("POST /leases/ack", {"leases": [lease.name for lease in batch]})
            rest = [lease for lease, result in zip(batch, reply["results"], strict=True) if "error" in result]
        await asyncio.gather(*(self._request(lease, "ack", {}) for lease in rest))
        self.held.difference_update(batch)

    def fail(self, lease: Lease, error: BaseException) -> None:
        log.error("the handler of %s has failed", lease.message_id, exc_info=error)
        if not lease.has_ended:
            lease.has_ended = True
            self._tasks.create_task(self._report(lease, error))

    async def _report(self, lease: Lease, error: BaseException) -> None:
        # The node keeps only the beginning of the reason, so the innermost frame comes first.
        lines = traceback.format_exception_only(error) + traceback.format_tb(error.__traceback__)[:0:-1]
        reason = "".join(lines).removeprefix("quorate._errors.")[:1000]
        try:
            if isinstance(error, RetryAfterError):  # If its delay is refused, the group's backoff applies.
                try:
                    body = {"reason": reason, "delay": duration("delay", error.delay)}
                    await self._nodes.call(f"POST /leases/{lease.name}/fail", body)
                    return
                except QuorateError as refusal:
                    log.warning("could not set the retry delay of %s: %s", lease.message_id, refusal)
            await self._request(lease, "fail", {"reason": reason, "terminal": isinstance(error, TerminalError)})
        finally:
            self.held.discard(lease)

    async def _request(self, lease: Lease, action: str, body: object) -> None:
        try:
            await self._nodes.call(f"POST /leases/{lease.name}/{action}", body)
        except QuorateError as error:
            if action != "extend" or not lease.has_ended:
                consequence = "" if "delivered again" in error.message else ", so it may be delivered again"
                log.warning("could not %s %s%s: %s", action, lease.message_id, consequence, error)
            if error.code == "QUORATE_LEASE_LOST" or not lease.has_started:
                lease.has_ended = True
                self.held.discard(lease)
