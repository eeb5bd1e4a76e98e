"""The clients work in every phase of a process: under gevent, after a fork, at signals and while it exits."""

import os
import pickle
import signal

import pytest
from support import Program, children, dead_letters, lag, new_topic, output_of, stored


def test_send_starts_no_event_loop_and_leaves_no_thread(topic):
    program = """
import gc, asyncio, sys, threading, quorate
client = quorate.Client()
client.send(sys.argv[1], 1)
print(threading.active_count(), "aiohttp" in sys.modules)
client.consume(sys.argv[1], lambda _: print(any(isinstance(each, asyncio.AbstractEventLoop) for each in gc.get_objects()), client.close()), group=sys.argv[1])
"""
    assert output_of(program, topic, env=os.environ | {"PYTHONWARNINGS": "error"}) == "1 False\nFalse None\n"


@pytest.mark.parametrize("is_patched_first", [True, False])
def test_greenlets_send_and_consume(topic, is_patched_first):
    patch, create = (
        "from gevent import monkey; monkey.patch_all()",
        "import quorate; clients = [quorate.Client(), quorate.Client()]",
    )
    program = f"""
{patch if is_patched_first else create}
{create if is_patched_first else patch}
import asyncio, gevent, os, signal, sys
topic, seen = sys.argv[1], set()
gevent.joinall([gevent.spawn(clients[value % 2].send, topic, value) for value in range(20)], raise_error=True)
assert asyncio._get_running_loop() is None
def handle(message):
    gevent.sleep(0.01)
    seen.add(message.value)
    if len(seen) == 20:
        os.kill(os.getpid(), signal.SIGTERM)
signal.signal(signal.SIGTERM, lambda *_: clients[0].close())
clients[0].consume(topic, handle, group=topic)
"""
    assert "Traceback" not in output_of(program, topic)
    assert (sorted(stored(topic)), lag(topic)) == (list(range(20)), 0)


def test_sends_to_a_host_name_work_while_the_process_exits(proxy, topic):
    program = """
import asyncio, atexit, sys, threading
def send():
    client.send(sys.argv[2], 1)
    quorate.Client(sys.argv[1]).send(sys.argv[2], 1)
    asyncio.run(quorate.AsyncClient(sys.argv[1]).send(sys.argv[2], 1))
atexit.register(send)
import quorate
client = quorate.Client(sys.argv[1])
threading.Thread(target=lambda: (threading.main_thread().join(), send())).start()
"""
    assert output_of(program, f"localhost:{proxy.server_port}", topic) == ""
    assert stored(topic) == [1] * 6


def test_async_client_works_in_one_event_loop_after_another(topic):
    program = """
import asyncio, sys, quorate
client = quorate.AsyncClient()
for value in range(3):
    asyncio.run(client.send(sys.argv[1], value, key="k"))
"""
    assert output_of(program, topic) == ""
    assert stored(topic) == [0, 1, 2]


def test_forks_during_sends_store_each_record_once(topic):
    program = """
import os, sys, threading, quorate
client, topic = quorate.Client(), sys.argv[1]
client.send(topic, 0)
thread = threading.Thread(target=lambda: [client.send(topic, value) for value in range(1, 20)])
thread.start()
for value in range(20, 24):
    if os.fork() == 0:
        client.send(topic, value)
        client.close()
        sys.exit()
    assert os.wait()[1] == 0
thread.join()
client.send(topic, 24)
"""
    assert output_of(program, topic, env=os.environ | {"PYTHONWARNINGS": "ignore::DeprecationWarning"}) == ""
    assert sorted(stored(topic)) == list(range(25))


