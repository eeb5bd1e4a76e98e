"""Keeps the producers with which the cluster recognizes a repeated send. Each producer has at most one send in flight."""

import json
import math
import os
import re
from contextlib import suppress
from dataclasses import dataclass
from time import monotonic
from typing import Any, Self
from zlib import crc32

from ._errors import QuorateError
from ._nodes import Nodes

SEQUENCE_MAX = 32_767
TOPICS_MAX = 1000
KEY_PREFIX = "quorate-send/"
# After a cluster has said that it has no producers, sends use idempotency keys for this long before they ask again.
UNSUPPORTED_SECONDS = 60.0
# The same pause while the metadata log has no leader. A new producer can need that log, but a send does not.
NO_LEADER_SECONDS = 10.0


@dataclass
class Producer:
    name: str
    sequence: int = -1
    """The last sequence number that was used."""

    def advance(self) -> None:
        """A partition answers a sequence number as it did the first time, so a refused one is not used again."""
        if self.sequence == SEQUENCE_MAX:
            raise QuorateError("QUORATE_PRODUCER_FENCED", "the producer has used all its sequence numbers")
        self.sequence += 1

    def fields(self) -> dict[str, Any]:
        return {"producer": self.name, "sequence": self.sequence}

    def as_key(self, topic: str, record: dict[str, Any]) -> str:
        """Returns the text that repeats the last send when the caller passes it as `idempotency_key`."""
        return f"{KEY_PREFIX}{self.name}/{self.sequence}/{_checksum(topic, record)}"

    @classmethod
    def of_key(cls, topic: str, record: dict[str, Any]) -> Self | None:
        """Reverses `as_key`. Returns None if the record's idempotency key is an ordinary one."""
        parts = re.fullmatch(rf"{KEY_PREFIX}([^/]+)/(\d+)/(\d+)", str(record.get("idempotencyKey")))
        if parts and int(parts[3]) != _checksum(topic, record):
            problem = "the idempotency key belongs to a send with another topic, key or value"
            raise QuorateError("QUORATE_IDEMPOTENCY_MISMATCH", problem)
        return cls(parts[1], int(parts[2])) if parts else None


class Producers:
    """Threads share this object without a lock. Taking a producer is one `pop`, so no two threads get the same one."""

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        self._idle: dict[str, list[Producer]] = {}
        """The producers without a send in flight, by topic."""
        self._process = os.getpid()
        self._unavailable_until = -math.inf

    async def take(self, topic: str, deadline: float) -> Producer | None:
        """Returns a producer that nobody else uses, or None if the cluster cannot create one now."""
        if self._process != os.getpid():  # The parent of a fork goes on using its producers.
            self._process, self._idle = os.getpid(), {}
        with suppress(LookupError):
            return self._idle[topic].pop()
        if monotonic() < self._unavailable_until:
            return None
        route = f"POST /topics/{topic}/producers"
        try:
            return Producer((await self._nodes.call(route, {}, deadline, final_code="QUORATE_NO_LEADER"))["producer"])
        except QuorateError as error:
            error.outcome = "not-applied"  # No record has been sent yet.
            # A node of an older version does not know the route.
            if error.code not in ("QUORATE_UNSUPPORTED", "QUORATE_INVALID_REQUEST", "QUORATE_NO_LEADER"):
                raise
            pause = NO_LEADER_SECONDS if error.code == "QUORATE_NO_LEADER" else UNSUPPORTED_SECONDS
        self._unavailable_until = monotonic() + pause
        return None

    def give_back(self, topic: str, producer: Producer) -> None:
        """Makes a producer available again. The outcome of its last send must be known."""
        if topic not in self._idle and len(self._idle) >= TOPICS_MAX:
            self._idle.clear()
        if producer.sequence < SEQUENCE_MAX:
            self._idle.setdefault(topic, []).append(producer)

    def forget(self, topic: str) -> None:
        self._idle.pop(topic, None)


def _checksum(topic: str, record: dict[str, Any]) -> int:
    return crc32(json.dumps([topic, record.get("keyBase64"), record.get("valueBase64")], sort_keys=True).encode())
