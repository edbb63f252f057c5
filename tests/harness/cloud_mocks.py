"""Loopback stand-ins for the services of the clouds: S3, AWS's STS and metadata service, Google Cloud Storage, and Azure Blob Storage."""

import configparser
import contextlib
import datetime
import email.utils
import http.server
import itertools
import json
import re
import select
import socket
import threading
import time
import urllib.parse
from email.message import Message
from typing import NamedTuple

from harness.ports import free_port
from harness.store import Store

Response = tuple[int, dict[str, str], bytes]
AZURE_TOKEN = "managed-identity-token"


class Request(NamedTuple):
    method: str
    path: str
    query: dict[str, str]
    headers: Message
    body: bytes


class Mock(http.server.ThreadingHTTPServer):
    request_queue_size = 256
    # Added to every request.
    delay_s = 0.0

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", free_port()), _Handler)
        self.address = f"http://127.0.0.1:{self.server_port}"
        self.requests: list[Request] = []
        self.lock = threading.Lock()
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()

    def respond(self, request: Request) -> Response:
        raise NotImplementedError


class _Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Mock

    def serve(self) -> None:
        url, body = urllib.parse.urlsplit(self.path), self.rfile.read(int(self.headers.get("Content-Length", 0)))
        request = Request(self.command, urllib.parse.unquote(url.path), dict(urllib.parse.parse_qsl(url.query)), self.headers, body)
        time.sleep(self.server.delay_s)
        with self.server.lock:
            self.server.requests.append(request)
            status, headers, body = self.server.respond(request)
        self.send_response(status)
        for name, value in (headers | {"Content-Length": str(len(body))}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(b"" if self.command == "HEAD" else body)

    do_GET = do_PUT = do_POST = do_DELETE = do_HEAD = serve

    def do_CONNECT(self) -> None:
        assert isinstance(self.server, Tunnel)
        self.server.requests.append(Request(self.command, self.path, {}, self.headers, b""))
        self.close_connection = True
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.server.target)) as upstream:
            self.wfile.write(b"HTTP/1.1 200 Connection established\r\n\r\n")
            other = {self.connection: upstream, upstream: self.connection}
            while data := (ready := select.select(list(other), [], [])[0][0]).recv(1 << 16):
                other[ready].sendall(data)

    def log_message(self, format: str, *args: object) -> None:
        pass


class Tunnel(Mock):
    """An HTTPS proxy that connects to one port on loopback, whatever it is asked for."""

    def __init__(self, target: int) -> None:
        self.target = target
        super().__init__()


class AwsRoles(Mock):
    """Gives temporary keys of a real store for the web identity `token`, and to the instance. They are due for renewal at once."""

    token = "web-identity-token"

    def __init__(self, store: Store) -> None:
        keys = configparser.ConfigParser(interpolation=None)
        keys.read_string(store.temporary_keys())
        self.id, self.secret, self.session = keys["default"].values()
        super().__init__()

    def respond(self, request: Request) -> Response:
        expiration = (datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=60)).strftime("%Y-%m-%dT%H:%M:%SZ")
        keys = {"AccessKeyId": self.id, "SecretAccessKey": self.secret, "Expiration": expiration}
        if request.query.get("Action") == "AssumeRoleWithWebIdentity":
            if request.query["WebIdentityToken"] != self.token:
                return 400, {}, b"<ErrorResponse><Error><Code>InvalidIdentityToken</Code></Error></ErrorResponse>"
            text = "".join(f"<{name}>{value}</{name}>" for name, value in (keys | {"SessionToken": self.session}).items())
            for element in ("Credentials", "AssumeRoleWithWebIdentityResult", "AssumeRoleWithWebIdentityResponse"):
                text = f"<{element}>{text}</{element}>"
            return 200, {}, text.encode()
        if (request.method, request.path) == ("PUT", "/latest/api/token"):
            return 200, {}, b"session"
        if request.headers["X-aws-ec2-metadata-token"] != "session":
            return 401, {}, b""
        return 200, {}, b"role" if request.path.endswith("/") else json.dumps(keys | {"Token": self.session}).encode()


