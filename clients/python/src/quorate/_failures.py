"""Turns the exception of a handler into the reason that the node stores, and finds the errors that ask for something."""

import os
import traceback
from collections.abc import Iterator

from ._errors import RetryAfterError, TerminalError
from ._records import duration, seconds_until

# The node keeps this much of a reason.
REASON_BYTES = 512
ERRORS_MAX = 4


def is_terminal(error: BaseException) -> bool:
    """One TerminalError decides for a whole exception group, because every retry would raise it again."""
    return any(isinstance(each, TerminalError) for each in _leaves(error))


def retry_delay(error: BaseException) -> str | int | None:
    """Returns the longest delay that a RetryAfterError asks for. Raises QuorateError if one is not a duration."""
    asked = (each for each in _leaves(error) if isinstance(each, RetryAfterError))
    delays = [delay for each in asked if (delay := duration("delay", getattr(each, "delay", None))) is not None]
    return max(delays, key=seconds_until, default=None)


def reason_of(error: BaseException) -> str:
    """Names the error and its causes, and then the handler's frames from the innermost outwards.

    The errors of an exception group take its place, because the group's own text is the same for all failures.
    """
    errors = _with_causes(error)
    texts = [_headline(each).encode(errors="backslashreplace") for _, each in errors]
    share = _share([len(each) for each in texts], REASON_BYTES - sum(len(link) for link, _ in errors) - 1)
    lines = [link + _shortened(each, share) for (link, _), each in zip(errors, texts, strict=True)]
    own = [
        (frame, line)
        for frame, line in traceback.walk_tb(errors[0][1].__traceback__)
        if os.path.dirname(frame.f_code.co_filename) != os.path.dirname(__file__)
    ]
    frames = traceback.StackSummary.extract(reversed(own), limit=8).format()
    return "".join([*lines, "\n", *frames]).encode(errors="backslashreplace").decode()[: 2 * REASON_BYTES]


def _leaves(error: BaseException) -> Iterator[BaseException]:
    pending = [error]
    while pending:
        if isinstance(each := pending.pop(), BaseExceptionGroup):
            pending += reversed(each.exceptions)
        else:
            yield each


def _with_causes(error: BaseException) -> list[tuple[str, BaseException]]:
    """Lists the errors that a reason names, each with the words that link it to the one before."""
    listed: list[tuple[str, BaseException]] = []
    pending = [("", error)]
    while pending and len(listed) < ERRORS_MAX:
        link, each = pending.pop(0)
        if isinstance(each, BaseExceptionGroup):
            first, *rest = sorted(_leaves(each), key=lambda leaf: not isinstance(leaf, TerminalError))
            pending[:0] = [(link, first), *(("\nand ", leaf) for leaf in rest)]
        elif not any(each is known for _, known in listed):
            listed.append((link, each))
            if each.__cause__ is not None:
                pending.insert(0, ("\ncaused by ", each.__cause__))
            elif each.__context__ is not None and not each.__suppress_context__:
                pending.insert(0, ("\nwhile handling ", each.__context__))
    return listed


def _headline(error: BaseException) -> str:
    kind = type(error)
    is_known = kind.__module__ in ("builtins", "__main__", TerminalError.__module__)
    name = kind.__qualname__ if is_known else f"{kind.__module__}.{kind.__qualname__}"
    try:
        # Dead letters are grouped by their first line, so it must not end before the message begins.
        message = "\n".join([str(error).strip(), *vars(error).get("__notes__", ())]).strip()
    except Exception:
        message = "(its message cannot be shown)"
    return f"{name}: {message}" if message else name


def _share(sizes: list[int], total: int) -> int:
    """Returns the size to which long texts must be cut so that all fit. They get what short ones leave unused."""
    for index, size in enumerate(sorted(sizes)):
        if size > (share := total // (len(sizes) - index)):
            return share
        total -= size
    return max(sizes)


def _shortened(text: bytes, size: int) -> str:
    """Cuts out the middle, because database libraries put the query first and the cause last, or the reverse."""
    if len(text) <= size:
        return text.decode()
    half = (size - len(" ... ")) // 2
    return f"{text[:half].decode(errors='ignore')} ... {text[-half:].decode(errors='ignore')}"
