"""Sends requests to the HTTP API. It stays with one node until that node fails, and then changes to another."""

import json
import math
import ssl
from collections.abc import Callable
from dataclasses import dataclass, replace
from time import monotonic
from typing import Any
from urllib.parse import quote

from ._config import USE_HTTP, Servers, node_urls
from ._errors import QuorateError, closed, invalid, reword
from ._login import NO_CREDENTIALS, Login, Proof
from ._proxy import ignored_proxy, report_ignored_proxy
from ._records import utf8
from ._transport import NoResponseError, NotHttpError, Request, Response, Transport, too_late

# A running node answers within 5 seconds, even if it has to wait for another node.
ANSWER_SECONDS = 6.0
# A node holds a request for up to 3 seconds while its user is over a quota, and then carries it out or refuses it.
HELD_SECONDS = 3.5
# The shortest time from one request that a quota has refused to the next.
SLOWED_SECONDS = 1.0
# The media type of messages whose values follow the JSON as bytes. Older clusters answer with JSON instead.
RAW_VALUES = "application/vnd.quorate.messages"


class SlowedError(QuorateError):
    """A healthy node has refused the request for now, because the user is over a quota."""


OnFailure = Callable[[QuorateError, Any], None]
"""Takes the error of an attempt, and the `results` of its reply or None."""


def _ignore(error: QuorateError, results: object) -> None:
    pass


@dataclass
class Call:
    route: str
    body: object
    deadline: float
    on_failure: OnFailure


@dataclass
class Node:
    url: str
    is_verified: bool = False
    """True if the address has answered as a quorate node since its connection last failed."""
    avoid_until: float = -math.inf
    """Each request goes to the node with the lowest value."""


class Nodes:
    """Threads share this object without a lock. A race can at worst choose another node, or verify one twice."""

    def __init__(self, servers: Servers, login: Login, transport: Transport) -> None:
        self.login = login
        self.urls = node_urls(servers, login)
        self._nodes = [Node(url) for url in self.urls]
        self.transport = transport
        self.is_closed = False
        self.was_reached = False
        self._was_admitted = False

    async def close(self) -> None:
        self.is_closed = True
        await self.transport.close()

    async def call(
        self,
        route: str,
        body: object,
        deadline: float | None = None,
        *,
        repeatable: bool = True,
        final_code: str = "",
        on_failure: OnFailure = _ignore,
    ) -> Any:
        """Retries a request such as "GET /topics" until the deadline. Without one, it tries as often as there are nodes.

        A request that is not `repeatable` is retried only while it has certainly had no effect. If `body` is a
        function, it returns the body of each attempt. An error with `final_code` is not retried. `on_failure` is
        called after each request that was sent and has failed.
        """
        problems: dict[str, str] = {}
        is_unknown, tries = False, 0
        while True:
            node, started = min(self._nodes, key=lambda each: each.avoid_until), monotonic()
            try:
                return await self._logged_in_attempt(node, Call(route, body, deadline or math.inf, on_failure))
            except SlowedError as error:
                # The client stays with this node, and starts no request whose outcome the deadline would leave unknown.
                await self.transport.sleep(max(started + SLOWED_SECONDS - monotonic(), 0))
                if deadline is None or monotonic() + HELD_SECONDS >= deadline:
                    error.outcome = "unknown" if is_unknown else error.outcome
                    raise
                continue
            except QuorateError as error:
                if not node.is_verified:
                    self.login.read_again()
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

    async def _logged_in_attempt(self, node: Node, call: Call) -> Any:
        """Repeats the request once if its login is refused and a fresher one can be had."""
        proof = await self.login.proof(self.transport, call.deadline)
        try:
            return await self._attempt(node, call, proof)
        except QuorateError as error:
            if error.code != "QUORATE_AUTHENTICATION":
                raise
            self.login.refused(proof)
            if (fresh := await self.login.proof(self.transport, call.deadline)) == proof:
                raise
        return await self._attempt(node, call, fresh)

    async def _attempt(self, node: Node, call: Call, proof: Proof) -> Any:
        (method, path), deadline = call.route.split(), call.deadline
        body = call.body() if callable(call.body) else call.body
        if not node.is_verified:
            report_ignored_proxy(self.urls)
            # This request changes nothing, so a wrong address or a node that is still frozen causes no unknown outcome.
            session = await self._request(node, "GET", "/api/session", replace(proof, headers={}), None, deadline)
            if not isinstance(session, dict) or "locked" not in session:
                raise _failed(node, f"is not a quorate node; {USE_HTTP}", False)
            node.is_verified = self.was_reached = True
        reply = await self._request(node, method, f"/api/v1{path}", proof, body, deadline, call.on_failure)
        self._was_admitted = True
        return reply

    async def _request(
        self,
        node: Node,
        method: str,
        path: str,
        proof: Proof,
        body: object,
        deadline: float,
        on_failure: OnFailure = _ignore,
    ) -> Any:
        if self.is_closed:
            raise closed()
        if (seconds := min(ANSWER_SECONDS, deadline - monotonic())) <= 0:
            raise too_late()
        is_change = method != "GET"
        headers = proof.headers | ({"Content-Type": "application/json"} if is_change else {})
        if path.endswith("/receive") and is_change:
            headers["Accept"] = f"{RAW_VALUES}, application/json"
        data = json.dumps(body).encode() if is_change else None
        request = Request(method, node.url, path, headers, data, proof.tls, seconds)
        try:
            response = await self.transport.request(request)
        except NoResponseError as error:
            # The cause is dropped, because some errors of aiohttp contain the request's credentials.
            problem = _explain(error.cause, seconds, self.login)
            on_failure(failure := _failed(node, problem, is_change and error.was_sent), None)
            raise failure from None
        try:
            if response.status == 200:
                return _decoded(response)
            reply = json.loads(response.data)
            fields = reply["error"]
            retriable = fields["retriable"] or response.status in (500, 503, 504)
            kind = SlowedError if (response.status, fields["code"]) == (429, "QUORATE_OVERLOADED") else QuorateError
            refusal = kind(fields["code"], fields["message"], retriable, fields["outcome"])
        except ValueError, LookupError, TypeError:
            problem = f"answered with status {response.status}, but not as a quorate node"
            on_failure(failure := _failed(node, problem, is_change), None)
            raise failure from None
        self.was_reached = True
        # A node uses this prefix when it cannot reach another node, although this client has reached the cluster.
        reword(refusal, refusal.message.removeprefix("no connection to the cluster could be made: "))
        if response.status == 401:
            # A login that has worked is only late with its next token, so a send or a worker waits for that.
            refusal.retriable = self._was_admitted and self.login.is_renewed and "token has expired" in refusal.message
            reword(refusal, self.login.explain_refusal(refusal.message, proof))
        on_failure(refusal, reply.get("results"))
        raise refusal


