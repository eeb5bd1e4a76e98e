"""Fixtures for the locked cluster that python-client.test.ts starts. Its folder is the working directory."""

import threading

import pytest
from support import CLIENTS, Proxy, new_topic

from quorate import Client


@pytest.fixture
def client():
    with Client() as opened:
        yield opened


@pytest.fixture
def topic():
    """A new topic. Tests use its name for their group too."""
    return new_topic()


@pytest.fixture(params=CLIENTS)
def kind(request):
    """Runs a test with each of the two client classes."""
    return CLIENTS[request.param]


@pytest.fixture
def proxy(monkeypatch):
    monkeypatch.delenv("QUORATE_CREDENTIALS")
    with Proxy() as server:
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        yield server
        server.shutdown()


@pytest.fixture(autouse=True)
def short_polls(monkeypatch):
    """A stopping worker waits for its poll, which would add a second to each test."""
    monkeypatch.setattr("quorate._worker.POLL_MS", 100)


def pytest_collection_modifyitems(items):
    """test_stalls.py waits while the other tests run. The node that test_failover.py kills stays down."""
    places = {"test_stalls_begin": -1, "test_stalls.py": 1, "test_failover.py": 2}
    items.sort(key=lambda item: places.get(item.name, places.get(item.path.name, 0)))
