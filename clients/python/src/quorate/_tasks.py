"""What a worker needs to run several things at once, and the rules for handlers. Each client has an implementation."""

import inspect
from collections.abc import Callable, Coroutine
from typing import Any, Protocol

from ._errors import invalid
from ._records import Message

Handler = Callable[[Message], object]
Job = Coroutine[Any, Any, None]

NEEDS_ASYNC_CLIENT = "an async handler needs AsyncClient"


class HandlerCall(Protocol):
    is_done: bool
    error: BaseException | None

    async def run(self) -> None:
        """Calls the handler in a copy of the context of `consume`, and keeps its exception in `error`."""

    def cancel(self) -> bool:
        """Returns False if the handler cannot be cancelled."""


class Tasks(Protocol):
    """Runs the coroutines of one worker. They take turns at their `await`s, so they need no locks."""

    def start(self, job: Job, *, for_handlers: bool = False) -> None:
        """Runs a job concurrently. Only a job `for_handlers` may call handlers."""

    def call(self, handler: Handler, message: Message) -> HandlerCall: ...

    def has_had_its_turn(self) -> bool:
        """Returns True if a job must let others run before it calls the next handler. It does that by sleeping."""

    async def run_blocking(self, function: Callable[[], None]) -> None:
        """Calls a function in the job's own thread. Jobs that have other threads run in the meantime."""

    async def wait(self) -> None:
        """Waits for `wake`, or returns earlier. Raises the exception of a job that has crashed."""

    def wake(self) -> None: ...

    async def close(self) -> None:
        """Ends the jobs, as far as they can be cancelled."""


def check_handler(handler: object, *, can_await: bool) -> None:
    """Refuses a handler whose body would never run."""
    if not callable(handler):
        raise invalid(f"the handler must be a function, not {type(handler).__name__}")
    for function in (handler, type(handler).__call__):
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise invalid("the handler is a generator function, whose body would never run; remove its yield")
        if inspect.iscoroutinefunction(function) and not can_await:
            raise invalid(NEEDS_ASYNC_CLIENT)
    try:
        signature = inspect.signature(handler, follow_wrapped=False)
    except TypeError, ValueError:  # Some built-in functions have none.
        return
    # A decorator may declare the signature of the function that it wraps, and supply further arguments itself.
    if inspect.isfunction(function := getattr(handler, "__func__", handler)) and not vars(function):
        try:
            signature.bind(None)
        except TypeError as error:
            raise invalid(f"the handler must take the message as its only argument: {error}") from None


def check_result(result: object) -> None:
    """Fails an attempt whose work has not run. A decorator or a lambda can hide such a handler from `check_handler`."""
    if result is None:
        return
    if inspect.isasyncgen(result) or (
        inspect.isgenerator(result) and inspect.getgeneratorstate(result) == "GEN_CREATED"
    ):
        raise invalid("the handler has returned a generator, whose body would never run; remove its yield")
    if inspect.iscoroutine(result):
        result.close()
        raise invalid(NEEDS_ASYNC_CLIENT)
