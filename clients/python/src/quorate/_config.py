"""Reads the nodes' addresses. No error quotes anything that may be a secret."""

import os
import re
from collections.abc import Iterable, Sequence
from datetime import timedelta
from urllib.parse import quote, urlsplit

from ._errors import invalid
from ._login import Login

Servers = str | Sequence[str] | None

USE_HTTP = "give the nodes' HTTP addresses (port 8222 by default) as servers or in QUORATE_HTTP_NODES"
DEV_CLUSTER = "http://127.0.0.1:8222,http://127.0.0.1:8223,http://127.0.0.1:8224"


def node_urls(servers: Servers, login: Login) -> list[str]:
    if servers is None:
        # A credentials file has only NATS addresses, and its secret must not go to a guessed address.
        default = "" if login.is_given else DEV_CLUSTER
        servers = os.environ.get("QUORATE_HTTP_NODES") or os.environ.get("QUORATE_SERVER") or default
    parts = list(servers) if isinstance(servers, Iterable) and not isinstance(servers, str) else [servers]
    if not all(isinstance(part, str) for part in parts):
        raise invalid("servers must be a text or a list of texts, such as 'https://10.0.0.1:8222'")
    text = ",".join(parts)
    if "@" in text:
        raise invalid("an address must not contain a login; use a credentials file")
    if not (addresses := text.replace(",", " ").split()):
        raise invalid(f"no HTTP address was given, and a credentials file contains none; {USE_HTTP}")
    return [_url(address, login) for address in addresses]


def seconds(name: str, given: object) -> float:
    number = given.total_seconds() if isinstance(given, timedelta) else given
    if not isinstance(number, int | float) or not number > 0:
        raise invalid(f"{name} must be a number of seconds above 0, not {given!r}")
    return number


def _url(address: str, login: Login) -> str:
    address = re.split("[?#]", address)[0]  # A query has no effect, and may contain a secret.
    try:
        url = urlsplit(address if "://" in address else f"{'https' if login.needs_tls else 'http'}://{address}")
        port = ":8222" if url.port is None and "://" not in address else ""
    except ValueError as error:
        raise invalid(f"{address} is not a valid address: {error}") from None
    if url.scheme not in ("http", "https") or not url.hostname:
        kind = "a NATS address" if url.scheme in ("nats", "tls") else "not an HTTP address"
        raise invalid(f"{address} is {kind}; {USE_HTTP}")
    is_loopback = re.fullmatch(r"localhost|::1|127(\.\d+){3}", url.hostname)
    if url.scheme == "http" and (login.needs_tls or (login.is_given and not is_loopback)):
        raise invalid(f"{address} would get the credentials without TLS; use https://")
    prefix = quote(url.path.rstrip("/").removesuffix("/api/v1"), safe="/%:")
    return f"{url.scheme}://{url.netloc}{port}{prefix}"
