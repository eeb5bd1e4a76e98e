"""Sends or consumes with quorate's Python client. The arguments are `send`, or `consume GROUP TOPIC`."""

import os
import sys
from typing import Any

from ledger import deliver, serve

from quorate import Client, Message, QuorateError

client = Client(os.environ["SERVERS"], token_file=os.environ["TOKEN_FILE"], ca_file=os.environ["CA_FILE"])


def send(action: str, topic: str, records: list[dict[str, str]]) -> dict[str, Any]:
    try:
        if action == "batch":
            results = client.send_batch(topic, records, codec="text")
        else:
            results = [client.send(topic, each["value"], key=each["key"], codec="text") for each in records]
    except QuorateError as error:
        return {"fate": "never" if error.outcome == "not-applied" else "unknown", "error": str(error)}
    return {"fate": "stored", "positions": [{"partition": sent.partition, "offset": sent.offset} for sent in results]}


def consume(group: str, topic: str) -> None:
    def handle(message: Message) -> None:
        _, partition, offset = message.id.rsplit("/", 2)
        deliver(group, message.value, topic, int(partition), int(offset))

    client.consume(topic, handle, group=group, codec="bytes")


if sys.argv[1] == "send":
    serve(send)
else:
    consume(*sys.argv[2:])
