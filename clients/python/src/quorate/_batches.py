"""Encodes the records of `send_batch`, and keeps the result of each record across the attempts to store them."""

import uuid
from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta
from itertools import islice
from typing import Any, TypedDict, cast
from uuid import UUID

from ._errors import QuorateError, invalid, reword
from ._producers import KEY_PREFIX, Producer
from ._records import Codec, SendOptions, Sent, check_options, record_of, sent_of, text

RECORDS_MAX = 1000
# With Base64 and the names of the fields, this fits into the 2 MiB that a node takes.
BYTES_MAX = 1024 * 1024
# The code of a record that a node has left out, because an earlier record of its partition has failed.
LEFT_OUT = "QUORATE_OUT_OF_ORDER_SEQUENCE"


class BatchRecord(TypedDict, total=False):
    value: object
    key: str | bytes | UUID | None
    headers: Mapping[str, str | bytes | UUID] | None
    idempotency_key: str | UUID | None
    delay: str | timedelta | datetime | None
    ttl: str | timedelta | None
    tombstone: bool


FIELDS = frozenset(BatchRecord.__annotations__)


class Batch:
    """One call of `send_batch`. The cluster recognizes its repetition by a producer, or else by idempotency keys."""

    def __init__(self, topic: str, records: Iterable[BatchRecord], codec: Codec, key: str | UUID | None) -> None:
        self._topic = topic
        self._records = _encoded(records, codec)
        self._given_key = text("idempotency_key", key)
        self.producer = Producer.of_key(topic, self._as_record())
        if self.producer:
            self._given_key = None
        self._key = self._given_key or uuid.uuid4().hex
        self.needs_keys = self._given_key is not None or any(
            "idempotencyKey" in each or "delay" in each for each in self._records
        )
        self.is_repeated = self.producer is not None
        self.results: list[Sent | QuorateError | None] = [None] * len(self._records)
        """The result of each record so far. It is None until an attempt has ended."""
        self._uncertain = set(range(len(self._records)) if self.producer else ())
        """The positions of the records that an attempt without an answer may have stored."""
        self._asked: list[int] = []
        """The positions of the records in the latest request."""
        self.may_be_stored = self.is_repeated
        """True once any record may have been stored."""
        self._is_shared = False
        """True if another sender has used the sequence number. A repetition could be taken for that sender's records."""

    def numbered_body(self) -> dict[str, Any]:
        """Returns the next request. It has all records, because a partition recognizes only the same ones again."""
        assert self.producer
        if not self.may_be_stored:
            self._is_shared = False
            self.producer.advance()
        elif self._is_shared:
            raise QuorateError("QUORATE_PRODUCER_FENCED", "a copy of this process uses the same producer")
        self._asked = list(range(len(self._records)))
        return {"records": self._records, **self.producer.fields(), "retry": self.may_be_stored}

    def keyed_body(self) -> dict[str, Any]:
        """Returns the next request, with the records that are not known to be stored."""
        self._asked = [at for at, result in enumerate(self.results) if not isinstance(result, Sent)]
        # A node derives the same keys from the header Idempotency-Key.
        keys = (f"{self._key}\nline {at + 1}" if at else self._key for at in self._asked)
        return {"records": [{"idempotencyKey": key, **self._records[at]} for at, key in zip(self._asked, keys)]}

    def note_results(self, results: list[Mapping[str, Any]]) -> None:
        """Takes the `results` of the reply to the latest request."""
        for at, result in zip(self._asked, results, strict=True):
            if fields := result.get("error"):
                self._fail(at, QuorateError(fields["code"], fields["message"], fields["retriable"], fields["outcome"]))
            elif not isinstance(self.results[at], Sent):
                # The client's own repetition is no duplicate to the caller.
                has_key = self.is_repeated or self._given_key is not None or "idempotencyKey" in self._records[at]
                self.results[at], self.may_be_stored = sent_of(result, has_key and result["duplicate"]), True

    def note_failure(self, error: QuorateError, results: list[Mapping[str, Any]] | None) -> None:
        """Takes the error of the latest request, and the `results` of its reply if there are any."""
        if results is None:
            for at in self._asked:
                self._fail(at, QuorateError(error.code, error.message, error.retriable, error.outcome))
            return
        causes = [each["error"] for each in results if "error" in each and each["error"]["code"] != LEFT_OUT]
        if not self.may_be_stored:
            self._is_shared = any(cause["code"] == "QUORATE_PRODUCER_FENCED" for cause in causes)
        self.note_results(results)
        if error.code == LEFT_OUT and causes:  # The failures before these records decide whether a retry can help.
            worst = min(causes, key=lambda cause: cause["retriable"])
            error.code, error.retriable = worst["code"], worst["retriable"]
            reword(error, worst["message"])

    def _fail(self, at: int, error: QuorateError) -> None:
        if isinstance(self.results[at], Sent):
            return
        if error.outcome == "unknown" or at in self._uncertain:
            self._uncertain.add(at)
            error.outcome, self.may_be_stored = "unknown", True
        self.results[at] = error

    def final_results(self, error: QuorateError | None) -> list[Sent]:
        """Returns the results if all records are stored. Otherwise, it raises `error` with the results added."""
        if error is None or all(isinstance(result, Sent) for result in self.results):
            return cast(list[Sent], self.results)
        for at, result in enumerate(self.results):
            if result is None:
                self._fail(at, QuorateError(error.code, error.message, error.retriable))
        error.results = cast(list[Sent | QuorateError], self.results)
        is_unknown = any(not isinstance(self.results[at], Sent) for at in self._uncertain)
        error.outcome = "unknown" if is_unknown else "none" if self.may_be_stored else "not-applied"
        if not self.producer:
            error.idempotency_key = self._key
        elif not self._is_shared:
            error.idempotency_key = self.producer.as_key(self._topic, self._as_record())
        raise error

    def _as_record(self) -> dict[str, Any]:
        """Lets the checksum in a producer's key cover all records, because their sizes decide how they are written."""
        return {"valueBase64": self._records, "idempotencyKey": self._given_key}


