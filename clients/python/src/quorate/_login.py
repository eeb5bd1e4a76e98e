"""Turns the credentials file and the client's options into the login of each request. No error quotes a secret."""

import json
import os
import ssl
import time
from base64 import b64encode
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, NoReturn, TypedDict, cast

from ._errors import QuorateError, invalid
from ._records import check_options
from ._tokens import TokenFunction, Tokens, checked_token, claims_of, read_token_file
from ._transport import Transport

FilePath = str | os.PathLike[str] | None

NO_CREDENTIALS = "no credentials were given, so pass a credentials file as credentials or in QUORATE_CREDENTIALS"
REMEDY = "create one with `quorate user add NAME --out FILE`"
FILE_OPTIONS = {"token_file": "tokenFile", "cert_file": "certFile", "key_file": "keyFile"}


class LoginOptions(TypedDict, total=False):
    token: str | TokenFunction | None
    token_file: FilePath
    cert_file: FilePath
    key_file: FilePath
    ca_file: FilePath


def checked_options(options: LoginOptions) -> LoginOptions:
    """Returns the options that were given. Their paths are absolute, because the working directory may change."""
    check_options(options, LoginOptions)
    checked = {
        name: each if name == "token" else _path(name, each) for name, each in options.items() if each is not None
    }
    if "token" in checked and not callable(checked["token"]):
        checked["token"] = checked_token("token", checked["token"])
    if "token" in checked and "token_file" in checked:
        raise invalid("only one of token and token_file may be given")
    if "key_file" in checked and "cert_file" not in checked:
        raise invalid("key_file needs a cert_file")
    return cast(LoginOptions, checked)


@dataclass(frozen=True)
class Credentials:
    """What the files and the options said when they were last read."""

    user: str | None
    password: str | None = field(repr=False)
    token: str | None = field(repr=False)
    """The fixed token, if there is one."""
    token_file: str | None
    certificate: tuple[str, ...]
    """The paths of the client certificate and of its key, if there is one."""
    tls: ssl.SSLContext | None


@dataclass(frozen=True)
class Proof:
    """The login of one request. Two are equal if a node would judge them alike."""

    headers: dict[str, str] = field(repr=False)
    certificate_version: object
    token: str | None = field(repr=False)
    tls: ssl.SSLContext | None = field(compare=False)


class Login:
    """Threads share this object without a lock. A race can at worst read the files twice."""

    def __init__(self, path: FilePath, options: LoginOptions) -> None:
        """`options` must come from `checked_options`."""
        has_token = "token" in options or "token_file" in options
        if path and has_token:
            raise invalid("the client takes one login, but got credentials and a token")
        self.path = path or (None if has_token or "cert_file" in options else os.environ.get("QUORATE_CREDENTIALS"))
        self.options = options
        self._version: object = None
        """The version of the certificate's files that is in use."""
        self._tried_version: object = None
        """The latest version that was read, even if it was unusable."""
        self._tokens: Tokens | None = None
        if callable(function := options.get("token")):
            self._tokens = Tokens("the token function", function)
        self._read(None)
        if self.path and not os.path.isabs(self.path):
            # The file is read again later, when the program may have changed its working directory.
            self.path = os.path.join(os.getcwd(), self.path)

    @property
    def needs_tls(self) -> bool:
        return self._credentials.tls is not None

    @property
    def is_given(self) -> bool:
        return bool(self.path or self.options.keys() - {"ca_file"})

    @property
    def is_renewed(self) -> bool:
        """True if the token comes from a function or a token file."""
        return self._tokens is not None

    @property
    def own_token(self) -> str | None:
        """The latest token of the option `token`, which another process cannot read from a file."""
        given = self.options.get("token")
        return self._tokens.latest if self._tokens and callable(given) else cast(str | None, given)

    async def proof(self, transport: Transport, deadline: float) -> Proof:
        """Returns the current login. It may wait for a token until the deadline."""
        if (version := _version(self._credentials.certificate)) != self._tried_version:
            self._tried_version = version
            self.read_again()
        credentials, tokens = self._credentials, self._tokens
        token = await tokens.current(transport, deadline) if tokens else credentials.token
        # An issuer's token can match several users, and the name then chooses one.
        password = credentials.password or (token if token and credentials.user and claims_of(token) else None)
        if password is not None:
            headers = {"Authorization": "Basic " + b64encode(f"{credentials.user}:{password}".encode()).decode()}
        else:
            headers = {"Authorization": f"Bearer {token}"} if token else {}
        return Proof(headers, self._version, token, credentials.tls)

    def refused(self, proof: Proof) -> None:
        """Makes the next proof as fresh as possible."""
        self.read_again()
        if self._tokens:
            self._tokens.refused(proof.token)

    def read_again(self) -> None:
        with suppress(QuorateError):  # A file may be missing or incomplete while it is rotated.
            self._read(self._credentials)

    def explain_refusal(self, message: str, proof: Proof) -> str:
        """Adds the origin of the login to a node's refusal."""
        if not self.is_given:
            return f"the cluster needs a login; {NO_CREDENTIALS}"
        facts = [f"the credentials file is {self.path}"] if self.path else []
        if token_file := self._credentials.token_file:
            facts.append(f"the token file is {token_file}")
        if claims := claims_of(proof.token or ""):
            shown = (f"{name} {json.dumps(claims.get(name))[:200]}" for name in ("iss", "aud", "sub"))
            facts.append(f"the token has {', '.join(shown)}")
            if isinstance(expiry := claims.get("exp"), int | float) and 0 < expiry < 2**32:
                facts.append(f"its expiry is {time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime(expiry))}")
        elif self._credentials.certificate and not proof.headers:
            facts.append(
                f"the node needs --client-ca and a user for the certificate {self._credentials.certificate[0]}"
            )
        return f"{message} ({'; '.join(facts)})" if facts else message

    def _read(self, before: Credentials | None) -> None:
        fields = _read_file(self.path) if self.path else {}
        if "cert_file" in self.options:
            fields.pop("keyFile", None)
        fields |= {FILE_OPTIONS.get(name, name): each for name, each in self.options.items() if not callable(each)}
        certificate = tuple(fields[name] for name in ("certFile", "keyFile") if fields.get(name))
        version = _version(certificate)
        token, token_file = fields.get("token"), fields.get("tokenFile")
        password = None if token or token_file else fields.get("password")
        tls = _tls_context(fields, certificate, self.path)
        if token_file != (before and before.token_file):
            source = partial(read_token_file, token_file or "")
            self._tokens = Tokens("the token file", source, source()) if token_file else None
        self._credentials = Credentials(fields.get("user"), password, token, token_file, certificate, tls)
        self._version = self._tried_version = version


