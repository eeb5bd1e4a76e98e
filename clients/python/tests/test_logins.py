"""Logins with client certificates and with the tokens of a real issuer, and what a client does over a quota."""

import asyncio
import json
import os
import shutil
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from support import WAIT_SECONDS, issued, lag, refusal, stored, until, working

from quorate import AsyncClient, Client, QuorateError

CA_FILE = Path("ca.pem").resolve()
CERTIFICATES = json.loads(os.environ["TEST_CERTIFICATES"])


def save(path, text):
    path.with_suffix(".next").write_text(text)
    path.with_suffix(".next").replace(path)
    return path


class Source:
    """A token function that returns or raises the given results in turn, and then repeats the last one."""

    def __init__(self, *results):
        self.results, self.calls = results, 0

    def __call__(self):
        result = self.results[min(self.calls, len(self.results) - 1)]
        self.calls += 1
        if isinstance(result, Exception):
            raise result
        return result() if callable(result) else result


def test_sends_and_workers_outlast_several_tokens(topic, tmp_path, caplog):
    def renew():
        save(tmp_path / "token", token := issued("brief"))
        return token

    async def renew_async():
        return await asyncio.to_thread(issued, "brief")

    async def send_async():
        async with AsyncClient(token=renew_async, ca_file=CA_FILE) as client:
            count = 0
            while time.monotonic() < end:
                await client.send(topic, count := count + 1)
            return count

    source, seen, count, end = Source(renew), [], 0, time.monotonic() + 5
    login = save(
        tmp_path / "login.json", json.dumps({"user": "service", "tokenFile": "token", "ca": CA_FILE.read_text()})
    )
    with Client(token=source, ca_file=CA_FILE) as client, ThreadPoolExecutor() as threads:
        other = threads.submit(asyncio.run, send_async())
        client.send(topic, count := count + 1)
        with Client(credentials=login) as worker, working(worker, topic, seen.append):
            while time.monotonic() < end:
                client.send(topic, count := count + 1)
            save(tmp_path / "token", issued())
            until(lambda: len(seen) >= count + other.result())
    assert len(seen) == count + other.result()
    assert {message.attempt for message in seen} == {1}
    assert 1 < source.calls < count
    assert not caplog.records


def test_refused_token_is_replaced_once(kind, topic):
    source = Source(os.environ["EXPIRED_TOKEN"], issued)
    with kind(token=source, ca_file=CA_FILE) as client:
        client.send(topic, 1)
    assert (stored(topic), source.calls) == ([1], 2)
    source = Source(lambda: issued("stranger"))
    with kind(token=source, ca_file=CA_FILE) as client:
        for _ in range(10):
            with pytest.raises(QuorateError, match='AUTHENTICATION.*sub "stranger"') as raised:
                client.send(topic, 2)
            assert "eyJ" not in str(raised.value)
    assert source.calls < 10


def test_only_a_client_that_has_logged_in_waits_for_a_late_token(kind, proxy, topic):
    expired = kind(token=Source(os.environ["EXPIRED_TOKEN"]), ca_file=CA_FILE)
    with pytest.raises(QuorateError, match="token has expired") as raised, expired:
        expired.send(topic, 0)
    assert not raised.value.retriable
    with kind(proxy.url, token=Source("same")) as client:
        client.send(topic, 1)
        replies = [refusal(401, "QUORATE_AUTHENTICATION", raised.value.message)] * 3
        proxy.rules["/records"] = lambda ask: replies.pop()(ask) if replies else ask()
        client.send(topic, 2)
    assert sorted(stored(topic)) == [1, 2]


def test_event_loop_may_end_during_a_renewal(topic, caplog):
    client = AsyncClient(token=(source := Source(issued, lambda: asyncio.sleep(WAIT_SECONDS))), ca_file=CA_FILE)
    asyncio.run(client.send(topic, 1))
    tokens = client._nodes.login._tokens
    tokens._token.renew_at = 0
    asyncio.run(client.send(topic, 2))
    until(lambda: tokens._called_at is None)
    assert (source.calls, caplog.records) == (2, [])


def test_threads_share_one_call(topic):
    source = Source(issued)
    with Client(token=source, ca_file=CA_FILE) as client, ThreadPoolExecutor(8) as threads:
        list(threads.map(lambda value: client.send(topic, value), range(8)))
    assert source.calls == 1


@pytest.mark.parametrize("trouble", ["raises", "hangs", "expired"])
def test_valid_token_stays_in_use_while_the_function_fails(topic, trouble):
    release = threading.Event()
    results = {"raises": OSError("down"), "hangs": lambda: release.wait(WAIT_SECONDS)}
    source = Source(issued, results.get(trouble, os.environ["EXPIRED_TOKEN"]))
    with Client(token=source, ca_file=CA_FILE, timeout=5) as client:
        client.send(topic, 1)
        client._own().nodes.login._tokens._token.renew_at = 0
        until(lambda: client.send(topic, 1) and source.calls > 1)
        client.send(topic, 2)
    release.set()
    assert 2 in stored(topic)


