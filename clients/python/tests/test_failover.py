"""A sender and a worker lose nothing, double no record and keep keys in order when their node fails."""

import os
import signal
import threading

import pytest
from support import WAIT_SECONDS, stored, until, working


@pytest.mark.parametrize("fault", [signal.SIGSTOP, signal.SIGKILL], ids=["frozen", "killed"])
def test_client_changes_node(client, topic, fault):
    pid, seen, release = int(os.environ["FIRST_NODE_PID"]), [], threading.Event()

    def handle(message):
        seen.append(message.value)
        release.wait(WAIT_SECONDS)

    def send(values):
        for value in values:
            client.send(topic, value, key=str(value % 6))

    send(range(12))
    with working(client, topic, handle, concurrency=6):
        # All handlers are busy, so no reply with messages is lost. Those would come back only after 30 seconds.
        until(lambda: len(seen) == 6)
        os.kill(pid, fault)
        try:
            release.set()
            send(range(12, 30))
            until(lambda: len(set(seen)) == 30)
        finally:
            if fault == signal.SIGSTOP:
                os.kill(pid, signal.SIGCONT)
    assert sorted(stored(topic)) == list(range(30))
    for key in range(6):
        of_key = [value for value in seen if value % 6 == key]
        assert of_key == sorted(of_key)