def test_child_can_send_after_a_fork_while_the_systems_authorities_are_loaded(topic, tmp_path):
    program = """
import json, os, ssl, sys, threading, quorate
login = json.load(open(os.environ["QUORATE_CREDENTIALS"]))
authority, parent, create = login.pop("ca"), os.getpid(), ssl.create_default_context
with open(sys.argv[2], "w") as file:
    json.dump(login, file)
def load():
    if os.getpid() == parent:
        loading.set()
        forked.wait()
    return create(cadata=authority)
ssl.create_default_context, loading, forked = load, threading.Event(), threading.Event()
client = quorate.Client(credentials=sys.argv[2])
threading.Thread(target=client.send, args=[sys.argv[1], 1]).start()
loading.wait()
if os.fork() == 0:
    client.send(sys.argv[1], 2)
    os._exit(0)
forked.set()
assert os.wait()[1] == 0
"""
    output_of(program, topic, str(tmp_path / "login.json"))
    assert sorted(stored(topic)) == [1, 2]


def test_client_can_be_passed_to_another_process(client, topic):
    client.send(topic, 1, key="k")
    pickle.loads(pickle.dumps(client)).send(topic, 2, key="k")
    assert stored(topic) == [1, 2]


def test_children_of_a_handler_end_at_sigterm_and_settle_nothing(client, topic):
    program = """
import multiprocessing, os, sys, time, quorate
def handle(message):
    context = multiprocessing.get_context("fork")
    for _ in range(5):
        (child := context.Process(target=time.sleep, args=[600])).start()
        child.terminate()
        child.join()
        assert child.exitcode == -15
    (child := context.Process(target=int)).start()
    child.join()
    assert child.exitcode == 0
    with context.Pool(2) as pool:
        pool.apply_async(time.sleep, [600])
    if (child := os.fork()) == 0:
        sys.exit(3)
    print("exit code", os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
    client.close()
(client := quorate.Client()).consume(sys.argv[1], handle, group=sys.argv[1], settings={"retry": {"attempts": 1}})
"""
    client.send(topic, 1)
    assert "exit code 3" in output_of(program, topic)
    assert (lag(topic), dead_letters(topic)) == (0, {})


SIGNALLED = """
import signal, sys, threading, quorate
def on_signal(*_):
    print("own handler")
    if sys.argv[2] == "exit":
        release.set()
        sys.exit(7)
def handle(message):
    print("started")
    release.wait()
release = threading.Event()
signal.signal(signal.SIGTERM, on_signal)
quorate.Client().consume(sys.argv[1], handle, group=sys.argv[1])
"""


def test_own_signal_handler_runs_and_its_exit_waits_for_the_messages(client, topic):
    client.send(topic, 1)
    with Program("-c", SIGNALLED, topic, "exit") as worker:
        worker.wait_for("started")
        worker.process.terminate()
        assert worker.ended(7) == "started\nown handler\n"
    assert lag(topic) == 0


@pytest.mark.parametrize("is_first_process", [False, True])
def test_second_signal_ends_the_process(client, topic, is_first_process):
    client.send(topic, 1)
    prefix = ["unshare", "--map-root-user", "--pid", "--fork"] if is_first_process else []
    with Program("-c", SIGNALLED, topic, "stay", prefix=prefix) as worker:
        worker.wait_for("started")
        process = children(worker.process.pid)[0] if is_first_process else worker.process.pid
        os.kill(process, signal.SIGTERM)
        worker.wait_for("own handler")
        os.kill(process, signal.SIGTERM)
        worker.ended(128 + signal.SIGTERM if is_first_process else -signal.SIGTERM)


@pytest.mark.parametrize("daemon", [False, True])
def test_worker_finishes_its_message_when_the_main_thread_ends(client, topic, daemon):
    program = f"""
import sys, threading, quorate
def handle(message):
    started.set()
    threading.main_thread().join()
    client.send(sys.argv[2], 1)
client, started = quorate.Client(), threading.Event()
threading.Thread(target=lambda: client.consume(sys.argv[1], handle, group=sys.argv[1]), daemon={daemon}).start()
started.wait()
"""
    client.send(topic, 1)
    other = new_topic()
    assert ("stops with the main thread" in output_of(program, topic, other)) is not daemon
    assert (lag(topic), stored(other)) == (0, [1])