def _path(name: str, given: object, folder: str = "") -> str:
    if not isinstance(given, str | os.PathLike) or not (path := os.fspath(given)):
        raise invalid(f"{name} must be the path of a file, not {'empty' if given == '' else type(given).__name__}")
    if "-----BEGIN" in path or "\n" in path or claims_of(path):
        raise invalid(f"{name} must be the path of a file, not its content")
    return str(Path(folder, path).absolute())


def _read_file(path: object) -> dict[str, Any]:
    """Returns the checked fields of a credentials file, with absolute paths."""
    if str(path).lstrip().startswith("{"):
        raise invalid("credentials must be the path of a file, not its content")
    if not isinstance(path, str | os.PathLike):
        raise invalid(f"credentials must be the path of a file, not {type(path).__name__}")
    name = f"the credentials file {path}"
    try:
        content = json.loads(Path(path).read_bytes())
    except OSError as error:
        raise invalid(f"{name} cannot be read: {error.strerror}") from None
    except ValueError:
        raise invalid(f"{name} is not JSON; {REMEDY}") from None
    match content:
        case {"token": str(), "tokenFile": str()}:
            raise invalid(f"{name} is not valid: only one of token and tokenFile may be given")
        case {"token": str()} | {"user": str(), "password": str()} | {"tokenFile": str()} | {"certFile": str()}:
            known = ("user", "password", "token", "ca", *FILE_OPTIONS.values())
            fields = {each: content[each] for each in known if content.get(each) is not None}
        case _:
            needs = "a user with a password, a token, a tokenFile or a certFile (HTTP takes no NKey)"
            raise invalid(f"{name} needs {needs}; {REMEDY}")
    if "token" in fields:
        fields["token"] = checked_token(f"{name} is not valid: the token", fields["token"])
    if "password" in fields and "user" not in fields:
        raise invalid(f"{name} is not valid: password needs a user")
    if "keyFile" in fields and "certFile" not in fields:
        raise invalid(f"{name} is not valid: keyFile needs a certFile")
    for each in fields.keys() & FILE_OPTIONS.values():
        fields[each] = _path(f"{name} is not valid: {each}", fields[each], os.path.dirname(path))
    return fields


def _tls_context(fields: dict[str, Any], certificate: tuple[str, ...], path: FilePath) -> ssl.SSLContext | None:
    ca_file, ca = fields.get("ca_file"), fields.get("ca") or None
    if not (ca_file or ca or certificate):
        return None
    try:
        tls = ssl.create_default_context(cafile=ca_file, cadata=None if ca_file else ca)
    except ssl.SSLError, TypeError:
        name = f"ca_file {ca_file}" if ca_file else f"the credentials file {path} is not valid: ca"
        raise invalid(f"{name} must be a certificate in PEM format") from None
    except OSError as error:
        raise invalid(f"ca_file {ca_file} cannot be read: {error.strerror}") from None
    tls.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # `ca` may be an intermediate authority.
    if certificate:
        _load_certificate(tls, certificate[0], certificate[-1])
    return tls


def _load_certificate(tls: ssl.SSLContext, cert_file: str, key_file: str) -> None:
    def refuse_password() -> NoReturn:  # OpenSSL would otherwise ask for it on the terminal.
        raise invalid(f"{key_file} holds an encrypted key; decrypt it with openssl pkey -in FILE -out NEW")

    try:
        # The error of `load_cert_chain` does not say which file it concerns.
        for each, label in ((cert_file, "CERTIFICATE"), (key_file, "PRIVATE KEY")):
            if f"{label}-----".encode() not in Path(each).read_bytes():
                raise invalid(f"{each} holds no {label.lower()} in PEM format")
        tls.load_cert_chain(cert_file, key_file, refuse_password)
    except ssl.SSLError as error:
        if error.reason in ("KEY_VALUES_MISMATCH", "NO_CERTIFICATE_ASSIGNED"):
            raise invalid(f"the key in {key_file} does not belong to the first certificate in {cert_file}") from None
        raise invalid(f"the certificate {cert_file} or its key cannot be used: {error.strerror}") from None
    except OSError as error:
        raise invalid(f"{error.filename or cert_file} cannot be read: {error.strerror}") from None


def _version(paths: tuple[str, ...]) -> object:
    """Returns a value that changes when one of the files is replaced."""
    try:
        return [(each.st_ino, each.st_size, each.st_mtime_ns) for each in map(os.stat, paths)]
    except OSError:
        return None
