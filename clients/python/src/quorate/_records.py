"""Converts between Python values and the JSON of the HTTP API. The codecs match those of the Node.js client."""

import json
import math
import re
from base64 import b64decode, b64encode
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Any, Literal, TypedDict, get_args
from uuid import UUID

from ._errors import TerminalError, invalid

Codec = Literal["json", "text", "bytes"]
UNIT_SECONDS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400}
VALUE_ENCODER = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":"))


class SendOptions(TypedDict, total=False):
    codec: Codec
    key: str | bytes | UUID | None
    headers: Mapping[str, str | bytes | UUID] | None
    idempotency_key: str | UUID | None
    delay: str | timedelta | datetime | None
    ttl: str | timedelta | None
    timer: str | UUID | None
    cron: str | None
    every: str | timedelta | None
    time_zone: str | tzinfo | None
    tombstone: bool


@dataclass(frozen=True)
class Sent:
    """A record that a quorum has on disk. A delayed record has `deliver_at_ms` instead of `offset`."""

    id: str
    partition: int
    offset: int | None
    deliver_at_ms: int | None
    duplicate: bool


@dataclass(frozen=True)
class Message:
    """A delivered record. `id` is the same in every attempt. A key or a header is `bytes` only if it is not UTF-8."""

    id: str
    key: str | bytes | None
    value: Any
    headers: Mapping[str, str | bytes]
    timestamp_ms: int
    attempt: int
    tombstone: bool


class Inherited(str):
    """The value of a header that quorate has added to a received record, such as its expiry. `send` leaves it out."""


def check_options(given: Mapping[str, object], known: type) -> None:
    if unknown := given.keys() - known.__annotations__.keys():
        raise TypeError(f"there is no option {min(unknown)}; the options are {', '.join(known.__annotations__)}")
    if given.get("codec", "json") not in get_args(Codec):
        raise invalid(f"codec must be 'json', 'text' or 'bytes', not {given['codec']!r}")


def duration(name: str, given: object) -> str | int | None:
    """Refuses a number, because it would mean seconds in Python and milliseconds everywhere else in quorate."""
    if given is None or isinstance(given, str):
        return given
    if isinstance(given, timedelta):
        # A delay such as `due - now` is negative if the time has just passed, and then means "at once".
        if name != "delay" and given < timedelta(0):
            raise invalid(f"{name} must not be negative, but is {given.total_seconds():g} seconds")
        return max(0, math.ceil(given / timedelta(milliseconds=1)))
    if isinstance(given, datetime) and given.utcoffset() is not None:
        return given.isoformat(timespec="milliseconds")
    wanted = "have a time zone" if isinstance(given, datetime) else "be a timedelta or a text such as '30s'"
    raise invalid(f"{name} must {wanted}, but is {given!r}")


def text(name: str, given: object) -> str | None:
    if given is None or isinstance(given, str):
        return given
    if isinstance(given, UUID):
        return str(given)
    raise invalid(f"{name} must be str, not {type(given).__name__}")


def utf8(name: str, given: str) -> bytes:
    try:
        return given.encode()
    except UnicodeEncodeError as error:
        raise invalid(f"{name} has an unpaired surrogate at index {error.start}, so it is not valid Unicode") from None


def _zone_name(given: object) -> str | None:
    if given is None or isinstance(given, str):
        return given
    # zoneinfo keeps the name in `key`, and pytz in `zone`.
    if isinstance(name := getattr(given, "key", None) or getattr(given, "zone", None), str):
        return name
    if isinstance(given, tzinfo) and given.utcoffset(None) == timedelta(0):
        return "UTC"
    raise invalid(f"time_zone must be a name such as 'Europe/Berlin', or a ZoneInfo that has one, not {given!r}")


def seconds_until(delay: str | int) -> float:
    """Takes a result of `duration`, and returns 0 for a text that it does not understand."""
    if parts := re.fullmatch(r"(\d+(?:\.\d+)?)(ms|s|m|h|d)?", str(delay)):
        return float(parts[1]) * UNIT_SECONDS[parts[2] or "ms"]
    try:
        return (datetime.fromisoformat(str(delay)) - datetime.now(UTC)).total_seconds()
    except TypeError, ValueError:
        return 0


