"""The error that the client raises, the errors with which a handler decides about its message, and the logger."""

import logging
import traceback
from collections.abc import Sequence
from contextlib import suppress
from datetime import timedelta
from typing import TYPE_CHECKING, Any, Literal

if TYPE_CHECKING:
    from ._records import Sent

Outcome = Literal["not-applied", "unknown", "none"]


class _GuardedLog(logging.LoggerAdapter[logging.Logger]):
    """Prints the exception of a log handler or a filter, which `logging` would raise in the middle of a worker's step."""

    def log(self, level: int, msg: object, *args: object, **options: Any) -> None:
        try:
            self.logger.log(level, msg, *args, stacklevel=2, **options)
        except Exception:
            with suppress(Exception):  # Standard error may be what has failed.
                traceback.print_exc()


log = _GuardedLog(logging.getLogger("quorate"))


class _Portable(Exception):
    """Can be pickled and copied even if a subclass has a constructor with other parameters."""

    def __reduce__(self) -> tuple[Any, ...]:
        return _restore, (type(self), self.args), self.__dict__


def _restore(kind: type[BaseException], args: tuple[object, ...]) -> BaseException:
    error = kind.__new__(kind)
    error.args = args
    return error


class QuorateError(_Portable):
    """A call has failed. `code` names the cause. If `outcome` is "unknown", the call may have taken effect anyway."""

    idempotency_key: str | None = None
    """Identifies a failed `send` or `send_batch`. Pass it when you repeat the call, so that each record is stored only once."""
    results: Sequence[Sent | QuorateError] = ()
    """The result of each record of a failed `send_batch`. It is empty if the client has refused the arguments."""

    def __init__(self, code: str, message: str, retriable: bool = False, outcome: Outcome = "not-applied") -> None:
        super().__init__(code, message)
        self.code = code
        self.message = message
        self.retriable = retriable
        self.outcome = outcome

    def __str__(self) -> str:
        return f"{self.code}: {self.message}" + (" (the outcome is unknown)" if self.outcome == "unknown" else "")


class TerminalError(_Portable):
    """Raise this in a handler to make the message a dead letter at once."""


class RetryAfterError(_Portable):
    """Raise this in a handler to retry the message after `delay`, such as "30s", instead of the group's backoff."""

    # `delay` has a default because some libraries rebuild an exception from its `args`.
    def __init__(self, message: str, delay: str | timedelta | None = None) -> None:
        super().__init__(message)
        self.delay = delay


def invalid(message: str) -> QuorateError:
    return QuorateError("QUORATE_INVALID_ARGUMENT", message)


def closed() -> QuorateError:
    return QuorateError("QUORATE_CLOSED", "the client is closed")


def reword(error: QuorateError, message: str) -> None:
    error.message, error.args = message, (error.code, message)
