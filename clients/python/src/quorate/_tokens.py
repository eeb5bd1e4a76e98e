"""Keeps a token from a function or a file current. No error quotes a token.

The source runs in a short-lived thread, so one that is slow or hangs delays no request that still has a valid token.
"""

import asyncio
import inspect
import json
import math
import re
import threading
import time
from base64 import urlsafe_b64decode
from collections.abc import Awaitable, Callable
from concurrent.futures import CancelledError
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from time import monotonic
from typing import Any

from ._errors import QuorateError, invalid, log
from ._transport import Transport

TokenFunction = Callable[[], str | Awaitable[str]]

# A call of the source counts as failed after this time.
CALL_SECONDS = 10.0
# The pause between calls that bring no better token doubles up to this time.
PAUSE_SECONDS_MAX = 10.0
WARNING_SECONDS = 60.0
POLL_SECONDS = 0.01


@dataclass
class Token:
    text: str = field(repr=False)
    renew_at: float
    expires_at: float
    """Both times are monotonic, and only estimates, because this machine's clock may be wrong."""
    expiry: float
    """The claim `exp`."""
    is_refused: bool = False


class Tokens:
    """Threads share this object. Nobody waits for its lock, so a signal handler may send during another send."""

    def __init__(self, name: str, source: TokenFunction, first: str | None = None) -> None:
        self._name, self._source = name, source
        self._token = _token_of(first) if first else None
        self._failure: Exception | None = None
        """Why the latest call brought no token."""
        self._starting = threading.Lock()
        self._called_at: float | None = None
        """When the call that is in progress began."""
        self._pause = 0.0
        self._paused_until = self._warned_at = -math.inf

    @property
    def latest(self) -> str | None:
        return token.text if (token := self._token) else None

    async def current(self, transport: Transport, deadline: float) -> str:
        """Waits for the source only if there is no valid token. Raises a retriable error if there is none to try."""
        self._start_due_call(transport)
        while (called_at := self._called_at) is not None and not self._is_valid():
            if monotonic() >= min(deadline, called_at + CALL_SECONDS):
                break
            await transport.sleep(POLL_SECONDS)
        token, failure, is_waiting = self._token, self._failure, self._called_at is not None
        if token and not (token.is_refused and (failure or is_waiting)):
            return token.text
        problem = f"{self._name} has not returned yet" if is_waiting or not failure else self._explain(failure)
        raise QuorateError("QUORATE_CONNECTION_FAILED", problem, True) from failure

    def refused(self, text: str | None) -> None:
        """Makes the next request ask the source, unless the token has been replaced already."""
        if (token := self._token) and token.text == text:
            token.is_refused = True

    def _is_valid(self) -> bool:
        return (token := self._token) is not None and not token.is_refused and monotonic() < token.expires_at

    def _start_due_call(self, transport: Transport) -> None:
        if (token := self._token) and not token.is_refused and monotonic() < token.renew_at:
            return
        if not self._starting.acquire(blocking=False):
            return
        try:
            if (called_at := self._called_at) is not None and monotonic() - called_at >= CALL_SECONDS:
                self._conclude(TimeoutError(f"it has not returned within {CALL_SECONDS:g} seconds"))
            if self._called_at is not None or monotonic() < self._paused_until:
                return
            self._called_at = started = monotonic()
        finally:
            self._starting.release()
        arguments = (started, transport.loop())
        try:
            threading.Thread(target=self._call, args=arguments, name="quorate-token", daemon=True).start()
        except RuntimeError:  # Some versions of Python start no thread while they exit.
            self._call(started, None)

    def _call(self, started: float, loop: asyncio.AbstractEventLoop | None) -> None:
        outcome: Token | Exception
        try:
            result = self._source()
            outcome = _token_of(checked_token("its result", _awaited(result, loop)))
        except Exception as error:
            outcome = error
        # A call that has timed out is ignored, unless its token is still needed.
        if self._called_at == started or (isinstance(outcome, Token) and not self._is_valid()):
            self._conclude(outcome)

    def _conclude(self, outcome: Token | Exception) -> None:
        now, before = monotonic(), self._token
        if isinstance(outcome, Token) and self._is_replacement(outcome):
            self._token = outcome
            # The pause keeps growing while nodes refuse each new token, so that this client cannot flood the issuer.
            if not (before and before.is_refused and now < before.renew_at):
                self._pause = 0
        elif isinstance(outcome, Token) and before:
            before.is_refused = False
        left = self._token.expires_at - now if self._token and self._is_valid() else math.inf
        self._paused_until = now + min(self._pause, max(left / 2, 0.1))
        self._pause = min(2 * self._pause or 0.5, PAUSE_SECONDS_MAX)
        self._failure = outcome if isinstance(outcome, Exception) else None
        self._called_at = None
        # A program that ends its event loop during a renewal has done nothing wrong.
        if isinstance(outcome, CancelledError):
            return
        if self._failure and self._is_valid() and now - self._warned_at >= WARNING_SECONDS:
            self._warned_at = now
            log.warning("%s; the client keeps the token that it has, and tries again", self._explain(self._failure))

    def _is_replacement(self, token: Token) -> bool:
        """An older token that has expired never replaces one that is still valid."""
        if (before := self._token) is None:
            return True
        return token.text != before.text and not (self._is_valid() and token.expiry < min(before.expiry, time.time()))

    def _explain(self, failure: Exception) -> str:
        reason = failure.message if isinstance(failure, QuorateError) else f"{type(failure).__name__}: {failure}"
        return f"{self._name} has given no token: {reason}"


