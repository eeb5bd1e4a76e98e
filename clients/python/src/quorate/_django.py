"""Lets a worker recover from a database connection of Django that the server has dropped.

Django replaces such connections only between web requests. A worker's thread would keep its broken connection for ever,
and turn every message into a dead letter. Nothing here imports Django unless the program has done so.
"""

import asyncio
import sys
from importlib import import_module

from ._errors import log

# All async handlers share one thread for their queries, and another handler may keep it busy.
THREAD_WAIT_SECONDS = 1


def close_old_connections() -> None:
    """Closes the broken and expired connections of the calling thread, as Django does after a request."""
    if (db := sys.modules.get("django.db")) is None or not sys.modules["django.conf"].settings.configured:
        return
    try:
        db.close_old_connections()
    except Exception as error:
        log.warning("could not close the database connections of Django: %s", error)


async def close_old_async_connections() -> None:
    """Does the same in the thread in which Django runs the queries of async code."""
    if "django.db" in sys.modules:
        closing = asyncio.ensure_future(import_module("asgiref.sync").sync_to_async(close_old_connections)())
        await asyncio.wait([closing], timeout=THREAD_WAIT_SECONDS)
