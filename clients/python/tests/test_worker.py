"""A worker reports failures, extends leases, keeps keys in order and stops cleanly."""

import asyncio
import os
import socket
import threading

import pytest
from support import WAIT_SECONDS, admin, lag, refusal, until, working

from quorate import AsyncClient, Client, QuorateError, RetryAfterError, TerminalError

TWO_ATTEMPTS = {"retry": {"attempts": 2, "backoffMs": [1]}}


def dead_letters(group):
    return {each["key"]: each for each in admin("GET", f"/groups/{group}/dead-letters")["deadLetters"]}


def test_failures_are_stored_with_their_reasons(client, topic):
    errors = {
        "ValueError: größe": ValueError("größe"),
        "TerminalError: never": TerminalError("never"),
        "RetryAfterError: wrong delay": RetryAfterError("wrong delay", "soon"),
        "SystemExit: 1": SystemExit(1),
        "RuntimeError: the handler raised StopIteration": StopIteration(),
    }
    seen = []

    def handle(message):
        seen.append(message.key)
        raise errors[message.key]

    for key in errors:
        client.send(topic, 1, key=key)
    client.send(topic, "{", key="TerminalError: QUORATE_DECODE_FAILED", codec="text")
    with working(client, topic, handle, settings=TWO_ATTEMPTS):
        until(lambda: seen and len(dead_letters(topic)) == 6)
    letters = dead_letters(topic)
    assert all(each["error"].startswith(key) for key, each in letters.items()), letters
    assert "in handle" in letters["ValueError: größe"]["error"]
    assert [seen.count(key) for key in errors] == [2, 1, 2, 2, 2]


def test_retry_after_replaces_the_backoff_and_keeps_the_order(client, topic):
    seen = []

    def handle(message):
        seen.append(message.value)
        if message.attempt == 1:
            raise RetryAfterError("busy", "1ms")

    for value in (1, 2):
        client.send(topic, value, key="k")
    with working(client, topic, handle, settings={"retry": {"backoffMs": [600_000]}}):
        until(lambda: len(seen) == 4)
    assert seen == [1, 1, 2, 2]


def test_blocked_handler_keeps_its_lease_under_the_name_of_its_host(proxy, topic, monkeypatch):
    monkeypatch.setattr("quorate._leases.EXTEND_SECONDS", 0.05)
    replies, release = [], threading.Event()
    proxy.rules["/extend"] = lambda ask: replies.append(ask()) or replies[-1]
    with Client(proxy.url) as client, working(client, topic, lambda _: release.wait(WAIT_SECONDS)):
        client.send(topic, 1)
        until(lambda: replies.count((200, {"ok": True})) >= 2)
        group = admin("GET", f"/groups/{topic}")
        release.set()
    assert f"{socket.gethostname()}:{os.getpid()}" in str(group)
    assert lag(topic) == 0


def test_node_without_batch_acknowledgements_is_served(proxy, topic):
    proxy.rules["/leases/ack"] = refusal(404, "QUORATE_INVALID_REQUEST")
    seen = []
    with Client(proxy.url) as client, working(client, topic, seen.append):
        client.send(topic, 1)
        until(lambda: seen)
    assert lag(topic) == 0


def test_retry_waits_for_the_thread_that_has_timed_out(proxy, topic):
    events, received = [], []

    def receive(ask):
        if len(received) == 2:
            asked_again.set()
        status, reply = ask()
        received.extend(reply["messages"])
        return status, reply

    def handle(message):
        events.append(("start", message.attempt))
        asked_again.wait(WAIT_SECONDS)
        events.append(("end", message.attempt))

    asked_again, proxy.rules["/receive"] = threading.Event(), receive
    with Client(proxy.url) as client, working(client, topic, handle, timeout=0.1, settings=TWO_ATTEMPTS):
        client.send(topic, 1, key="k")
        until(lambda: len(events) == 4)
    assert events == [("start", 1), ("end", 1), ("start", 2), ("end", 2)]


def test_message_that_may_crash_the_worker_is_handled_alone(proxy, topic):
    lags = []

    def receive(_):
        reply = admin("POST", f"/groups/{topic}/topics/{topic}/receive", {"waitMs": 100})
        return 200, reply | {"isolated": any(each["value"] == "1" for each in reply["messages"])}

    proxy.rules["/receive"] = receive
    admin("POST", f"/topics/{topic}/records/batch", {"records": [{"valueJson": at} for at in range(3)]})
    with Client(proxy.url) as client, working(client, topic, lambda _: lags.append(lag(topic))):
        until(lambda: len(lags) == 3)
    assert lags == [3, 2, 1]


@pytest.mark.parametrize(("cancellations", "left"), [(1, 0), (2, 1)])
def test_first_cancellation_lets_handlers_finish_and_second_does_not(topic, cancellations, left):
    async def main():
        started, release = asyncio.Event(), asyncio.Event()

        async def handle(_):
            started.set()
            await release.wait()

        async with asyncio.timeout(WAIT_SECONDS), AsyncClient() as client:
            await client.send(topic, 1)
            worker = asyncio.create_task(client.consume(topic, handle, group=topic))
            await started.wait()
            for _ in range(cancellations):
                worker.cancel()
                assert await asyncio.to_thread(lag, topic) == 1
            release.set()
            await asyncio.wait([worker])
            assert worker.cancelled()
        assert len(asyncio.all_tasks()) == 1

    asyncio.run(main())
    assert lag(topic) == left


def test_async_handler_is_cancelled_at_its_timeout(topic):
    async def main():
        async def handle(message):
            if message.attempt == 2:
                stop.set()
            await asyncio.Event().wait()

        stop = asyncio.Event()
        async with asyncio.timeout(WAIT_SECONDS), AsyncClient() as client:
            await client.send(topic, 1, key="k")
            await client.consume(topic, handle, group=topic, timeout=0.01, settings=TWO_ATTEMPTS, stop=stop)

    asyncio.run(main())
    until(lambda: dead_letters(topic))
    assert "QUORATE_HANDLER_TIMEOUT" in dead_letters(topic)["k"]["error"]


def test_synchronous_client_refuses_an_async_handler(client):
    with pytest.raises(QuorateError, match="needs AsyncClient"):
        client.consume("app-a", asyncio.sleep, group="app-a")