class _Objects(Mock):
    """One bucket in memory. Signatures are not checked."""

    page_size = 2

    def __init__(self) -> None:
        self.objects: dict[str, tuple[str, bytes]] = {}
        self.versions = itertools.count(1)
        super().__init__()

    def access(self, request: Request, expected: str | None, conflict: int) -> Response:
        """`expected` is the version that a write demands; "0" if there must be none."""
        name = request.path[1:].partition("/")[2]
        version, content = self.objects.get(name, ("0", b""))
        if request.method == "PUT":
            if expected not in (None, version):
                return conflict, {}, b""
            version, _ = self.objects[name] = (str(next(self.versions)), request.body)
        headers = {"ETag": version, "x-goog-generation": version, "Last-Modified": email.utils.formatdate(usegmt=True)}
        if version == "0":
            return 404, {}, b""
        if request.method == "DELETE":
            del self.objects[name]
        if request.method in ("PUT", "DELETE"):
            return 200, headers, b""
        if not request.headers["Range"]:
            return 200, headers, content
        first, last = request.headers["Range"].removeprefix("bytes=").split("-")
        start = int(first) if first else max(len(content) - int(last), 0)
        end = min(int(last) + 1, len(content)) if first and last else len(content)
        return 206, headers | {"Content-Range": f"bytes {start}-{end - 1}/{len(content)}"}, content[start:end]

    def page(self, query: dict[str, str], start: str, token: str | None) -> tuple[list[tuple[str, int]], list[str], str]:
        """Names with their sizes, folders, and the token of the next page if there is one. The first page is empty, as any page may be."""
        prefix, start = query.get("prefix", ""), bytes.fromhex(token.removeprefix("+/=")).decode() if token else start
        names = {name for name in self.objects if name.startswith(prefix) and name >= start}
        deep = {name for name in names if "delimiter" in query and "/" in name[len(prefix) :]}
        folders = {name[: name.index("/", len(prefix)) + 1] for name in deep}
        entries, count = sorted(names - deep | folders), self.page_size if token else 0
        objects = [(name, len(self.objects[name][1])) for name in entries[:count] if name not in folders]
        return objects, sorted(folders & set(entries[:count])), f"+/={entries[count].encode().hex()}" if entries[count:] else ""

    def list_objects_v2(self, query: dict[str, str]) -> Response:
        objects, folders, token = self.page(query, query.get("start-after", "") + "\0", query.get("continuation-token"))
        modified = f"<LastModified>{datetime.datetime.now(datetime.UTC).isoformat()}</LastModified>"
        text = "".join(f"<Contents><Key>{name}</Key><Size>{size}</Size>{modified}</Contents>" for name, size in objects)
        text += f"<IsTruncated>true</IsTruncated><NextContinuationToken>{token}</NextContinuationToken>" if token else ""
        text += "".join(f"<CommonPrefixes><Prefix>{name}</Prefix></CommonPrefixes>" for name in folders)
        return 200, {}, f"<ListBucketResult>{text}</ListBucketResult>".encode()


class S3Bucket(_Objects):
    has_if_match = True

    def settings(self) -> dict[str, str]:
        options = {"url": "s3://bucket/prefix", "endpoint": self.address, "access.key.id": "id", "secret.access.key": "secret"}
        return {f"remote.log.storage.{name}": value for name, value in options.items()}

    def respond(self, request: Request) -> Response:
        if "list-type" in request.query:
            return self.list_objects_v2(request.query)
        if request.headers["If-Match"] and not self.has_if_match:
            return 501, {}, b"<Error><Code>NotImplemented</Code></Error>"
        return self.access(request, "0" if request.headers["If-None-Match"] == "*" else request.headers["If-Match"], 412)


class GoogleStorage(_Objects):
    """It also exchanges the `token` of a federated identity at `/token`, and the result at `/impersonate`."""

    token = "external-token"

    def respond(self, request: Request) -> Response:
        if request.path == "/token":
            if dict(urllib.parse.parse_qsl(request.body.decode()))["subject_token"] != self.token:
                return 400, {}, b'{"error": "invalid_grant"}'
            return 200, {}, b'{"access_token": "ey-federated", "expires_in": "3600"}'
        if request.path == "/impersonate" and request.headers["Authorization"] == "Bearer ey-federated":
            return 200, {}, b'{"accessToken": "ey-account"}'
        if not request.headers.get("Authorization", "").startswith("Bearer ey"):
            return 401, {}, b""
        if "list-type" not in request.query:
            return self.access(request, request.headers["x-goog-if-generation-match"], 412)
        return self.list_objects_v2(request.query)


class AzureBlobs(_Objects):
    """It also serves the token of a managed identity, at `/identity`."""

    def respond(self, request: Request) -> Response:
        if request.path == "/identity":
            return 200, {}, json.dumps({"access_token": AZURE_TOKEN, "expires_on": str(int(time.time()) + 3600)}).encode()
        has_signature = request.query.get("sig") == "hidden+/="
        if not has_signature and not request.headers.get("Authorization", "").startswith(("SharedKey account:", f"Bearer {AZURE_TOKEN}")):
            return 403, {}, b""
        if request.headers.get("Range", "").startswith("bytes=-"):
            return 400, {}, b""
        if request.query.get("comp") == "batch":
            (path,) = re.findall(r"DELETE ([^?\s]+)", request.body.decode())
            status, _, _ = self.access(request._replace(method="DELETE", path=urllib.parse.unquote(path)), None, 0)
            part = f"Content-Type: application/http\r\nContent-ID: 0\r\n\r\nHTTP/1.1 {202 if status == 200 else status} -\r\nx-ms-version: 1\r\n\r\n"
            return 202, {"Content-Type": "multipart/mixed; boundary=part"}, f"--part\r\n{part}\r\n--part--\r\n".encode()
        if request.query.get("comp") != "list":
            is_new = request.headers["If-None-Match"] == "*"
            return self.access(request, "0" if is_new else request.headers["If-Match"], 409 if is_new else 412)
        objects, folders, token = self.page(request.query, request.query.get("startFrom", ""), request.query.get("marker"))
        common = (
            f"<Last-Modified>{email.utils.formatdate(usegmt=True)}</Last-Modified><Content-Type>application/octet-stream</Content-Type>"
        )
        text = "".join(
            f"<Blob><Name>{name}</Name><Properties>{common}<Content-Length>{size}</Content-Length></Properties></Blob>"
            for name, size in objects
        )
        text += "".join(f"<BlobPrefix><Name>{name}</Name></BlobPrefix>" for name in folders)
        return 200, {}, f"<EnumerationResults><Blobs>{text}</Blobs><NextMarker>{token}</NextMarker></EnumerationResults>".encode()
