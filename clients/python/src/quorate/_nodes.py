"""Sends requests to the HTTP API. It stays with one node until that node fails, and then changes to another."""

import json
import math
import os
import ssl
from contextlib import suppress
from dataclasses import dataclass
from time import monotonic
from typing import Any
from urllib.parse import quote

from ._config import USE_HTTP, CredentialsPath, Servers, node_urls, read_login
from ._errors import QuorateError, closed, invalid, reword
from ._proxy import ignored_proxy, report_ignored_proxy
from ._records import utf8
from ._transport import NoResponseError, NotHttpError, Request, Transport, too_late

# A running node answers within 5 seconds, even if it has to wait for another node.
ANSWER_SECONDS = 6.0
NO_CREDENTIALS = "no credentials were given, so pass a credentials file as credentials or in QUORATE_CREDENTIALS"


@dataclass
class Node:
    url: str
    is_verified: bool = False
    """True if the address has answered as a quorate node since its connection last failed."""
    avoid_until: float = -math.inf
    """Each request goes to the node with the lowest value."""


class Nodes:
    """Threads share this object without a lock. A race can at worst choose another node, or verify one twice."""

    def __init__(self, servers: Servers, credentials: CredentialsPath, transport: Transport) -> None:
        self.credentials = credentials or os.environ.get("QUORATE_CREDENTIALS")
        self._login = read_login(self.credentials)
        if self.credentials and not os.path.isabs(self.credentials):
            # The file is read again later, when the program may have changed its working directory.
            self.credentials = os.path.join(os.getcwd(), self.credentials)
        self.urls = node_urls(servers, self._login)
        self._nodes = [Node(url) for url in self.urls]
        self.transport = transport
        self.is_closed = False
        self.was_reached = False

    async def close(self) -> None:
        self.is_closed = True
        await self.transport.close()

    async def call(
        self, route: str, body: object, deadline: float | None = None, *, repeatable: bool = True, final_code: str = ""
    ) -> Any:
        """Retries a request such as "GET /topics" until the deadline. Without one, it tries as often as there are nodes.

        A request that is not `repeatable` is retried only while it has certainly had no effect. If `body` is a
        function, it returns the body of each attempt. An error with `final_code` is not retried.
        """
        problems: dict[str, str] = {}
        is_unknown, tries = False, 0
        while True:
            node, login, started = min(self._nodes, key=lambda each: each.avoid_until), self._login, monotonic()
            try:
                return await self._attempt(node, route, body() if callable(body) else body, deadline or math.inf)
            except QuorateError as error:
                if error.code == "QUORATE_AUTHENTICATION" or not node.is_verified:
                    with suppress(QuorateError):  # The file may be missing while it is rotated.
                        self._login = read_login(self.credentials)
                if error.code == "QUORATE_AUTHENTICATION" and login.headers != self._login.headers:
                    continue
                if is_unknown := is_unknown or error.outcome == "unknown":
                    error.outcome = "unknown"
                if not error.retriable or error.code == final_code:
                    raise
                # A frozen node is avoided for longer than one that fails quickly, because trying it costs more.
                node.avoid_until = monotonic() + (2 * (monotonic() - started) if self.was_reached else 0)
                problems[node.url] = error.message
                tries += 1
                pause = min(0.05 * (tries // len(self._nodes)), 1)
                is_last = tries >= len(self._nodes) and (deadline is None or not self.was_reached)
                if is_last or (is_unknown and not repeatable) or monotonic() + pause >= (deadline or math.inf):
                    reword(error, _summarize(problems) + ("" if self.was_reached else ignored_proxy(self.urls)))
                    raise
            await self.transport.sleep(pause)

    async def _attempt(self, node: Node, route: str, body: object, deadline: float) -> Any:
        method, path = route.split()
        if not node.is_verified:
            report_ignored_proxy(self.urls)
            # This request changes nothing, so a wrong address or a node that is still frozen causes no unknown outcome.
            session = await self._request(node, "GET", "/api/session", {}, None, deadline)
            if not isinstance(session, dict) or "locked" not in session:
                raise _failed(node, f"is not a quorate node; {USE_HTTP}", False)
            node.is_verified = self.was_reached = True
        return await self._request(node, method, f"/api/v1{path}", self._login.headers, body, deadline)

    async def _request(
        self, node: Node, method: str, path: str, headers: dict[str, str], body: object, deadline: float
    ) -> Any:
        if self.is_closed:
            raise closed()
        if (seconds := min(ANSWER_SECONDS, deadline - monotonic())) <= 0:
            raise too_late()
        if is_change := method != "GET":
            headers = headers | {"Content-Type": "application/json"}
        data = json.dumps(body).encode() if is_change else None
        request = Request(method, node.url, path, headers, data, self._login.tls, seconds)
        try:
            response = await self.transport.request(request)
        except NoResponseError as error:
            # The cause is dropped, because some errors of aiohttp contain the request's credentials.
            problem = _explain(error.cause, seconds, bool(self.credentials))
            raise _failed(node, problem, is_change and error.was_sent) from None
        try:
            if response.status == 200:
                return response.data if response.media_type == "application/octet-stream" else json.loads(response.data)
            fields = json.loads(response.data)["error"]
            retriable = fields["retriable"] or response.status in (500, 503, 504)
            refusal = QuorateError(fields["code"], fields["message"], retriable, fields["outcome"])
        except ValueError, LookupError, TypeError:
            raise _failed(
                node, f"answered with status {response.status}, but not as a quorate node", is_change
            ) from None
        self.was_reached = True
        # A node uses this prefix when it cannot reach another node, although this client has reached the cluster.
        reword(refusal, refusal.message.removeprefix("no connection to the cluster could be made: "))
        if response.status == 401 and self.credentials:
            reword(refusal, f"{refusal.message} (the credentials file is {self.credentials})")
        elif response.status == 401:
            reword(refusal, f"the cluster needs a login; {NO_CREDENTIALS}")
        raise refusal


def segment(kind: str, name: str) -> str:
    """Returns the name of a topic or a group as one segment of a path."""
    if not isinstance(name, str) or name in ("", ".", ".."):
        raise invalid(f"{name!r} is not the name of a {kind}")
    return quote(utf8(f"the name of the {kind}", name), safe="")


def _failed(node: Node, problem: str, is_unknown: bool) -> QuorateError:
    node.is_verified = False
    return QuorateError(
        "QUORATE_CONNECTION_FAILED", f"{node.url} {problem}", True, "unknown" if is_unknown else "not-applied"
    )


def _summarize(problems: dict[str, str]) -> str:
    """Joins the error messages of the nodes, which are given by URL. A cause that all nodes share is named once."""
    messages = dict.fromkeys(problems.values())
    causes = {message.removeprefix(url) for url, message in problems.items()}
    if len(messages) > 1 and len(causes) == 1:
        return f"each of {', '.join(problems)}{causes.pop()}"
    return "; ".join(messages)


def _explain(error: BaseException, seconds: float, has_credentials: bool) -> str:
    match error:
        case TimeoutError():
            return f"did not answer within {seconds:.1f} seconds"
        case ssl.SSLCertVerificationError():
            remedy = "check ca in the credentials file" if has_credentials else NO_CREDENTIALS
            return f"has a certificate that is not trusted ({getattr(error, 'verify_message', error)}); {remedy}"
        case ssl.SSLError() if not isinstance(error, ssl.SSLEOFError | ssl.SSLZeroReturnError):
            return f"does not speak HTTPS, so it is a NATS port or a node without TLS; {USE_HTTP}"
        case ConnectionRefusedError():
            return "refused the connection, so no node is running there"
        case NotHttpError():
            return f"{'is a NATS port' if 'INFO' in str(error) else 'does not speak HTTP'}; {USE_HTTP}"
    return f"is not reachable: {error}"
