"""Drains the topic `bench`, and prints the seconds and CPU seconds from the start of the worker to its last handler."""

import asyncio
import json
import resource
import sys
import threading
import time

from quorate import AsyncClient, Client, Message

kind, servers, group, records = sys.argv[1:]
wanted = int(records)
seen: set[str] = set()
stop = threading.Event()
result: dict[str, float] = {}


def handle(message: Message) -> None:
    seen.add(message.id)
    if len(seen) == wanted:
        result.update(seconds=time.monotonic() - started, cpuSeconds=time.process_time() - cpu_before)
        stop.set()


async def handle_async(message: Message) -> None:
    handle(message)


async def main() -> None:
    async with AsyncClient(servers) as client:
        await client.consume("bench", handle_async, group=group, stop=stop)


AsyncClient(servers)  # The first one imports aiohttp, which is not part of the measurement.
started, cpu_before = time.monotonic(), time.process_time()
if kind == "asyncio":
    asyncio.run(main())
else:
    with Client(servers) as client:
        client.consume("bench", handle, group=group, stop=stop)
# The worker's only child process is its lease keeper.
children = resource.getrusage(resource.RUSAGE_CHILDREN)
result["cpuSeconds"] += children.ru_utime + children.ru_stime
print(json.dumps(result))
