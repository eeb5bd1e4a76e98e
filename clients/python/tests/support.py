"""Reaches the test cluster without the client, and provides a proxy that can lose or change replies."""

import asyncio
import json
import os
import signal
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from functools import partial
from http.client import HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.request import ProxyHandler, Request, build_opener

from quorate import AsyncClient, Client

NODES = os.environ["QUORATE_HTTP_NODES"].split(",")
ADMIN_FILE = Path("admin.json").resolve()
ADMIN = json.loads(ADMIN_FILE.read_text())
TLS = ssl.create_default_context(cadata=ADMIN["ca"])
WAIT_SECONDS = 60
TWO_ATTEMPTS = {"retry": {"attempts": 2, "backoffMs": [1]}}


def forward(method, path, body, media_type="application/json"):
    with closing(HTTPSConnection(NODES[-1].removeprefix("https://"), context=TLS)) as connection:
        headers = {"Authorization": f"Bearer {ADMIN['token']}", "Content-Type": media_type}
        connection.request(method, path, body, headers)
        response = connection.getresponse()
        return response.status, json.load(response)


def admin(method, path, body=None):
    status, reply = forward(method, f"/api/v1{path}", body and json.dumps(body))
    assert status < 300, reply
    return reply


def issued(service="service"):
    """Fetches a token from the issuer. Those of the service `brief` last 3 seconds, and `stranger` has no user."""
    login = b64encode(f"{service}:{os.environ['CLIENT_SECRET']}".encode()).decode()
    request = Request(os.environ["TOKEN_URL"], b"grant_type=client_credentials", {"Authorization": f"Basic {login}"})
    with build_opener(ProxyHandler({})).open(request) as response:
        return json.load(response)["access_token"]


def stored(topic):
    return [json.loads(each["value"]) for each in admin("GET", f"/topics/{topic}/records?limit=1000")["records"]]


def lag(group):
    return admin("GET", f"/groups/{group}")["topics"][0]["lag"]


def dead_letters(group):
    return {each.get("key"): each for each in admin("GET", f"/groups/{group}/dead-letters")["deadLetters"]}


def new_topic():
    name = f"app-{os.urandom(16).hex()}"
    admin("PUT", f"/topics/{name}", {"partitions": 3})
    return name


def until(condition):
    deadline = time.monotonic() + WAIT_SECONDS
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


@contextmanager
def working(client, topic, handler, **options):
    stop = threading.Event()
    with ThreadPoolExecutor() as threads:
        worker = threads.submit(client.consume, topic, handler, group=topic, stop=stop, **options)
        try:
            yield
        finally:
            stop.set()
            worker.result()


class Bridge:
    """Gives an AsyncClient the methods of Client. Each call runs in an event loop of its own."""

    def __init__(self, *arguments, **options):
        self._client = AsyncClient(*arguments, **options)

    def __getattr__(self, name):
        return lambda *arguments, **options: asyncio.run(getattr(self._client, name)(*arguments, **options))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


CLIENTS = {"Client": Client, "AsyncClient": Bridge}


class Program:
    """Runs Python in a process group of its own, and kills that group at the end of the `with` block."""

    def __init__(self, *arguments, prefix=(), **options):
        self._file = tempfile.NamedTemporaryFile()  # noqa: SIM115
        command = [*prefix, sys.executable, "-u", *arguments]
        self.process = subprocess.Popen(
            command, stdout=self._file, stderr=self._file, start_new_session=True, **options
        )

    @property
    def output(self):
        return Path(self._file.name).read_text()

    def wait_for(self, text):
        with suppress(AssertionError):
            until(lambda: text in self.output or self.process.poll() is not None)
        assert text in self.output

    def ended(self, code=0):
        with suppress(subprocess.TimeoutExpired):
            self.process.wait(WAIT_SECONDS)
        assert self.process.returncode == code, self.output
        return self.output

    def __enter__(self):
        return self

    def __exit__(self, *_):
        with suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        self._file.close()


def output_of(code, *arguments, **options):
    with Program("-c", code, *arguments, **options) as program:
        return program.ended()


def children(process):
    lists = Path(f"/proc/{process}/task").glob("*/children")
    return [int(child) for each in lists for child in each.read_text().split()]


class Proxy(ThreadingHTTPServer):
    """`rules` maps the end of a path to a function. It gets a function that asks the cluster, and returns the reply.

    The attribute `body` of that function is the request's body.
    """

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Forwarder)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.rules = {}

    def lose_reply(self, ending, then=lambda ask: ask()):
        def lose(ask):
            assert ask()[0] == 200
            self.rules[ending] = then

        self.rules[ending] = lose


class Forwarder(BaseHTTPRequestHandler):
    def serve(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        rule = next((rule for end, rule in self.server.rules.items() if self.path.endswith(end)), lambda ask: ask())
        media_type = self.headers.get("Content-Type", "text/plain")
        ask = partial(forward, self.command, self.path, body, media_type)
        ask.body = json.loads(body or "null")
        if reply := rule(ask):
            self.send_response(reply[0])
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(reply[1]).encode())

    do_GET = do_POST = do_PUT = serve


def refusal(status, code, message="refused"):
    error = {"code": code, "message": message, "retriable": False, "outcome": "not-applied"}
    return lambda _: (status, {"error": error})


def prefetch_two(proxy, topic):
    """Makes the next reply hold the messages a and b, even if the worker asks for one."""

    def receive(_):
        del proxy.rules["/receive"]
        messages = []
        while len(messages) < 2:
            messages += admin("POST", f"/groups/{topic}/topics/{topic}/receive", {"waitMs": 100})["messages"]
        return 200, {"messages": sorted(messages, key=lambda each: each["key"])}

    admin("POST", f"/topics/{topic}/records/batch", {"records": [{"key": key, "valueJson": 1} for key in "ab"]})
    proxy.rules["/receive"] = receive
