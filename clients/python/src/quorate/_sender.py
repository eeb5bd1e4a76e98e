"""Sends and cancels records for both clients. It decides which requests may be repeated after an unknown outcome."""

import math
import uuid
from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from time import monotonic
from typing import Any

from ._batches import Batch, BatchRecord
from ._errors import QuorateError, log
from ._nodes import ANSWER_SECONDS, Nodes, SlowedError, segment
from ._producers import Producer, Producers
from ._records import Codec, SendOptions, Sent, check_options, record_of, seconds_until, sent_of, text

# A partition remembers a producer for at least an hour, so a send is repeated for less than that.
REPEAT_SECONDS = 3000
# A send whose requests a quota refuses goes on for this long, however short its timeout is.
SLOWED_SECONDS_MAX = 300
REPEATED_TIMER = (
    "the timer %r of %s is set again after an unknown outcome (%s). The cluster cannot recognize the repetition, so the "
    "first request may still take effect later, and bring back the timer after it was cancelled, replaced or delivered"
)

Store = Callable[[float], Awaitable[Any]]
"""Stores a record or a batch. It takes the time from which the client's timeout counts."""


class Sender:
    def __init__(self, nodes: Nodes, timeout: float) -> None:
        self._nodes = nodes
        self._producers = Producers(nodes)
        self._timeout = timeout
        self._served_at = -math.inf
        """When a node last stored or slowed a send."""

    async def send(self, topic: str, value: object, options: SendOptions) -> Sent:
        name, started = segment("topic", topic), monotonic()
        check_options(options, SendOptions)
        record = record_of(value, options, options.get("codec", "json"))
        key, is_timer = record.get("idempotencyKey"), "timer" in record
        try:
            reply = await self._store_in_turn(partial(self._store, name, record), started)
        except QuorateError as error:
            if not is_timer:
                error.idempotency_key = error.idempotency_key or record.get("idempotencyKey", uuid.uuid4().hex)
            raise
        # The client's own repetition is no duplicate to the caller.
        duplicate = reply["duplicate"] and (key is not None or (is_timer and "delay" not in record))
        return sent_of(reply, duplicate)

    async def send_batch(
        self, topic: str, records: Iterable[BatchRecord], codec: Codec, key: str | uuid.UUID | None
    ) -> list[Sent]:
        name = segment("topic", topic)
        batch = Batch(name, records, codec, key)
        try:
            if batch.results:
                await self._store_in_turn(partial(self._store_batch, name, batch), monotonic())
        except QuorateError as error:
            return batch.final_results(error)
        return batch.final_results(None)

    async def _store_in_turn(self, store: Store, started: float) -> Any:
        """The wait for a turn does not count while earlier sends are served, because a quota can make it very long."""
        while True:
            has_turn = False
            try:
                async with self._nodes.transport.turn(started + self._timeout):
                    has_turn = True
                    return await self._store_while_slowed(store, max(started, self._served_at))
            except QuorateError:
                if has_turn or self._served_at <= started:
                    raise
                started = self._served_at

    async def _store_while_slowed(self, store: Store, started: float) -> Any:
        until = started + SLOWED_SECONDS_MAX
        while True:
            try:
                reply = await store(started)
            except SlowedError as error:
                self._served_at = monotonic()
                if error.outcome == "unknown" or monotonic() >= until:
                    raise
                started = monotonic()
            else:
                self._served_at = monotonic()
                return reply

    async def _store(self, topic: str, record: dict[str, Any], started: float) -> Any:
        deadline = started + self._timeout
        if producer := Producer.of_key(topic, record):
            return await self._repeat(topic, record, producer, deadline)
        while "idempotencyKey" not in record and (producer := await self._producers.take(topic, deadline)):
            try:
                reply = await self._store_numbered(topic, record, producer, deadline)
            except QuorateError as error:
                if error.outcome == "unknown":
                    raise  # The producer is not used again, so that the caller can still repeat this send.
                if error.code != "QUORATE_PRODUCER_FENCED":
                    self._producers.give_back(topic, producer)
                    raise
                self._producers.forget(topic)  # The topic has grown, or it was deleted and created again.
            else:
                self._producers.give_back(topic, producer)
                return reply
        if "timer" not in record:
            record.setdefault("idempotencyKey", uuid.uuid4().hex)
        return await self._store_without_producer(topic, record, started)

    async def _store_numbered(self, topic: str, record: dict[str, Any], producer: Producer, deadline: float) -> Any:
        def next_attempt() -> dict[str, Any]:
            producer.advance()
            return record | producer.fields()

        try:
            return await self._nodes.call(f"POST /topics/{topic}/records", next_attempt, deadline, repeatable=False)
        except QuorateError as error:
            if error.outcome != "unknown":
                raise
            error.idempotency_key = None if "timer" in record else producer.as_key(topic, record)
            if monotonic() >= deadline:
                raise
            first = error
        try:
            return await self._repeat(topic, record, producer, deadline)
        except QuorateError as error:
            error.idempotency_key = first.idempotency_key
            raise error from first

    async def _repeat(self, topic: str, record: dict[str, Any], producer: Producer, deadline: float) -> Any:
        """Repeats the producer's last send, whose outcome is unknown."""
        body = {**record, **producer.fields(), "retry": True, "idempotencyKey": None}
        until = monotonic() + REPEAT_SECONDS
        try:
            return await self._nodes.call(f"POST /topics/{topic}/records", body, min(deadline, until))
        except QuorateError as error:
            error.outcome = "unknown"
            raise

    async def _store_without_producer(self, topic: str, record: dict[str, Any], started: float) -> Any:
        route, deadline = f"POST /topics/{topic}/records", started + self._timeout
        try:
            return await self._nodes.call(route, record, deadline, repeatable=False)
        except QuorateError as error:
            if error.outcome != "unknown" or monotonic() >= deadline:
                raise
            first = error
        # A timer has no idempotency key. If it may have been delivered, setting it again could deliver it twice.
        if "timer" in record and "delay" in record and seconds_until(record["delay"]) < 10 * self._timeout:
            raise first
        try:
            if "timer" in record:
                log.warning(REPEATED_TIMER, record["timer"], topic, first.message)
                return await self._nodes.call(route, record, deadline)
            if monotonic() < (deadline := await self._end_of_repetitions(topic, started)):
                return await self._nodes.call(route, record, deadline)
        except QuorateError as error:
            error.outcome = "unknown"
            raise error from first
        raise first

    async def _end_of_repetitions(self, topic: str, started: float) -> float:
        """Returns until when a send with idempotency keys may be repeated, which is only while the topic remembers them."""
        deadline = started + self._timeout
        topics = (await self._nodes.call(f"GET /topics?pattern={topic}", None, deadline))["topics"]
        window_ms: int = topics[0].get("idempotencyWindowMs", 3_600_000) if topics else 0
        return min(deadline, started + window_ms / 1000 - ANSWER_SECONDS)

    async def _store_batch(self, topic: str, batch: Batch, started: float) -> None:
        deadline = started + self._timeout

        async def post(body: Callable[[], object], until: float, *, repeatable: bool = True) -> None:
            route = f"POST /topics/{topic}/records/batch"
            reply = await self._nodes.call(route, body, until, repeatable=repeatable, on_failure=batch.note_failure)
            batch.note_results(reply["results"])

        while not batch.needs_keys:
            if not (producer := batch.producer or await self._producers.take(topic, deadline)):
                batch.needs_keys = True
                break
            batch.producer = producer
            try:
                await post(batch.numbered_body, min(deadline, monotonic() + REPEAT_SECONDS))
            except QuorateError as error:
                if batch.may_be_stored:
                    raise  # The producer is not used again, so that the caller can still repeat this batch.
                batch.producer = None
                if error.code != "QUORATE_PRODUCER_FENCED":
                    self._producers.give_back(topic, producer)
                    raise
                self._producers.forget(topic)
            else:
                if not batch.is_repeated:  # The caller may repeat it once more.
                    self._producers.give_back(topic, producer)
                return
        try:
            return await post(batch.keyed_body, deadline, repeatable=False)
        except QuorateError as error:
            if error.outcome != "unknown" or monotonic() >= deadline:
                raise
            first = error
        try:
            if monotonic() < (deadline := await self._end_of_repetitions(topic, started)):
                return await post(batch.keyed_body, deadline)
        except QuorateError as error:
            error.outcome = "unknown"
            raise error from first
        raise first

    async def cancel(self, topic: str, id: object, timer: object) -> bool:
        route, deadline = f"POST /topics/{segment('topic', topic)}/delayed/cancel", monotonic() + self._timeout
        body: dict[str, Any] = {
            name: text(name, each) for name, each in (("id", id), ("timer", timer)) if each is not None
        }
        async with self._nodes.transport.turn(deadline):
            if timer is not None:  # A repeated cancellation by name could remove a newer timer.
                found = await self._nodes.call(route, {**body, "dryRun": True}, deadline)
                if "id" not in found:
                    return bool(found["cancelled"])
                body = {"id": found["id"]}
            return bool((await self._nodes.call(route, body, deadline))["cancelled"])
