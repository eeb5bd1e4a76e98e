"""Wrong addresses, credentials and rights raise errors that name the cause."""

import json
import os
import socket
import threading
import time
from contextlib import closing
from http.client import HTTPSConnection
from importlib.resources import files
from pathlib import Path

import pytest
from support import CLIENTS, NODES, TLS, WAIT_SECONDS, output_of, refusal, stored

from quorate import Client, QuorateError
from quorate._transport import IDLE_SECONDS

NATS = os.environ["QUORATE_SERVER"].split(",")[0].split("//")[-1]
APP = json.loads(Path("app.json").read_text())


def assert_refused(cause, servers=None, **options):
    calls = (lambda client: client.send("secret", 1), lambda client: client.consume("secret", print, group="app-a"))
    for kind, call in zip(CLIENTS.values(), calls, strict=True):
        assert_call_refused(cause, kind, call, servers, options)
    assert_call_refused(cause, Client, calls[1], servers, options)


def assert_call_refused(cause, kind, call, servers, options):
    with pytest.raises(QuorateError, match=cause) as raised, kind(servers, **options) as client:
        call(client)
    assert raised.value.outcome == "not-applied"
    assert "hunter2" not in str(raised.value)
    assert raised.value.message.count("check ") <= 1


@pytest.mark.parametrize(
    ("address", "cause"),
    [
        (f"nats://{NATS}", "is a NATS address"),
        (f"nats://{NATS}?token=hunter2", "is a NATS address"),
        ([("127.0.0.1", 8222)], "list of texts"),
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
        ('{"token": "hunter2\\nhunter2"}', "line break"),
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


def test_client_drops_an_idle_connection_before_the_node_does():
    with closing(HTTPSConnection(NODES[0].removeprefix("https://"), context=TLS)) as connection:
        connection.request("GET", "/api/session")
        assert IDLE_SECONDS < int(connection.getresponse().headers["Keep-Alive"].removeprefix("timeout="))


def test_connection_is_reused_until_it_is_idle_or_closed(client, topic, monkeypatch):
    opened, connect = [], socket.socket.connect
    monkeypatch.setattr(socket.socket, "connect", lambda own, to: opened.append(own.dup()) or connect(own, to))
    # Without a producer, this timer is not repeated, so it fails if it is sent over a dead connection.
    monkeypatch.setattr("quorate._producers.monotonic", lambda: -float("inf"))
    client._own().sender._producers._unavailable_until = 0
    for value in range(3):
        client.send(topic, value, timer="a", delay="1m")
    assert len(opened) == 1
    opened[0].shutdown(socket.SHUT_RDWR)
    client.send(topic, 3, timer="a", delay="1m")
    assert len(opened) == 2
    monkeypatch.setattr("quorate._socket_transport.IDLE_SECONDS", 0)
    client.send(topic, 4, timer="a", delay="1m")
    assert len(opened) == 3
    for each in opened:
        each.close()


def test_timeout_also_limits_the_lookup_of_a_name(proxy, monkeypatch):
    release = threading.Event()
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: release.wait(WAIT_SECONDS))
    started = time.monotonic()
    with pytest.raises(QuorateError, match="lookup of localhost has timed out"):
        Client(f"localhost:{proxy.server_port}", timeout=0.1).send("app-a", 1)
    release.set()
    assert time.monotonic() - started < WAIT_SECONDS


@pytest.mark.parametrize(("exempt", "warnings"), [("", 1), ("127.0.0.1", 0)])
def test_proxy_variable_is_ignored_but_reported_once(proxy, topic, exempt, warnings):
    program = """
import asyncio, sys, quorate
quorate.Client(sys.argv[1]).send(sys.argv[2], 1)
asyncio.run(quorate.AsyncClient(sys.argv[1]).send(sys.argv[2], 1))
"""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        variables = {name: each for name, each in os.environ.items() if not name.lower().endswith("_proxy")}
        variables |= {"HTTP_PROXY": f"http://a:hunter2@127.0.0.1:{reserved.getsockname()[1]}", "NO_PROXY": exempt}
        output = output_of(program, proxy.url, topic, env=variables | {"PYTHONWARNINGS": "error"})
    assert (
        output
        == warnings * "quorate ignores HTTP_PROXY and connects directly; add 127.0.0.1 to NO_PROXY to silence this\n"
    )
    assert stored(topic) == [1, 1]


def test_wheel_is_typed():
    assert files("quorate").joinpath("py.typed").is_file()
