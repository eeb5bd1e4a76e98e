"""Sends records to a topic, and prints the seconds and CPU seconds that it took, or null if the package lacks the method."""

import asyncio
import json
import sys
import time
from collections.abc import Iterator
from itertools import batched

from quorate import AsyncClient, Client

kind, servers, topic, count = sys.argv[1:]
value = {"text": "x" * 1013}
keys = (str(at % 1000) for at in range(int(count)))


def batches() -> Iterator[list[dict[str, object]]]:
    return ([{"key": key, "value": value} for key in some] for some in batched(keys, 1000))


async def send_singly(client: AsyncClient) -> None:
    for key in keys:
        await client.send(topic, value, key=key)


async def main() -> None:
    async with AsyncClient(servers) as client:
        if kind == "single":
            await asyncio.gather(*(send_singly(client) for _ in range(64)))
        else:
            for batch in batches():
                await client.send_batch(topic, batch)


if kind != "single" and not hasattr(Client, "send_batch"):
    print("null")
    sys.exit()
AsyncClient(servers)  # The first one imports aiohttp, which is not part of the measurement.
started, cpu_before = time.monotonic(), time.process_time()
if kind == "threads":
    with Client(servers) as client:
        for batch in batches():
            client.send_batch(topic, batch)
else:
    asyncio.run(main())
print(json.dumps({"seconds": time.monotonic() - started, "cpuSeconds": time.process_time() - cpu_before}))
