"""Stops a worker at SIGINT or SIGTERM, without taking those signals from the program or from its child processes."""

import os
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any

NUMBERS = (signal.SIGINT, signal.SIGTERM)

_replaced: dict[int, tuple[Any, Any]] = {}
"""For each signal that a worker has taken over, the program's handler and the one that is installed instead."""
_masks: dict[int, set[Any]] = {}
"""The signal mask that each forking thread had before its fork."""


@contextmanager
def stop_at_signals(stop: Callable[[], None]) -> Iterator[Callable[[], None]]:
    """Calls `stop` and the program's own handler at the first signal, and lets the second one end the process.

    Those calls are made by the function that it yields, which the block must call regularly. They may therefore wait,
    which a signal handler under gevent may not.
    """
    received: list[tuple[int, FrameType | None]] = []

    def on_first(number: int, frame: FrameType | None) -> None:
        received.append((number, frame))
        # The default action works even while a call holds the GIL, but the kernel does not apply it to process 1.
        _install(_exit_at_once if os.getpid() == 1 else signal.SIG_DFL)

    def serve() -> None:
        if received:
            number, frame = received.pop()
            stop()
            if callable(own := _replaced[number][0]) and own is not signal.default_int_handler:
                own(number, frame)

    if threading.current_thread() is not threading.main_thread() or _replaced:
        yield serve
        return
    try:
        _install(on_first)
        yield serve
        serve()
    finally:
        _restore()


def _exit_at_once(number: int, _frame: FrameType | None) -> None:
    os._exit(128 + number)


def _install(handler: Any) -> None:
    for number in NUMBERS:
        own = _replaced[number][0] if number in _replaced else signal.getsignal(number)
        _replaced[number] = (own, handler)
        signal.signal(number, handler)


def _restore() -> None:
    for number, (own, installed) in list(_replaced.items()):
        if signal.getsignal(number) is installed:  # The program may have set another handler in the meantime.
            signal.signal(number, signal.SIG_DFL if own is None else own)
    _replaced.clear()


def _before_fork() -> None:
    """Blocks the signals, because Python discards one that reaches the child before its handlers are restored."""
    if _replaced:
        _masks[threading.get_ident()] = signal.pthread_sigmask(signal.SIG_BLOCK, NUMBERS)


def _after_fork() -> None:
    if (mask := _masks.pop(threading.get_ident(), None)) is not None:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)


def _after_fork_in_child() -> None:
    try:
        _restore()
    finally:
        _after_fork()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before_fork, after_in_parent=_after_fork, after_in_child=_after_fork_in_child)
