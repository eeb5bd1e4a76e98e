"""Wrong addresses, credentials and rights raise errors that name the cause."""

import asyncio
import json
import os
import socket
import subprocess
import sys
from importlib.resources import files
from pathlib import Path

import pytest
from support import NODES, TLS, WAIT_SECONDS, refusal, stored

from quorate import AsyncClient, Client, QuorateError

NATS = os.environ["QUORATE_SERVER"].split(",")[0].split("//")[-1]
APP = json.loads(Path("app.json").read_text())


def assert_refused(cause, servers=None, **options):
    for call in (
        lambda client: client.send("secret", 1),
        lambda client: client.consume("secret", print, group="app-a"),
    ):
        with pytest.raises(QuorateError, match=cause) as raised, Client(servers, **options) as client:
            call(client)
        assert raised.value.outcome == "not-applied"
        assert "hunter2" not in str(raised.value)
        assert raised.value.message.count("check ") <= 1


@pytest.mark.parametrize(
    ("address", "cause"),
    [
        (f"nats://{NATS}", "is a NATS address"),
        (f"tls://{NATS}", "is a NATS address"),
        (f"https://{NATS}", "is a NATS port"),
        (f"https://app:hunter2@{NATS}", "must not contain a login"),
        ("https://127.0.0.1:port", "not a valid address"),
        (NODES[0].replace("https", "http"), "without TLS"),
    ],
)
def test_wrong_address(address, cause):
    assert_refused(cause, address)


def test_address_of_something_else(proxy):
    assert_refused("is a NATS port", NATS)
    proxy.rules["/session"] = lambda _: (200, {})
    assert_refused("is not a quorate node", proxy.url)
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        assert_refused("refused the connection", f"127.0.0.1:{reserved.getsockname()[1]}")


def test_environment_with_only_nats_addresses(monkeypatch):
    monkeypatch.delenv("QUORATE_HTTP_NODES")
    assert_refused("NATS.*QUORATE_HTTP_NODES")
    monkeypatch.delenv("QUORATE_SERVER")
    with pytest.raises(QuorateError, match="no HTTP address"):
        Client()


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        (None, "No such file"),
        ("hunter2", "is not JSON"),
        ('{"nkeySeed": "hunter2"}', "NKey"),
        (json.dumps(APP | {"ca": "hunter2"}), "PEM"),
        (json.dumps(APP | {"ca": None}), "certificate that is not trusted"),
        (json.dumps(APP | {"password": "hunter2"}), "QUORATE_AUTHENTICATION.*login.json"),
        (json.dumps(APP), "QUORATE_PERMISSION.*(produce|consume).*secret"),
    ],
    ids=lambda text: str(text)[:20],
)
def test_unusable_credentials_or_missing_right(tmp_path, content, cause):
    if content:
        (tmp_path / "login.json").write_text(content)
    assert_refused(cause, credentials=tmp_path / "login.json")


def test_missing_credentials_are_named_once(proxy):
    assert_refused(f"each of {', '.join(NODES)} has a certificate [^;]*; no credentials were given[^;]*$")
    proxy.rules["/records"] = proxy.rules["/secret"] = refusal(401, "QUORATE_AUTHENTICATION")
    assert_refused("needs a login; no credentials were given", proxy.url)


def test_rotated_credentials_need_no_restart(tmp_path, topic):
    path = tmp_path / "login.json"
    path.write_text(json.dumps(APP | {"password": "outdated"}))
    with Client(credentials=path) as client:
        with pytest.raises(QuorateError, match="AUTHENTICATION"):
            client.send(topic, 1)
        path.write_text(json.dumps(APP), encoding="utf-16")
        client.send(topic, 2)
    assert stored(topic) == [2]


def test_parent_and_child_both_send_after_a_fork(topic):
    program = f"""
import os, signal, threading, quorate
client = quorate.Client()
client.send({topic!r}, 1, key="k")
inside, forked = threading.Event(), threading.Event()
def hold_lock(inner):
    inside.set()
    forked.wait()
    return inner.cancel({topic!r}, timer="none")
threading.Thread(target=client._run, args=[hold_lock]).start()
inside.wait()
is_parent = os.fork()
signal.alarm({WAIT_SECONDS})
if is_parent:
    forked.set()
    os.wait()
    client.send({topic!r}, 0, timer="is not repeated if the child has broken the connection", delay="4m")
client.send({topic!r}, 2, key="k")
"""
    command = [sys.executable, "-Wignore::DeprecationWarning", "-c", program]
    assert subprocess.run(command, capture_output=True, check=False, timeout=WAIT_SECONDS).stderr == b""
    assert stored(topic) == [1, 2, 2]


def test_client_drops_an_idle_connection_before_the_node_does(topic):
    async def main():
        async with AsyncClient() as client:
            await client.send(topic, 1)
            session = client._nodes._session
            async with session.get(f"{NODES[0]}/api/session", ssl=TLS) as response:
                node_seconds = int(response.headers["Keep-Alive"].removeprefix("timeout="))
            assert session.connector._keepalive_timeout < node_seconds

    asyncio.run(main())


def test_wheel_is_typed():
    assert files("quorate").joinpath("py.typed").is_file()
