"""Fixtures for the locked cluster that python-client.test.ts starts. Its folder is the working directory."""

import threading
import uuid

import pytest
from support import Proxy, admin

from quorate import Client


@pytest.fixture
def client():
    with Client() as opened:
        yield opened


@pytest.fixture
def topic():
    """A new topic. Tests use its name for their group too."""
    name = f"app-{uuid.uuid4().hex}"
    admin("PUT", f"/topics/{name}", {"partitions": 3})
    return name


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
    """The node that test_failover.py kills stays down, so that file runs last."""
    items.sort(key=lambda item: item.path.name == "test_failover.py")
