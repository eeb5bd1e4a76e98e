"""A worker reports failures, extends leases, keeps keys in order and stops cleanly."""

import asyncio
import os
import signal
import socket
import threading
import time

import pytest
from support import (
    TWO_ATTEMPTS,
    WAIT_SECONDS,
    admin,
    children,
    dead_letters,
    forward,
    lag,
    prefetch_two,
    refusal,
    until,
    working,
)

from quorate import AsyncClient, Client, QuorateError, RetryAfterError, TerminalError


def test_failures_are_stored_with_their_reasons(client, topic):
    errors = {
        "ValueError: größe": ValueError("größe"),
        "TerminalError: never": TerminalError("never"),
        "RetryAfterError: wrong delay": RetryAfterError("wrong delay", "soon"),
        "SystemExit: 1": SystemExit(1),
        "StopIteration": StopIteration(),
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


def test_group_that_was_deleted_during_an_outage_gets_its_settings_again(proxy, topic):
    seen = []
    with Client(proxy.url) as client, working(client, topic, seen.append, settings=TWO_ATTEMPTS):
        client.send(topic, 1)
        until(lambda: seen and lag(topic) == 0)
        proxy.rules[""] = lambda _: None
        until(lambda: forward("DELETE", f"/api/v1/groups/{topic}", None)[0] == 200)
        proxy.rules.clear()
        until(lambda: len(seen) == 2)
    assert admin("GET", f"/groups/{topic}")["topics"][0]["retry"]["attempts"] == 2


def test_topic_that_is_created_again_during_a_handler_keeps_the_settings(client, topic, monkeypatch):
    monkeypatch.setattr("quorate._worker.PAUSE_SECONDS", 0.001)
    seen = []

    def handle(message):
        if message.value == 1:
            admin("DELETE", f"/topics/{topic}")
            admin("PUT", f"/topics/{topic}", {"partitions": 1})
            admin("POST", f"/topics/{topic}/records", {"valueJson": 2})
        seen.append(message.value)

    client.send(topic, 1)
    with working(client, topic, handle, concurrency=1, settings=TWO_ATTEMPTS):
        until(lambda: 2 in seen)
    assert admin("GET", f"/groups/{topic}")["topics"][0]["retry"]["attempts"] == 2


def test_busy_worker_does_not_keep_waiting_for_the_metadata_log(proxy, topic, monkeypatch):
    monkeypatch.setattr("quorate._worker.PAUSE_SECONDS", 0.001)
    monkeypatch.setattr("quorate._worker.NO_METADATA_SECONDS", 10 * WAIT_SECONDS)
    seen, joins = [], []

    def handle(message):
        proxy.rules[f"/topics/{topic}"] = lambda ask: joins.append(1) or refusal(503, "QUORATE_NO_LEADER")(ask)
        seen.append(message.value)
        time.sleep(0.01)

    admin("POST", f"/topics/{topic}/records/batch", {"records": [{"key": "k", "valueJson": at} for at in range(4)]})
    with Client(proxy.url) as client, working(client, topic, handle, concurrency=1, settings=TWO_ATTEMPTS):
        until(lambda: len(seen) == 4)
    assert len(joins) == 1


def test_worker_goes_on_without_its_lease_keeper(client, topic, caplog):
    seen, others = [], set(children(os.getpid()))
    with working(client, topic, seen.append):
        client.send(topic, 1)
        until(lambda: seen)
        (keeper,) = set(children(os.getpid())) - others
        os.kill(keeper, signal.SIGKILL)
        until(lambda: "the lease keeper has ended" in caplog.text)
        client.send(topic, 2)
        until(lambda: len(seen) == 2)
    assert lag(topic) == 0


def test_node_without_batch_acknowledgements_is_served(proxy, topic):
    proxy.rules["/leases/ack"] = refusal(404, "QUORATE_INVALID_REQUEST")
    seen = []
    with Client(proxy.url) as client, working(client, topic, seen.append):
        client.send(topic, 1)
        until(lambda: seen)
    assert lag(topic) == 0


def test_retry_waits_for_the_thread_that_has_lost_its_lease(proxy, topic):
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
    with Client(proxy.url) as client, working(client, topic, handle, settings=TWO_ATTEMPTS):
        client.send(topic, 1, key="k")
        until(lambda: events)
        admin("POST", f"/leases/{received[0]['lease']}/fail", {"reason": "lost"})
        until(lambda: len(events) == 4)
    assert events == [("start", 1), ("end", 1), ("start", 2), ("end", 2)]


@pytest.mark.parametrize("isolated", [False, True])
def test_hung_thread_keeps_its_key_while_its_message_becomes_a_dead_letter(proxy, topic, isolated, caplog):
    seen, release = [], threading.Event()

    def handle(message):
        seen.append(message.value)
        release.wait(2 * WAIT_SECONDS)

    proxy.rules["/receive"] = lambda ask: (200, ask()[1] | {"isolated": isolated})
    settings = {"retry": {"attempts": 3, "backoffMs": [1]}}
    with Client(proxy.url) as client, working(client, topic, handle, timeout=0.02, settings=settings):
        client.send(topic, 1, key="k")
        until(lambda: seen and dead_letters(topic))
        release.set()
    assert seen == [1]
    assert "has finished after its timeout" in caplog.text
    assert "an earlier handler of the same key" in dead_letters(topic)["k"]["error"]


def test_prefetched_message_fails_when_all_threads_hang(proxy, topic):
    seen, release = [], threading.Event()

    def handle(message):
        seen.append(message.key)
        release.wait(2 * WAIT_SECONDS)

    prefetch_two(proxy, topic)
    options = {"concurrency": 1, "timeout": 0.02, "settings": {"retry": {"attempts": 1}}}
    with Client(proxy.url) as client, working(client, topic, handle, **options):
        until(lambda: seen and len(dead_letters(topic)) == 2)
        release.set()
    assert seen == ["a"]
    assert "all threads" in dead_letters(topic)["b"]["error"]


@pytest.mark.parametrize("in_threads", [False, True])
@pytest.mark.parametrize("is_confirmed", [False, True])
def test_message_that_has_waited_starts_only_with_a_confirmed_lease(
    proxy, topic, monkeypatch, in_threads, is_confirmed
):
    seen, stop = [], threading.Event()

    def handle(message):
        seen.append(message.key)
        monkeypatch.setattr("quorate._leases.monotonic", lambda: time.monotonic() + 2)
        if not is_confirmed:
            proxy.rules["/extend"] = refusal(503, "QUORATE_NO_LEADER")
        stop.set()

    async def main():
        async with AsyncClient(proxy.url) as client:
            await client.consume(topic, handle, group=topic, concurrency=1, stop=stop)

    prefetch_two(proxy, topic)
    if in_threads:
        with Client(proxy.url) as client:
            client.consume(topic, handle, group=topic, concurrency=1, stop=stop)
    else:
        asyncio.run(main())
    assert (seen, lag(topic)) == ((["a", "b"], 0) if is_confirmed else (["a"], 1))


def test_handler_whose_task_group_fails_is_retried_and_acknowledged(topic):
    async def child():
        raise ValueError

    async def handle(message):
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(child())
        except ExceptionGroup:
            if message.attempt == 1:
                raise
            stop.set()

    async def main():
        # Only a second cancellation ends a worker that is stuck.
        async with AsyncClient() as client, asyncio.timeout(WAIT_SECONDS), asyncio.timeout(WAIT_SECONDS + 1):
            await client.send(topic, 1)
            await client.consume(topic, handle, group=topic, settings=TWO_ATTEMPTS, stop=stop)

    stop = asyncio.Event()
    asyncio.run(main())
    assert (lag(topic), dead_letters(topic)) == (0, {})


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


def test_log_blames_only_the_node_of_the_lease(proxy, topic, caplog):
    cause = "node n1, which holds the lease, does not answer; it will be delivered again"
    code = "QUORATE_CONNECTION_FAILED"
    proxy.rules["/ack"] = refusal(503, code, f"no connection to the cluster could be made: {cause}")
    with Client(proxy.url) as client, working(client, topic, print):
        sent = client.send(topic, 1)
        until(lambda: "could not ack" in caplog.text)
    assert f"could not ack {sent.id}: {code}: {cause}" in caplog.messages


def test_synchronous_client_refuses_an_async_handler(client):
    with pytest.raises(QuorateError, match="needs AsyncClient"):
        client.consume("app-a", asyncio.sleep, group="app-a")
