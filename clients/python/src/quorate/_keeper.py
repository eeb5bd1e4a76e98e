"""Starts and informs the lease keeper, a small process that extends a worker's leases while the worker cannot.

No thread of a worker runs while a call holds the GIL, and no task runs while a handler blocks the event loop or
gevent's hub. Only another process can help then. Its program is `_keeper_process.py`.
"""

import json
import os
import subprocess
import sys
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path
from time import monotonic

from ._errors import log
from ._leases import Lease
from ._nodes import Nodes

PROGRAM = Path(__file__).absolute().with_name("_keeper_process.py")
REMIND_SECONDS = 1.0
PIPE_BYTES = 256 * 1024


class Keeper:
    """The process starts with the first message. A worker whose keeper cannot start or has died works without one."""

    def __init__(self, nodes: Nodes, timeout: float) -> None:
        self._login = nodes.login
        # Other users can see a process's arguments, so the option `token` goes through the pipe instead.
        files = {name: each for name, each in self._login.options.items() if name != "token"}
        login = json.dumps([os.fspath(self._login.path or ""), files])
        self._arguments = [str(os.getpid()), str(timeout), ",".join(nodes.urls), login]
        self._process: subprocess.Popen[bytes] | None = None
        self._pipe: int | None = None
        self._problem: str | None = None
        """Why there is no keeper."""
        self._unsent = b""
        """The rest of a line for which the pipe had no room."""
        self._told_at = 0.0

    def tell(self, leases: Collection[Lease]) -> None:
        """Replaces the keeper's list of leases. It never blocks."""
        if self._pipe is None and not self._problem:
            self._start()
        if self._pipe is None:
            return
        # Asking first avoids SIGPIPE, which ends a program that has restored its default action.
        if self._process and self._process.poll() is not None:
            return self._report_end()
        self._told_at = monotonic()
        words = [f"{each.name} {int(each.confirmed_at)}" for each in leases]
        line = " ".join(words and [self._login.own_token or "-", *words]).encode() + b"\n"
        self._unsent = self._unsent[: self._unsent.find(b"\n") + 1] + line
        try:
            self._unsent = self._unsent[os.write(self._pipe, self._unsent) :]
        except BlockingIOError:
            pass
        except OSError:
            self._report_end()

    def _report_end(self) -> None:
        self.close("its process has ended")
        log.warning("the lease keeper has ended, so leases now expire if this process stalls for 30 seconds")

    def remind(self, leases: Collection[Lease]) -> None:
        """Shows the keeper that the worker still runs."""
        if self._pipe is not None and (self._unsent or monotonic() - self._told_at >= REMIND_SECONDS):
            self.tell(leases)

    def report_stall(self, seconds: float) -> None:
        cause = "a call held the GIL or blocked the event loop, or the process was suspended"
        remedy = "run such a call in another process, or in a thread if it releases the GIL"
        effect = (
            f"Its leases expire after 30 seconds, because it has no lease keeper ({self._problem}). "
            if self._problem
            else ""
        )
        log.warning(
            "the worker could not run for %d seconds: %s. %sTo avoid the delay, %s", seconds, cause, effect, remedy
        )

    def close(self, problem: str = "the worker has ended") -> None:
        self._problem = self._problem or problem
        if self._pipe is not None:
            os.close(self._pipe)
        process, self._pipe, self._process = self._process, None, None
        if process:
            process.kill()
            process.wait()

    def _start(self) -> None:
        # In a bundled program or in uWSGI, `sys.executable` is the program itself.
        is_python = Path(sys.executable or "").name.lower().startswith(("python", "pypy"))
        if os.name != "posix" or not is_python or getattr(sys, "frozen", False) or not PROGRAM.is_file():
            self._problem = "it needs a Unix system, a Python interpreter and the package's source files"
            return
        try:
            reading, self._pipe = os.pipe()
            with open(reading, "rb", buffering=0) as stdin:
                os.set_blocking(self._pipe, False)
                _enlarge(self._pipe)
                command = [sys.executable, "-S", "-P", str(PROGRAM), *self._arguments]
                self._process = subprocess.Popen(command, stdin=stdin, stdout=subprocess.DEVNULL)
        except Exception as error:
            self.close(f"its process could not start: {error}")


def _enlarge(pipe: int) -> None:
    """Makes room for several lists of leases, because a list that is cut off reaches the keeper only after a stall."""
    if sys.platform == "linux":
        import fcntl

        with suppress(OSError):
            fcntl.fcntl(pipe, fcntl.F_SETPIPE_SZ, PIPE_BYTES)