def read_token_file(path: str) -> str:
    try:
        content = Path(path).read_bytes()
    except OSError as error:
        raise invalid(f"the token file {path} cannot be read: {error.strerror}") from None
    encoding = "utf-16" if content.startswith(b"\xff\xfe") else "utf-8-sig"
    return checked_token(f"the content of {path}", content.decode(encoding, errors="replace"))


def checked_token(name: str, value: object) -> str:
    if not isinstance(value, str):
        raise invalid(f"{name} must be a text, not {type(value).__name__}")
    if (text := value.strip()).startswith("{"):
        raise invalid(f"{name} is JSON instead of a token; use only its field access_token")
    if not re.fullmatch(r"[!-~]+", text):
        problem = "contains a space, a line break or a character that is not ASCII" if text else "is empty"
        raise invalid(f"{name} {problem}")
    return text


def claims_of(token: str) -> dict[str, Any] | None:
    """Returns the unverified claims of a JSON Web Token, or None for any other token."""
    if parts := re.fullmatch(r"eyJ[\w-]+\.([\w-]+)\.[\w-]*", token):
        with suppress(ValueError):
            if isinstance(claims := json.loads(urlsafe_b64decode(parts[1] + "==")), dict):
                return claims
    return None


def _token_of(text: str) -> Token:
    """The token's own lifetime bounds the estimate, so a wrong clock causes neither a flood of calls nor many refusals."""
    now = monotonic()
    match claims_of(text):
        case {"exp": int(expiry) | float(expiry), "iat": int(issue) | float(issue)} if expiry > issue:
            left = min(max(expiry - time.time(), (expiry - issue) / 10), expiry - issue)
        case {"exp": int(expiry) | float(expiry)}:
            left = max(expiry - time.time(), PAUSE_SECONDS_MAX)
        case _:
            left = expiry = math.inf
    return Token(text, now + left / 2, now + left, expiry)


def _awaited(result: object, loop: asyncio.AbstractEventLoop | None) -> object:
    """Awaits the result of an async function in the event loop of the request that needs the token."""
    if not inspect.isawaitable(result):
        return result

    async def wait() -> object:
        return await asyncio.wait_for(result, CALL_SECONDS)

    waiting = wait()
    try:
        if loop is None:
            raise invalid("an async function needs AsyncClient")
        return asyncio.run_coroutine_threadsafe(waiting, loop).result(CALL_SECONDS)
    except Exception as error:
        if loop and not loop.is_closed() and not isinstance(error, CancelledError):
            raise
        for each in (waiting, result):  # Python warns of a coroutine that was neither started nor closed.
            if inspect.iscoroutine(each) and inspect.getcoroutinestate(each) == inspect.CORO_CREATED:
                each.close()
        raise CancelledError("its event loop has ended") if loop else error from None