def record_of(value: object, options: Mapping[str, Any], codec: Codec) -> dict[str, Any]:
    """Returns the fields of a record that are set. The names of `options` must have been checked."""
    record: dict[str, Any] = {}
    if value is not None or not options.get("tombstone"):
        record["valueBase64"] = _base64("value", _encode(value, codec))
    for name, given in options.items():
        if given is None:
            continue
        match name:
            case "key":
                record["keyBase64"] = _base64(name, given)
            case "headers" if given:
                record["headersBase64"] = _headers(given)
            case "idempotency_key":
                record["idempotencyKey"] = text(name, given)
            case "time_zone":
                record["timeZone"] = _zone_name(given)
            case "tombstone":
                record[name] = given
            case "timer" | "cron":
                record[name] = text(name, given)
            case "delay" | "ttl" | "every":
                record[name] = duration(name, given)
    return record


def sent_of(reply: Mapping[str, Any], duplicate: bool) -> Sent:
    return Sent(reply["id"], reply["partition"], reply.get("offset"), reply.get("deliverAtMs"), duplicate)


def _headers(given: Mapping[str, object]) -> dict[str, str]:
    if not hasattr(given, "items"):
        raise invalid(f"headers must be a dictionary, not {type(given).__name__}")
    headers = {}
    for name, each in given.items():
        if not isinstance(name, str | int | float):
            raise invalid(f"the name of a header must be str, not {type(name).__name__}")
        if not (isinstance(each, Inherited) and _describes_record(name)):
            headers[name] = _base64(f"the header {name}", each)
    return headers


def _describes_record(header: str) -> bool:
    return header in ("q-expires-at", "q-origin") or str(header).startswith("q-dead-")


def _encode(value: object, codec: Codec) -> object:
    if codec != "json":
        return value
    try:
        encoded = VALUE_ENCODER.encode(value)
    except (TypeError, ValueError, RecursionError) as error:
        raise invalid(f"the codec 'json' cannot encode the value: {error}") from error
    return encoded.encode(errors="backslashreplace")


def _base64(name: str, given: object) -> str:
    if not isinstance(given, bytes):
        if isinstance(given, str):
            given = utf8(name, given)
        elif isinstance(given, bytearray | memoryview):
            given = bytes(given)
        elif isinstance(given, UUID):
            given = str(given).encode()
        else:
            raise invalid(f"{name} must be str or bytes, not {type(given).__name__}")
    return b64encode(given).decode()


def message_of(fields: Mapping[str, Any], large_value: bytes | None, codec: Codec) -> Message:
    """Raises TerminalError if the value cannot be decoded, because no retry would change that."""
    # In a reply that is all JSON, a value that is UTF-8 arrives as text.
    data: str | bytes | None = fields.get("value")
    if data is None:
        data = b64decode(fields["valueBase64"]) if "valueBase64" in fields else large_value
    value: object = data
    try:
        if codec == "bytes":
            value = data.encode() if isinstance(data, str) else data
        elif data is not None:
            decoded = data if isinstance(data, str) else data.decode()
            value = json.loads(decoded) if codec == "json" else decoded
    except (ValueError, RecursionError) as error:
        raise TerminalError(f"QUORATE_DECODE_FAILED: the codec {codec!r} cannot decode the value: {error}") from None
    key = b64decode(fields["keyBase64"]) if "keyBase64" in fields else fields.get("key")
    headers: dict[str, str | bytes] = {}
    for name, each in fields["headers"].items():
        headers[name] = Inherited(each) if _describes_record(name) else each
    if "headersBase64" in fields:
        headers |= {name: b64decode(each) for name, each in fields["headersBase64"].items()}
    return Message(fields["id"], key, value, headers, fields["timestampMs"], fields["attempt"], data is None)