def _encoded(given: Iterable[BatchRecord], codec: Codec) -> list[dict[str, Any]]:
    check_options({"codec": codec}, SendOptions)
    if not isinstance(given, Iterable) or isinstance(given, Mapping | str | bytes):
        raise invalid(f"records must be a list of dictionaries, not {type(given).__name__}")
    records: list[dict[str, Any]] = []
    size = 0
    for at, each in enumerate(islice(given, RECORDS_MAX + 1)):
        if at == RECORDS_MAX:
            raise invalid(f"a batch may have at most {RECORDS_MAX} records; split them with itertools.batched")
        try:
            records.append(record := _record_of(each, codec))
        except QuorateError as error:
            reword(error, f"records[{at}]: {error.message}")
            raise
        size += _size(record.get("valueBase64", "")) + _size(record.get("keyBase64", ""))
        if headers := record.get("headersBase64"):
            size += sum(len(str(name)) + _size(value) for name, value in headers.items())
        if size > BYTES_MAX:
            problem = f"the keys, values and headers of a batch may have at most 1 MiB, but records[{at}] exceeds that"
            raise QuorateError("QUORATE_PAYLOAD_TOO_LARGE", problem)
    return records


def _record_of(given: BatchRecord, codec: Codec) -> dict[str, Any]:
    if not isinstance(given, Mapping):
        raise invalid(f"a record must be a dictionary such as {{'value': 1}}, not {type(given).__name__}")
    if not FIELDS.issuperset(given):
        unknown = min(map(str, given.keys() - FIELDS))
        raise invalid(f"a record has no field {unknown}; the fields are {', '.join(BatchRecord.__annotations__)}")
    if "value" not in given and not given.get("tombstone"):
        raise invalid("a record needs a value, unless it is a tombstone")
    record = record_of(given.get("value"), given, codec)
    if record.get("idempotencyKey", "").startswith(KEY_PREFIX):
        raise invalid("this idempotency key belongs to a failed call, so pass it to the same method again")
    return record


def _size(base64: str) -> int:
    return len(base64.rstrip("=")) * 3 // 4
