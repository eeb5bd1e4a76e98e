"""Reads the nodes' addresses and the credentials file. No error quotes anything that may be a secret."""

import json
import os
import re
import ssl
from base64 import b64encode
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from datetime import timedelta
from pathlib import Path
from urllib.parse import quote, urlsplit

from ._errors import invalid

Servers = str | Sequence[str] | None
CredentialsPath = str | os.PathLike[str] | None

USE_HTTP = "give the nodes' HTTP addresses (port 8222 by default) as servers or in QUORATE_HTTP_NODES"
DEV_CLUSTER = "http://127.0.0.1:8222,http://127.0.0.1:8223,http://127.0.0.1:8224"


@dataclass(frozen=True)
class Login:
    headers: dict[str, str] = field(default_factory=dict, repr=False)
    tls: ssl.SSLContext | None = None


def read_login(path: CredentialsPath) -> Login:
    if not path:
        return Login()
    if str(path).lstrip().startswith("{"):
        raise invalid("credentials must be the path of a file, not its content")
    if not isinstance(path, str | os.PathLike):
        raise invalid(f"credentials must be the path of a file, not {type(path).__name__}")
    name, remedy = f"the credentials file {path}", "create one with `quorate user add NAME --out FILE`"
    try:
        fields = json.loads(Path(path).read_bytes())
    except OSError as error:
        raise invalid(f"{name} cannot be read: {error.strerror}") from None
    except ValueError:
        raise invalid(f"{name} is not JSON; {remedy}") from None
    match fields:
        case {"token": str(token)}:
            if not re.fullmatch(r"[ -~]*", token.strip()):
                raise invalid(f"{name} is not valid: the token contains a line break or a character that is not ASCII")
            authorization = f"Bearer {token.strip()}"
        case {"user": str(user), "password": str(password)}:
            authorization = "Basic " + b64encode(f"{user}:{password}".encode()).decode()
        case _:
            raise invalid(f"{name} needs a user with a password, or a token (HTTP takes no NKey); {remedy}")
    try:
        tls = ssl.create_default_context(cadata=fields["ca"]) if fields.get("ca") else None
    except ssl.SSLError, TypeError:
        raise invalid(f"{name} is not valid: ca must be a certificate in PEM format") from None
    if tls:
        tls.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # `ca` may be an intermediate authority.
    return Login({"Authorization": authorization}, tls)


def node_urls(servers: Servers, login: Login) -> list[str]:
    if servers is None:
        # A credentials file has only NATS addresses, and its secret must not go to a guessed address.
        default = "" if login.headers else DEV_CLUSTER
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
        url = urlsplit(address if "://" in address else f"{'https' if login.tls else 'http'}://{address}")
        port = ":8222" if url.port is None and "://" not in address else ""
    except ValueError as error:
        raise invalid(f"{address} is not a valid address: {error}") from None
    if url.scheme not in ("http", "https") or not url.hostname:
        kind = "a NATS address" if url.scheme in ("nats", "tls") else "not an HTTP address"
        raise invalid(f"{address} is {kind}; {USE_HTTP}")
    is_loopback = re.fullmatch(r"localhost|::1|127(\.\d+){3}", url.hostname)
    if url.scheme == "http" and (login.tls or (login.headers and not is_loopback)):
        raise invalid(f"{address} would get the credentials without TLS; use https://")
    prefix = quote(url.path.rstrip("/").removesuffix("/api/v1"), safe="/%:")
    return f"{url.scheme}://{url.netloc}{port}{prefix}"
