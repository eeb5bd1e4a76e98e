"""Enters deliveries into the soak test's ledger, as ../ledger.ts does, and serves the requests of ../senders.ts."""

import json
import os
import sqlite3
import sys
import threading
import time
import zlib
from collections.abc import Callable
from typing import Any

_lock = threading.Lock()
_database = sqlite3.connect(os.environ["LEDGER"], timeout=60, autocommit=True, check_same_thread=False)
_database.execute("PRAGMA synchronous = NORMAL")


def deliver(reader: str, value: bytes, topic: str, partition: int, offset: int) -> None:
    """Enters one delivery. ../values.ts describes the value."""
    is_intact = value[:8] == b"%08x" % zlib.crc32(value[8:])
    record = int(value[8:].split(maxsplit=1)[0]) if is_intact else 0
    row = (record, reader, topic, partition, offset, is_intact, time.time_ns() // 1_000_000)
    with _lock:
        _database.execute("INSERT OR IGNORE INTO deliveries VALUES (NULL, ?, ?, ?, ?, ?, ?, ?)", row)


def serve(send: Callable[..., dict[str, Any]]) -> None:
    """Calls `send` with the fields of each line of the input, and prints its result."""
    for line in sys.stdin:
        print(json.dumps(send(**json.loads(line))), flush=True)
