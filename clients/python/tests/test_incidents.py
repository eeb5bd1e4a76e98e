"""Situations that have broken the workers of other Python task queues. Each test names a public report."""

import asyncio
import functools
import gc
import json
import logging
import os
import threading
import weakref
from contextlib import suppress

import anyio
import pytest
from support import (
    TWO_ATTEMPTS,
    WAIT_SECONDS,
    Bridge,
    admin,
    dead_letters,
    lag,
    new_topic,
    output_of,
    prefetch_two,
    stored,
    until,
    working,
)

from quorate import AsyncClient, Client

ONE_ATTEMPT = {"retry": {"attempts": 1}}


class Abort(BaseException):
    pass


class Unprintable(Exception):
    def __str__(self):
        raise ValueError

    __repr__ = __str__


def test_any_exception_fails_only_its_own_message(kind, topic):
    """dask/distributed#5958, spotify/luigi#440, langchain-ai/langchain#22997 and rq/rq#482."""
    errors = {
        "base": Abort("stop"),
        "exit": SystemExit(3),
        "cancelled": asyncio.CancelledError(),
        "generator": GeneratorExit(),
        "iteration": StopIteration(),
        "group": BaseExceptionGroup("many", [Abort("stop")]),
        "surrogate": ValueError("glāžšķūņ \udcff \0"),
        "unprintable": Unprintable(),
    }
    handled = []

    def handle(message):
        if message.key in errors:
            raise errors[message.key]
        handled.append(message.key)

    with kind() as client:
        for key in errors:
            client.send(topic, 1, key=key)
        with working(client, topic, handle, settings=ONE_ATTEMPT, concurrency=1):
            client.send(topic, 1, key="good")
            until(lambda: handled and dead_letters(topic).keys() == errors.keys())
    assert "glāžšķūņ" in dead_letters(topic)["surrogate"]["error"]


def test_failed_handler_frees_its_memory_at_once(kind, topic, monkeypatch):
    """agronholm/apscheduler#235. A reference cycle would keep the handler's variables until a full collection."""
    monkeypatch.setattr("quorate._errors.log.logger.disabled", True)  # pytest keeps log records with their tracebacks.
    references = []

    def handle(_):
        large = set()
        references.append(weakref.ref(large))
        raise ValueError

    gc.disable()
    try:
        with kind() as client, working(client, topic, handle, settings=TWO_ATTEMPTS):
            client.send(topic, 1)
            until(lambda: len(references) == 2 and dead_letters(topic))
            until(lambda: not any(each() is not None for each in references))
    finally:
        gc.enable()


def test_partial_of_an_async_callable_object_is_never_acknowledged_unrun(kind, topic):
    """jd/tenacity#657 and gawel/aiocron#29."""
    seen, calls = [], []

    class Work:
        async def __call__(self, tenant, message):
            seen.append((tenant, message.value))

    handler = functools.partial(lambda work, message: calls.append(1) or work(message), functools.partial(Work(), "a"))
    with kind() as client, working(client, topic, handler, settings=ONE_ATTEMPT):
        client.send(topic, 1, key="k")
        until(lambda: calls and lag(topic) == 0)
    if kind.__name__ == "Client":
        until(lambda: dead_letters(topic))
        assert "needs AsyncClient" in dead_letters(topic)["k"]["error"]
    else:
        assert seen == [("a", 1)]


FORKING = """
import os, sys, threading, quorate
topic, stop, client = sys.argv[1], threading.Event(), quorate.Client()
def handle(message):
    client.send(sys.argv[2], "before")
    if not (child := os.fork()):
        client.send(sys.argv[2], "child")
        client.close()
        os._exit(0)
    assert os.waitpid(child, 0)[1] == 0
    client.send(sys.argv[2], "after")
    stop.set()
client.consume(topic, handle, group=topic, stop=stop)
"""


def test_child_that_closes_the_inherited_client_does_not_disturb_its_parent(client, topic):
    """celery/celery#2476."""
    client.send(topic, 1)
    output_of(FORKING, topic, out := new_topic())
    assert sorted(stored(out)) == ["after", "before", "child"]
    assert lag(topic) == 0


