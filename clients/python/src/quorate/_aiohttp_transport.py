"""Sends the requests of `AsyncClient` with aiohttp. Each event loop gets its own connections."""

import asyncio
import socket
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass

import aiohttp
from aiohttp.abc import ResolveResult

from ._transport import CALLS_MAX, IDLE_SECONDS, NoResponseError, NotHttpError, Request, Response


@dataclass
class OfLoop:
    session: aiohttp.ClientSession
    turns: asyncio.Semaphore
    closer: AsyncGenerator[None]
    """Closes the session. `asyncio.run` finalizes all asynchronous generators before it closes its loop."""


class AiohttpTransport:
    def __init__(self) -> None:
        self._by_loop: dict[asyncio.AbstractEventLoop, OfLoop] = {}

    async def request(self, request: Request) -> Response:
        session = (await self._own()).session
        try:
            async with (
                asyncio.timeout(request.seconds),
                session.request(
                    request.method,
                    request.url + request.path,
                    data=request.body,
                    headers=request.headers,
                    ssl=request.tls or True,
                    allow_redirects=False,
                ) as response,
            ):
                return Response(response.status, response.content_type, await response.read())
        except aiohttp.ClientConnectorCertificateError as error:
            raise NoResponseError(error.certificate_error, was_sent=False) from None
        except aiohttp.ClientConnectorError as error:
            raise NoResponseError(error.os_error, was_sent=False) from None
        except aiohttp.ClientResponseError as error:
            raise NoResponseError(NotHttpError(error.message), was_sent=True) from None
        except (aiohttp.ClientError, OSError, UnicodeError) as error:
            raise NoResponseError(error, was_sent=True) from None

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    @asynccontextmanager
    async def turn(self, deadline: float) -> AsyncIterator[None]:
        # The semaphore is fair, so the calls that this one waits for have earlier deadlines.
        async with (await self._own()).turns:
            yield

    def loop(self) -> asyncio.AbstractEventLoop:
        return asyncio.get_running_loop()

    async def close(self) -> None:
        own = self._by_loop.get(asyncio.get_running_loop())
        self._by_loop.clear()  # Any other loop finalizes its generator once nothing refers to it.
        if own:
            await own.closer.aclose()

    async def _own(self) -> OfLoop:
        loop = asyncio.get_running_loop()
        if own := self._by_loop.get(loop):
            return own
        for other in list(self._by_loop):
            if other.is_closed():
                self._by_loop.pop(other, None)
        connector = aiohttp.TCPConnector(limit=0, keepalive_timeout=IDLE_SECONDS, resolver=Resolver())
        session = aiohttp.ClientSession(connector=connector)
        own = self._by_loop[loop] = OfLoop(session, asyncio.Semaphore(CALLS_MAX), _close_at_the_end(session))
        await anext(own.closer)
        return own


async def _close_at_the_end(session: aiohttp.ClientSession) -> AsyncGenerator[None]:
    try:
        yield
    finally:
        await session.close()


class Resolver(aiohttp.ThreadedResolver):
    """Also works after the main thread has ended, when the event loop's thread pool refuses all work."""

    async def resolve(
        self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_INET
    ) -> list[ResolveResult]:
        try:
            return await super().resolve(host, port, family)
        except RuntimeError:
            found = socket.getaddrinfo(host, port, family, socket.SOCK_STREAM)
        flags = socket.AI_NUMERICHOST | socket.AI_NUMERICSERV
        return [
            ResolveResult(hostname=host, host=str(address[0]), port=port, family=kind, proto=protocol, flags=flags)
            for kind, _, protocol, _, address in found
        ]
