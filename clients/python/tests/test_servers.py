"""Django, Flask and FastAPI send records under gunicorn and uvicorn, and those servers still stop cleanly."""

import os
import signal
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from http.client import HTTPConnection
from pathlib import Path

import pytest
from support import WAIT_SECONDS, Program, admin, lag, stored, until

# The second value says whether the app's async view is called too.
SERVERS = [
    ("gunicorn -k gevent django_app:wsgi", False),
    ("gunicorn --preload --workers 2 django_app:wsgi", False),
    ("uvicorn django_app:asgi", False),
    ("gunicorn --preload --workers 2 -k gevent flask_app:app", False),
    ("gunicorn --preload --workers 2 --threads 4 flask_app:app", True),
    ("uvicorn --interface wsgi flask_app:app", True),
    ("gunicorn --preload --workers 2 -k asgi fastapi_app:app", True),
    ("uvicorn fastapi_app:app", True),
]


@pytest.mark.parametrize(("command", "has_async_view"), SERVERS)
def test_views_send(topic, tmp_path, command, has_async_view):
    def get(value):
        with closing(HTTPConnection(*address, timeout=WAIT_SECONDS)) as connection, suppress(OSError):
            connection.request("GET", f"{'/async' if has_async_view and value % 2 else ''}/{topic}/{value}")
            return connection.getresponse().status

    admin("PUT", f"/groups/{topic}/topics/{topic}", {"keepSettings": True})
    with socket.create_server(("127.0.0.1", 0)) as listener:
        address, number = listener.getsockname(), listener.fileno()
        bind = ["--fd", str(number)] if command.startswith("uvicorn") else ["--bind", f"fd://{number}"]
        variables = os.environ | {"TOPIC": topic, "HOME": str(tmp_path), "XDG_RUNTIME_DIR": str(tmp_path)}
        server = Program(
            "-m", *command.split(), *bind, pass_fds=[number], cwd=Path(__file__).with_name("apps"), env=variables
        )
    with server, ThreadPoolExecutor(6) as threads:
        assert list(threads.map(get, range(18))) == [200] * 18, server.output
        if "fastapi" in command:
            until(lambda: lag(topic) == 0)
        server.process.terminate()
        # After its shutdown, uvicorn raises the signal again.
        output = server.ended(-signal.SIGTERM if command.startswith("uvicorn") else 0)
    assert "Traceback" not in output and "Unclosed" not in output
    assert sorted(stored(topic)) == list(range(-1 if "flask" in command else 0, 18))