DJANGO = """
import asyncio, json, sys, threading, django, quorate
from asgiref.sync import sync_to_async
from django.conf import settings
settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": sys.argv[2]}})
django.setup()
from django.db import connection
topic, stop, attempts = sys.argv[1], threading.Event(), []
def handle(message):
    attempts.append([message.value, message.attempt])
    connection.cursor().execute("select 1")
    if message.value == 1:
        connection.connection.close()  # The server drops the idle connection.
    else:
        stop.set()
async def handle_async(message):
    await sync_to_async(handle)(message)
options = {"group": topic, "stop": stop, "concurrency": 1, "settings": {"retry": {"attempts": 3, "backoffMs": [1]}}}
async def main():
    async with quorate.AsyncClient() as client:
        await client.consume(topic, handle_async, **options)
asyncio.run(main()) if sys.argv[3] == "async" else quorate.Client().consume(topic, handle, **options)
print(json.dumps(attempts))
"""


@pytest.mark.parametrize("style", ["sync", "async"])
def test_worker_recovers_from_a_dropped_connection_of_django(client, topic, tmp_path, style):
    """procrastinate-org/procrastinate#1134 and coleifer/huey#397."""
    for value in (1, 2):
        client.send(topic, value, key="k")
    output = output_of(DJANGO, topic, str(tmp_path / "db"), style)
    assert json.loads(output.splitlines()[-1]) == [[1, 1], [2, 1], [2, 2]]


@pytest.mark.parametrize("is_variable", [False, True])
def test_relative_credentials_outlast_the_working_directory(kind, topic, tmp_path, monkeypatch, is_variable):
    """HEPData/hepdata#319."""
    path, seen = os.path.relpath(os.environ["QUORATE_CREDENTIALS"]), []
    if is_variable:
        monkeypatch.setenv("QUORATE_CREDENTIALS", path)
    with kind(credentials=None if is_variable else path) as client:
        monkeypatch.chdir(tmp_path)
        tmp_path.rmdir()
        client.send(topic, 1)
        with working(client, topic, seen.append):
            until(lambda: seen)
    assert lag(topic) == 0


def test_log_handler_that_raises_does_not_end_the_worker(kind, topic, monkeypatch, capsys):
    """celery/celery#222, with a mail server that refuses the connection."""
    places = []

    class Mail(logging.Handler):
        def emit(self, record):
            places.append(record.filename)
            raise ConnectionRefusedError("no mail server")

    monkeypatch.setattr(logging.getLogger("quorate"), "handlers", [Mail(logging.ERROR)])
    with kind() as client, working(client, topic, lambda _: 1 / 0, settings=TWO_ATTEMPTS):
        client.send(topic, 1, key="k")
        until(lambda: len(places) == 2 and dead_letters(topic))
    assert "ZeroDivisionError" in dead_letters(topic)["k"]["error"]
    assert "no mail server" in capsys.readouterr().err
    assert places == ["_leases.py"] * 2


def test_slow_log_of_a_failure_delays_no_other_message(client, topic, monkeypatch):
    """celery/celery#222, with a mail server that does not answer."""
    is_logging, release = threading.Event(), threading.Event()

    class Mail(logging.Handler):
        def emit(self, _):
            is_logging.set()
            release.wait(2 * WAIT_SECONDS)

    monkeypatch.setattr(logging.getLogger("quorate"), "handlers", [Mail(logging.ERROR)])
    with working(client, topic, lambda message: 1 / message.value, settings=ONE_ATTEMPT):
        client.send(topic, 0)
        until(is_logging.is_set)
        client.send(topic, 1)
        until(lambda: lag(topic) == 0)
        release.set()


def test_handler_that_swallows_a_cancellation_is_cancelled_again(topic, monkeypatch, caplog):
    """tobymao/saq#197."""
    monkeypatch.setattr("quorate._worker.CLEANUP_SECONDS", 0)
    stop, cancellations = threading.Event(), []

    async def handle(_):
        stop.set()
        while len(cancellations) < 3:
            try:
                return await asyncio.sleep(WAIT_SECONDS)
            except asyncio.CancelledError:
                cancellations.append(1)

    admin("POST", f"/topics/{topic}/records", {"valueJson": 1})
    asyncio.run(AsyncClient().consume(topic, handle, group=topic, timeout=0.01, stop=stop))
    assert len(cancellations) == 3
    assert caplog.text.count("has failed in attempt 1") == caplog.text.count("has ignored its cancellation") == 1


