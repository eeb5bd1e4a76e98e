"""A worker that cannot run for longer than a lease lasts keeps its messages, unless it is dead or past its timeout.

These cases take more than 30 seconds, so their programs start before all other tests and are checked after them.
"""

import os
import re
import signal
from contextlib import ExitStack

import pytest
from support import Program, admin, children, issued, lag, new_topic, until

WORKER = """
import asyncio, ctypes, os, sys, threading, time, quorate
topic, case = sys.argv[1:]
stop = threading.Event()
def handle(message):
    if case == "killed" and os.fork() == 0:
        time.sleep(600)  # This child keeps the pipe to the lease keeper open.
    print("attempt", message.attempt)
    stop.set()
    # A call through PyDLL holds the GIL.
    ctypes.PyDLL(None).sleep(35 if case in ("threads", "asyncio", "token", "frozen") else 600)
if case == "frozen":
    sys.frozen = True
options = {"group": topic, "stop": stop, "concurrency": 1, "timeout": 1 if case == "overdue" else 900}
options["settings"] = {"retry": {"backoffMs": [1]}}
if case == "asyncio":
    asyncio.run(quorate.AsyncClient().consume(topic, handle, **options))
elif case == "token":
    quorate.Client(token=lambda: os.environ["TOKEN"], ca_file="ca.pem").consume(topic, handle, **options)
else:
    quorate.Client().consume(topic, handle, **options)
"""
CASES = ["threads", "asyncio", "token", "frozen", "killed", "suspended", "overdue"]


@pytest.fixture(scope="session")
def stalled():
    with ExitStack() as stack:
        cases = {}
        for case in CASES:
            admin("POST", f"/topics/{(topic := new_topic())}/records", {"valueJson": 1})
            variables = os.environ | ({"TOKEN": issued(), "QUORATE_CREDENTIALS": ""} if case == "token" else {})
            cases[case] = (topic, stack.enter_context(Program("-c", WORKER, topic, case, env=variables)))
        for _, worker in cases.values():
            worker.wait_for("attempt 1")
        cases["killed"][1].process.kill()
        os.kill(cases["suspended"][1].process.pid, signal.SIGSTOP)
        yield cases


def test_stalls_begin(stalled):
    assert [len(children(stalled[case][1].process.pid)) for case in ("threads", "asyncio", "frozen")] == [1, 1, 0]


@pytest.mark.parametrize("case", ["threads", "asyncio", "token"])
def test_call_that_holds_the_gil_for_35_seconds_is_acknowledged(stalled, case):
    topic, worker = stalled[case]
    assert int(re.search(r"the worker could not run for (\d+) seconds", worker.ended())[1]) >= 30
    assert lag(topic) == 0


def test_worker_without_a_keeper_says_why_its_lease_has_expired(stalled):
    topic, worker = stalled["frozen"]
    assert "Its leases expire after 30 seconds, because it has no lease keeper" in worker.ended()
    assert lag(topic) == 1


@pytest.mark.parametrize("case", ["killed", "suspended", "overdue"])
def test_keeper_lets_go_of_a_worker_that_may_never_return(stalled, case):
    topic, worker = stalled[case]
    until(lambda: admin("POST", f"/groups/{topic}/topics/{topic}/receive", {"waitMs": 1000})["messages"])
    assert ("stalled for longer than its timeout" in worker.output) is (case == "overdue")
