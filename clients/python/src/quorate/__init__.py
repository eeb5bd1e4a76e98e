"""The Python client of the quorate message broker. Use `Client` in synchronous programs and `AsyncClient` in asyncio."""

from ._async_client import AsyncClient
from ._client import Client
from ._errors import QuorateError, RetryAfterError, TerminalError
from ._records import Message, Sent

__all__ = ["AsyncClient", "Client", "Message", "QuorateError", "RetryAfterError", "Sent", "TerminalError"]