def segment(kind: str, name: str) -> str:
    """Returns the name of a topic or a group as one segment of a path."""
    if not isinstance(name, str) or name in ("", ".", ".."):
        raise invalid(f"{name!r} is not the name of a {kind}")
    return quote(utf8(f"the name of the {kind}", name), safe="")


def _decoded(response: Response) -> Any:
    """Returns the body of a successful response. Raises ValueError if it is malformed."""
    data = response.data
    if response.media_type != RAW_VALUES:
        return data if response.media_type == "application/octet-stream" else json.loads(data)
    end = data.index(b"\n") + 1
    reply = json.loads(data[:end])
    for message in reply["messages"]:
        if "valueBytes" in message:
            start, end = end, end + message["valueBytes"]
            message["value"] = data[start:end]
    if end != len(data):
        raise ValueError("the sizes of the values do not add up")
    return reply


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


def _explain(error: BaseException, seconds: float, login: Login) -> str:
    match error:
        case TimeoutError():
            return f"did not answer within {seconds:.1f} seconds"
        case ssl.SSLCertVerificationError():
            remedy = "check ca in the credentials file" if login.path else NO_CREDENTIALS
            if "ca_file" in login.options or (login.options and not login.path):
                remedy = "give the cluster's ca.pem as ca_file"
            return f"has a certificate that is not trusted ({getattr(error, 'verify_message', error)}); {remedy}"
        case ssl.SSLError() if not isinstance(error, ssl.SSLEOFError | ssl.SSLZeroReturnError):
            return f"does not speak HTTPS, so it is a NATS port or a node without TLS; {USE_HTTP}"
        case ConnectionRefusedError():
            return "refused the connection, so no node is running there"
        case NotHttpError():
            return f"{'is a NATS port' if 'INFO' in str(error) else 'does not speak HTTP'}; {USE_HTTP}"
    return f"is not reachable: {error}"
