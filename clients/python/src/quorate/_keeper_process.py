"""The program of the lease keeper. It extends the leases that its parent, a worker, has not extended in time.

Each line of its input is empty, or has the worker's token and then all its leases, each with the monotonic time of its
last extension. The token is "-" if the login comes from files. The program imports the package only when a lease is
overdue, so it usually needs no more memory than a bare interpreter.
"""

import os
import select
import signal
import sys
from time import monotonic

# A worker extends a lease after 8 seconds, and the lease lasts 30.
OVERDUE_SECONDS = 12
THREADS = 16


class Extender:
    def __init__(self, servers: str, login: str, token: str) -> None:
        import json
        from concurrent.futures import ThreadPoolExecutor
        from importlib import import_module

        parent, package = os.path.split(os.path.dirname(__file__))
        sys.path.append(parent)
        self._drive = import_module(f"{package}._blocking").drive
        import_module(f"{package}._errors").log.logger.disabled = True  # The worker reports a lease that is lost.
        nodes, transport = import_module(f"{package}._nodes"), import_module(f"{package}._socket_transport")
        path, options = json.loads(login)
        self.token = token
        if token != "-":
            options["token"] = lambda: self.token
        own_login = import_module(f"{package}._login").Login(path, options)
        self._nodes, self._segment = nodes.Nodes(servers, own_login, transport.SocketTransport()), nodes.segment
        self._threads = ThreadPoolExecutor(THREADS)
        self._pending: set[str] = set()

    def extend(self, lease: str) -> None:
        if lease not in self._pending:
            self._pending.add(lease)
            self._threads.submit(self._request, lease).add_done_callback(lambda _: self._pending.discard(lease))

    def _request(self, lease: str) -> None:
        self._drive(self._nodes.call(f"POST /leases/{self._segment('lease', lease)}/extend", {}))


def is_suspended(process: int) -> bool:
    """A worker that was stopped by a signal gives up its messages, as if it had died. Only Linux shows this."""
    try:
        with open(f"/proc/{process}/stat", "rb") as file:
            return file.read().rpartition(b")")[2].split()[0] == b"T"
    except OSError:
        return False


def keep(worker: int, timeout: float, servers: str, login: str) -> None:
    line = unread = b""
    heard_at = checked_at = monotonic()
    extended_at: dict[str, float] = {}
    extender = None
    # The pipe stays open after the worker's death if a forked child has inherited it.
    while os.getppid() == worker:
        if select.select([0], [], [], 1)[0]:
            if not (data := os.read(0, 1 << 16)):
                return
            *lines, unread = (unread + data).split(b"\n")
            line, heard_at = lines[-1] if lines else line, monotonic()
        if (now := monotonic()) - checked_at < 1 or not line:
            continue
        checked_at, (token, *words) = now, line.decode().split()
        if now - heard_at > max(timeout, OVERDUE_SECONDS):
            line = b""
            problem = f"the worker in process {worker} has been stalled for longer than its timeout of {timeout:g} s"
            print(f"quorate: {problem}, so its messages will be delivered again", file=sys.stderr, flush=True)
            continue
        extended_at = {name: max(int(at), extended_at.get(name, 0)) for name, at in zip(words[::2], words[1::2])}
        overdue = [name for name, at in extended_at.items() if now - at >= OVERDUE_SECONDS]
        if overdue and not is_suspended(worker):
            extender = extender or Extender(servers, login, token)
            extender.token = token
            for name in overdue:
                extended_at[name] = now
                extender.extend(name)


if __name__ == "__main__":
    # A terminal or a supervisor signals the whole process group, and the worker then still finishes its messages.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2):
        signal.signal(number, signal.SIG_IGN)
    keep(int(sys.argv[1]), float(sys.argv[2]), sys.argv[3], sys.argv[4])
    os._exit(0)  # Extensions that are still queued must not be sent.
