"""No message is acknowledged unless its handler has run, and a handler's errors arrive whole."""

import asyncio
import contextvars
import copy
import functools
import pickle
import threading
from concurrent.futures import ProcessPoolExecutor
from datetime import timedelta
from multiprocessing import get_context

import pytest
from support import TWO_ATTEMPTS, WAIT_SECONDS, Bridge, dead_letters, lag, new_topic, stored, until, working

from quorate import QuorateError, RetryAfterError, TerminalError

ONE_ATTEMPT = {"retry": {"attempts": 1}}


def generator(message):
    yield


async def async_generator(message):
    yield


class CallableGenerator:
    def __call__(self, message):
        yield


def test_handler_that_could_never_run_is_refused(kind):
    for handler, cause in [
        (generator, "generator function"),
        (async_generator, "generator function"),
        (functools.partial(generator), "generator function"),
        (CallableGenerator(), "generator function"),
        (None, "must be a function"),
        (lambda: None, "only argument"),
        (lambda self, message: None, "only argument"),
    ]:
        with pytest.raises(QuorateError, match=cause), kind() as client:
            client.consume("app-a", handler, group="app-a", stop=stopped())


def stopped():
    (event := threading.Event()).set()
    return event


def test_wrong_options_are_named(client):
    for options, cause in [
        ({"stop": True}, "stop must be"),
        ({"settings": {"retry": {"backoffMs": [timedelta(1)]}}}, "settings must be"),
        ({"timeout": "1m"}, "timeout must be"),
    ]:
        with pytest.raises(QuorateError, match=cause):
            client.consume("app-a", print, group="app-a", **options)


def test_hidden_generator_fails_its_attempt(kind, topic):
    hidden, seen = {"sync": generator, "async": async_generator}, []
    with kind() as client:
        for key in hidden:
            client.send(topic, 1, key=key)
        with working(client, topic, lambda each: seen.append(1) or hidden[each.key](each), settings=ONE_ATTEMPT):
            until(lambda: seen and len(dead_letters(topic)) == 2)
    assert all("returned a generator" in each["error"] for each in dead_letters(topic).values())


def test_coroutine_that_an_async_handler_returns_is_awaited(topic):
    seen = []

    async def work(message):
        seen.append(message.value)

    async def handle(message):
        return work(message)

    with Bridge() as client, working(client, topic, handle):
        client.send(topic, 1)
        until(lambda: seen)


def test_each_handler_gets_a_copy_of_the_callers_context(kind, topic):
    tenant, seen, stop = contextvars.ContextVar("tenant"), [], threading.Event()

    def handle(message):
        seen.append(tenant.get())
        tenant.set(message.value)
        if len(seen) == 2:
            stop.set()

    tenant.set("caller")
    with kind() as client:
        for value in "ab":
            client.send(topic, value)
        client.consume(topic, handle, group=topic, concurrency=1, stop=stop)
    assert seen == ["caller", "caller"]


@pytest.mark.parametrize("is_async", [False, True])
def test_handler_can_close_its_client_and_still_send(client, topic, is_async):
    def handle(_):
        client.close()
        client.send(other, 1)

    async def handle_async(_):
        await client._client.close()
        await client._client.send(other, 1)

    client, other = Bridge() if is_async else client, new_topic()
    client.send(topic, 1)
    client.consume(topic, handle_async if is_async else handle, group=topic)
    assert (lag(topic), dead_letters(topic)) == (0, {})
    assert stored(other) == [1]
    with pytest.raises(QuorateError, match="QUORATE_CLOSED"):
        client.send(topic, 2)


def test_errors_in_a_task_group_keep_their_meaning(topic):
    errors = {
        "terminal": [ValueError("other"), TerminalError("never")],
        "later": [RetryAfterError("busy", "1ms"), RetryAfterError("busy", timedelta(seconds=-1))],
    }
    seen = []

    async def fail(error):
        raise error

    async def handle(message):
        seen.append(message.key)
        async with asyncio.TaskGroup() as outer, asyncio.TaskGroup() as inner:
            outer.create_task(asyncio.sleep(0))
            for error in errors[message.key]:
                inner.create_task(fail(error))

    with Bridge() as client:
        for key in errors:
            client.send(topic, 1, key=key)
        with working(client, topic, handle, settings={"retry": {"attempts": 2, "backoffMs": [600_000]}}):
            until(lambda: seen and len(dead_letters(topic)) == 2)
    assert sorted(seen) == ["later", "later", "terminal"]
    reason = dead_letters(topic)["terminal"]["error"]
    assert reason.startswith("TerminalError: never\nand ValueError: other\n")
    assert "in fail" in reason


class Unprintable(Exception):
    def __str__(self):
        raise RuntimeError


def test_reason_keeps_the_causes_of_any_error(client, topic):
    def handle(message):
        seen.append(message.key)
        try:
            raise KeyError("the cause")
        except KeyError as error:
            if message.key == "implicit":
                raise TerminalError("outer")
            if message.key == "hidden":
                raise TerminalError("outer") from None
            raise errors[message.key] from error

    seen = []
    errors = {
        "explicit": TerminalError("outer"),
        "long": ValueError("\n\nselect " + "ü" * 5000 + " is too long"),
        "unprintable": Unprintable(),
        "surrogate": ValueError("\udcff"),
        "base": GeneratorExit(),
    }
    for key in [*errors, "implicit", "hidden"]:
        client.send(topic, 1, key=key)
    client.send(topic, "[" * 900_000, codec="text")
    with working(client, topic, handle, settings=TWO_ATTEMPTS):
        until(lambda: seen and len(dead_letters(topic)) == 8)
    reasons = {key: each["error"] for key, each in dead_letters(topic).items()}
    assert all("\ncaused by KeyError: 'the cause'" in reasons[key] for key in errors), reasons
    assert reasons["implicit"].startswith("TerminalError: outer\nwhile handling KeyError: 'the cause'\n  File")
    assert "KeyError" not in reasons["hidden"]
    assert reasons["long"].startswith("ValueError: select ü") and "ü is too long\n" in reasons["long"]
    assert reasons[None].startswith("TerminalError: QUORATE_DECODE_FAILED")
    assert "quorate/_" not in reasons["explicit"]


class Throttled(RetryAfterError):
    def __init__(self, *, seconds):
        super().__init__("throttled", timedelta(seconds=seconds))


def throw(error):
    raise error


def test_errors_survive_pickling_copying_and_process_pools():
    failed = QuorateError("QUORATE_TIMEOUT", "slow", True, "unknown")
    failed.idempotency_key = "key"
    failed.add_note("note")
    with ProcessPoolExecutor(1, get_context("spawn")) as pool:
        for error in (failed, TerminalError("never"), RetryAfterError("busy", "30s"), Throttled(seconds=3)):
            passed = pool.submit(throw, error).exception(WAIT_SECONDS)
            for each in (pickle.loads(pickle.dumps(error)), copy.copy(error), copy.deepcopy(error), passed):
                assert (type(each), str(each), each.args, vars(each)) == (
                    type(error),
                    str(error),
                    error.args,
                    vars(error),
                )
    assert str(RetryAfterError(*RetryAfterError("busy", "30s").args)) == "busy"
