"""Reports a proxy variable that applies to the nodes, because the client ignores it and connects directly.

Such a variable is usually meant for the internet, and a proxy that buffers or cuts long polls would strand messages.
"""

import os
from collections.abc import Sequence
from functools import lru_cache
from urllib.parse import urlsplit

from ._errors import log


def ignored_proxy(urls: Sequence[str]) -> str:
    """Returns a remark for the end of an error message, or the empty text."""
    found = _find(urls)
    return f" (the client connects directly, and ignores {found[0]})" if found else ""


def report_ignored_proxy(urls: Sequence[str]) -> None:
    if found := _find(urls):
        _warn_once(*found)


@lru_cache
def _warn_once(variable: str, hosts: str) -> None:
    # A process warning would be an error under `-W error`. The variable's value may contain a password.
    log.warning("quorate ignores %s and connects directly; add %s to NO_PROXY to silence this", variable, hosts)


def _find(urls: Sequence[str]) -> tuple[str, str] | None:
    """Returns the name of the variable, and the hosts that NO_PROXY does not exempt."""
    for scheme in ("http", "https"):
        names = (f"{scheme}_proxy", f"{scheme.upper()}_PROXY", "all_proxy", "ALL_PROXY")
        if variable := next(filter(os.environ.get, names), None):
            from urllib.request import proxy_bypass  # This import is slow, and rarely needed.

            nodes = [url for url in map(urlsplit, urls) if url.scheme == scheme]
            hosts = [
                url.hostname or "" for url in nodes if not any(map(proxy_bypass, (url.netloc, url.hostname or "")))
            ]
            if hosts:
                return variable, ",".join(dict.fromkeys(hosts))
    return None