@pytest.mark.parametrize("offset", [-86_400, 86_400])
def test_wrong_clock_causes_no_flood_of_calls(topic, monkeypatch, offset):
    source, now = Source(issued), time.time
    monkeypatch.setattr(time, "time", lambda: now() + offset)
    with Client(token=source, ca_file=CA_FILE) as client:
        for value in range(5):
            client.send(topic, value)
    assert source.calls == 1


@pytest.mark.parametrize(
    ("result", "cause"),
    [
        (OSError("down"), "OSError: down"),
        ({"access_token": "hunter2"}, "must be a text, not dict"),
        ("Bearer hunter2", "contains a space"),
        (lambda: asyncio.sleep(0), "needs AsyncClient"),
    ],
)
def test_function_without_a_token_is_named(result, cause):
    with pytest.raises(QuorateError, match=f"the token function has given no token.*{cause}") as raised:
        Client(token=Source(result), ca_file=CA_FILE).send("app-a", 1)
    assert "hunter2" not in str(raised.value)


def test_renewed_certificate_needs_no_restart(kind, topic, tmp_path):
    def install(name):
        for field in ("certFile", "keyFile"):
            shutil.copy(CERTIFICATES[name][field], tmp_path / field)

    install("expired")
    login = {"certFile": "certFile", "keyFile": "keyFile", "ca": CA_FILE.read_text()}
    with kind(credentials=save(tmp_path / "login.json", json.dumps(login))) as client:
        with pytest.raises(QuorateError, match="AUTHENTICATION.*certFile"):
            client.send(topic, 1)
        install("good")
        client.send(topic, 2)
        (tmp_path / "keyFile").write_text("")
        client.send(topic, 3)
    with kind(cert_file=CERTIFICATES["good"]["pemFile"], ca_file=CA_FILE) as client:
        client.send(topic, 4)
    assert sorted(stored(topic)) == [2, 3, 4]


@pytest.mark.parametrize(
    ("options", "cause"),
    [
        ({"cert_file": CERTIFICATES["good"]["certFile"]}, "holds no private key"),
        ({"cert_file": CERTIFICATES["good"]["certFile"], "key_file": CERTIFICATES["expired"]["keyFile"]}, "not belong"),
        ({"cert_file": CERTIFICATES["good"]["key"]}, "not its content"),
        ({"key_file": "a"}, "needs a cert_file"),
        ({"token_file": "none"}, "No such file"),
        ({"token": "a", "token_file": "a"}, "only one of"),
        ({"token": "a", "credentials": "app.json"}, "one login"),
        ({"token": "a", "ca_file": "app.json"}, "PEM format"),
    ],
)
def test_unusable_option(options, cause):
    with pytest.raises(QuorateError, match=f"INVALID_ARGUMENT.*{cause}"):
        Client(**options)


def slowed(_):
    error = {"code": "QUORATE_OVERLOADED", "message": "over its quota", "retriable": True, "outcome": "not-applied"}
    return 429, {"error": error}


def test_refusals_of_a_quota_are_no_outage(kind, proxy, topic, monkeypatch, caplog):
    def refuse_twice(ending):
        replies = [slowed, slowed]
        proxy.rules[ending] = lambda ask: replies.pop()(ask) if replies else ask()

    monkeypatch.setattr("quorate._nodes.SLOWED_SECONDS", 0)
    refuse_twice("/records")
    refuse_twice("/receive")
    seen = []
    with kind(proxy.url, timeout=3) as client, working(client, topic, seen.append):
        client.send(topic, 1)
        until(lambda: seen)
    assert (stored(topic), caplog.records) == ([1], [])
    proxy.rules["/records"] = slowed
    monkeypatch.setattr("quorate._sender.SLOWED_SECONDS_MAX", 0)
    with pytest.raises(QuorateError, match="over its quota$"), kind(proxy.url, timeout=3) as client:
        client.send(topic, 2)


def test_wait_for_a_turn_does_not_count_while_sends_are_served(kind, proxy, topic, monkeypatch):
    async def send_async():
        async with AsyncClient(proxy.url, timeout=2) as client:
            await asyncio.gather(*(client.send(topic, value) for value in values))

    for transport in ("socket", "aiohttp"):
        monkeypatch.setattr(f"quorate._{transport}_transport.CALLS_MAX", 1)
    proxy.rules["/records"], values = lambda ask: time.sleep(0.1) or ask(), range(22)
    if kind is Client:
        with Client(proxy.url, timeout=2) as client, ThreadPoolExecutor(len(values)) as threads:
            list(threads.map(lambda value: client.send(topic, value), values))
    else:
        asyncio.run(send_async())
    assert sorted(stored(topic)) == list(values)


def test_user_over_its_quotas_loses_nothing(topic):
    values, seen = [f"{index}{'x' * 20_000}" for index in range(24)], []
    started = time.monotonic()
    with Client(credentials="slow.json") as client, working(client, topic, seen.append), ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda value: client.send(topic, value), values))
        assert time.monotonic() - started > 2
        until(lambda: len(seen) == len(values))
    assert sorted(message.value for message in seen) == sorted(values)
    assert lag(topic) == 0
