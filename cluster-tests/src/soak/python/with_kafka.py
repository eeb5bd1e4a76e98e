"""Sends or consumes with confluent-kafka. The arguments are `send`, `transact`, or `consume PROTOCOL TOPIC...`."""

import json
import os
import sys
import time
from base64 import urlsafe_b64decode
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer
from ledger import deliver, serve

type Records = list[dict[str, str]]


def read_token(_config: str) -> tuple[str, float]:
    token = Path(os.environ["TOKEN_FILE"]).read_text()
    return token, json.loads(urlsafe_b64decode(token.split(".")[1] + "=="))["exp"]


settings = {
    "bootstrap.servers": os.environ["SERVERS"],
    "security.protocol": "SASL_SSL",
    "ssl.ca.location": os.environ["CA_FILE"],
    "sasl.mechanism": "OAUTHBEARER",
    "oauth_cb": read_token,
    "message.max.bytes": 10_000_000,
}


def wait_for_reports(producer: Producer, topic: str, records: Records) -> list[tuple[Any, Any]]:
    """Sends the records, and returns the error and the message of each one's delivery report."""
    reports: dict[int, tuple[Any, Any]] = {}
    for index, record in enumerate(records):
        producer.produce(topic, **record, on_delivery=lambda *report, index=index: reports.update({index: report}))
    producer.flush()
    return [reports[index] for index in range(len(records))]


def send(producer: Producer, action: str, topic: str, records: Records) -> dict[str, Any]:
    reports = wait_for_reports(producer, topic, records)
    if errors := [error for error, _ in reports if error]:
        return {"fate": "unknown", "error": str(errors[0])}
    positions = [{"partition": message.partition(), "offset": message.offset()} for _, message in reports]
    return {"fate": "stored", "positions": positions}


def until_decided(call: Callable[[], None]) -> None:
    """Repeats a call of the transactional API while its error is retriable, as that API demands."""
    while True:
        try:
            return call()
        except KafkaException as error:
            if not error.args[0].retriable():
                raise


def transact(producer: Producer, action: str, topic: str, records: Records) -> dict[str, Any]:
    try:
        producer.begin_transaction()
        wait_for_reports(producer, topic, records)
        until_decided(producer.commit_transaction if action == "commit" else producer.abort_transaction)
    except KafkaException as error:
        if not error.args[0].txn_requires_abort():
            raise
        until_decided(producer.abort_transaction)
        return {"fate": "never", "error": str(error)}
    return {"fate": "stored" if action == "commit" else "never"}


class Transactions:
    """Runs transactions. As with Kafka, a producer whose transaction has timed out must be replaced."""

    timeout_seconds = 60

    def __init__(self) -> None:
        self._start_producer()

    def _start_producer(self) -> None:
        own = {"transactional.id": "kafka-soak", "transaction.timeout.ms": 1000 * self.timeout_seconds}
        self._producer = Producer({**settings, **own})
        until_decided(self._producer.init_transactions)

    def run(self, action: str, topic: str, records: Records) -> dict[str, Any]:
        started = time.monotonic()
        try:
            return transact(self._producer, action, topic, records)
        except KafkaException as error:
            # The error is INVALID_TXN_STATE if librdkafka aborts a transaction that never reached its coordinator.
            code = error.args[0].code()
            is_late = time.monotonic() - started >= self.timeout_seconds
            if code not in (KafkaError._FENCED, KafkaError.INVALID_TXN_STATE) or not is_late:
                raise
            self._start_producer()
            may_be_stored = action == "commit" and code == KafkaError._FENCED
            return {"fate": "unknown" if may_be_stored else "never", "error": str(error)}


def consume(protocol: str, *topics: str) -> None:
    group = f"kafka-{protocol}"
    own = {"group.id": group, "group.protocol": protocol, "auto.offset.reset": "earliest"}
    # An offset may be committed only after its record is in the ledger.
    consumer = Consumer({**settings, **own, "enable.auto.offset.store": False})
    consumer.subscribe(list(topics))
    while True:
        message = consumer.poll(0.5)
        if message is None:
            continue
        if error := message.error():
            if error.fatal():
                raise KafkaException(error)
            print(error, file=sys.stderr)
            continue
        deliver(group, message.value(), message.topic(), message.partition(), message.offset())
        # This fails if the partition has been revoked, and its next owner then reads the record again.
        with suppress(KafkaException):
            consumer.store_offsets(message)


if sys.argv[1] == "send":
    serve(partial(send, Producer({**settings, "enable.idempotence": True})))
elif sys.argv[1] == "transact":
    serve(Transactions().run)
else:
    consume(*sys.argv[2:])