def test_prefetched_message_fails_when_all_handlers_ignore_their_cancellation(proxy, topic, monkeypatch):
    """tobymao/saq#197. The worker would otherwise extend the lease of that message for ever."""
    monkeypatch.setattr("quorate._worker.CLEANUP_SECONDS", 0)
    started, release = threading.Event(), threading.Event()

    async def handle(_):
        started.set()
        while not release.is_set():
            with suppress(asyncio.CancelledError):
                await asyncio.sleep(0.01)

    prefetch_two(proxy, topic)
    with Bridge(proxy.url) as client, working(client, topic, handle, concurrency=1, timeout=0.02, settings=ONE_ATTEMPT):
        try:
            until(lambda: started.is_set() and len(dead_letters(topic)) == 2)
        finally:
            release.set()
    assert "occupy all" in dead_letters(topic)["b"]["error"]


@pytest.mark.parametrize("closes_in_scope", [False, True])
def test_cancelled_scope_of_anyio_lets_handlers_finish(topic, closes_in_scope):
    """cjrh/aiorun#42, where the shutdown of a framework cancels the work that a clean stop needs."""

    async def main():
        started = asyncio.Event()

        async def handle(_):
            started.set()
            await asyncio.to_thread(lag, topic)

        async with AsyncClient() as client, anyio.create_task_group() as tasks:
            await client.send(topic, 1)
            tasks.start_soon(functools.partial(client.consume, topic, handle, group=topic))
            await started.wait()
            tasks.cancel_scope.cancel()
            if closes_in_scope:
                await client.close()

    asyncio.run(main())
    assert lag(topic) == 0


MANY = """
import asyncio, resource, sys, quorate
resource.setrlimit(resource.RLIMIT_NOFILE, (128, 128))
quorate._leases.EXTEND_SECONDS = 1
async def main():
    stop, everyone = asyncio.Event(), asyncio.Barrier(200)
    async def handle(message):
        await everyone.wait()
        stop.set()
        await asyncio.sleep(1.5)  # Every lease becomes due for an extension.
        raise quorate.TerminalError("all at once")
    await quorate.AsyncClient().consume(sys.argv[1], handle, group=sys.argv[1], concurrency=200, stop=stop)
asyncio.run(main())
"""


def test_worker_needs_no_connection_for_each_message(topic):
    """celery/celery#3560."""
    for _ in range(2):
        admin("POST", f"/topics/{topic}/records/batch", {"records": [{"valueJson": 1}] * 100})
    assert output_of(MANY, topic).count("Too many open files") == 0
    until(lambda: lag(topic) == 0)


def test_requests_that_wait_for_one_partition_do_not_delay_another(proxy, topic, monkeypatch):
    """The limit on connections must not let a frozen node cost the leases of the other nodes."""
    monkeypatch.setattr("quorate._leases.REQUESTS_MAX", 1)
    monkeypatch.setattr("quorate._nodes.ANSWER_SECONDS", 2 * WAIT_SECONDS)
    reports, release = [], threading.Event()

    def freeze(ask):
        reports.append(1)
        release.wait(2 * WAIT_SECONDS)
        return ask()

    proxy.rules["/fail"] = freeze
    with Client(proxy.url) as client:
        partitions = {client.send(topic, 1, key=key).partition for key in "abcdefgh"}
        with working(client, topic, lambda _: 1 / 0, settings=ONE_ATTEMPT):
            try:
                until(lambda: len(reports) == len(partitions) > 1)
            finally:
                release.set()


def test_reason_keeps_the_message_of_an_error_that_forwards_its_attributes(client, topic):
    """Errors of API clients often look up unknown attributes in their response, which raises KeyError."""

    class ApiError(Exception):
        def __getattr__(self, name):
            return {"status": 429}[name]

    stop = threading.Event()

    def handle(_):
        stop.set()
        raise ApiError("rate limit")

    client.send(topic, 1, key="k")
    client.consume(topic, handle, group=topic, settings=ONE_ATTEMPT, stop=stop)
    until(lambda: dead_letters(topic))
    assert "ApiError: rate limit" in dead_letters(topic)["k"]["error"]
