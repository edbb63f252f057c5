"""A real object store (MinIO) with one bucket. Its client here is curl, which signs requests by itself."""

import hashlib
import os
import pathlib
import shutil
import subprocess
import urllib.parse
from xml.etree import ElementTree

from harness.node import ROOT
from harness.polling import poll
from harness.ports import free_port

BUCKET = "logs"
START_TIMEOUT_S = 600


class Store:
    """With an `authority`, it speaks TLS."""

    def __init__(self, folder, authority=None):
        self.folder, self.authority = folder, authority
        self.port = free_port()
        self.address = f"{'https' if authority else 'http'}://127.0.0.1:{self.port}"
        self.key, self.secret = "owner", "first/secret+"
        self.process = None

    def start(self):
        self.folder.mkdir(parents=True, exist_ok=True)
        if self.authority:
            (self.folder / "certs").mkdir(exist_ok=True)
            signed = pathlib.Path(self.authority.sign("store"))
            for name, ending in [("public.crt", ".crt"), ("private.key", ".key")]:
                shutil.copy(signed.with_suffix(ending), self.folder / "certs" / name)
        environment = {**os.environ, "MINIO_ROOT_USER": self.key, "MINIO_ROOT_PASSWORD": self.secret}
        with open(self.folder / "log", "ab") as log:
            command = [ROOT / "tests/servers/minio", "run", self.folder, str(self.port)]
            self.process = subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        poll(
            "the bucket exists",
            lambda: b"BucketAlreadyOwnedByYou" in self._ask(BUCKET, "-X", "PUT", check=False),
            START_TIMEOUT_S,
            explain=(self.folder / "log").read_text,
            pause_s=0.1,
            process=self.process,
        )
        return self

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def objects(self):
        """Contents by name."""
        names = [key.text for key in ElementTree.fromstring(self._ask(BUCKET)).findall(".//{*}Key")]
        return {name: self._ask(f"{BUCKET}/{urllib.parse.quote(name)}") for name in names}

    def sizes(self, prefix=""):
        """Sizes by name, of any number of objects."""
        found = {}
        while True:
            after = f"&start-after={urllib.parse.quote(max(found), safe='')}" if found else ""
            page = ElementTree.fromstring(self._ask(f"{BUCKET}?list-type=2&prefix={urllib.parse.quote(prefix, safe='')}{after}"))
            found |= {entry.findtext("{*}Key"): int(entry.findtext("{*}Size")) for entry in page.findall("{*}Contents")}
            if page.findtext("{*}IsTruncated") != "true":
                return found

    def get(self, name):
        return self._ask(f"{BUCKET}/{urllib.parse.quote(name)}")

    def put(self, name, content):
        path = self.folder / "upload"
        path.write_bytes(content)
        # Debian 12's curl does not send the hash of the payload.
        unsigned = ["-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
        self._ask(f"{BUCKET}/{urllib.parse.quote(name)}", "-X", "PUT", *unsigned, "--data-binary", f"@{path}")

    def delete(self, name):
        self._ask(f"{BUCKET}/{urllib.parse.quote(name)}", "-X", "DELETE")

    def enable_versioning(self):
        body = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        headers = ["-H", f"x-amz-content-sha256: {hashlib.sha256(body.encode()).hexdigest()}", "-H", "Content-Type: application/xml"]
        self._ask(f"{BUCKET}?versioning=", "-X", "PUT", *headers, "-d", body)

    def temporary_keys(self):
        """The text of a credentials file. They last for 15 minutes, which is the least that can be had."""
        answer = ElementTree.fromstring(self._ask("", "-d", "Action=AssumeRole&Version=2011-06-15&DurationSeconds=900", service="sts"))
        names = {"aws_access_key_id": "AccessKeyId", "aws_secret_access_key": "SecretAccessKey", "aws_session_token": "SessionToken"}
        return "[default]\n" + "".join(f"{key} = {answer.findtext('.//{*}' + name)}\n" for key, name in names.items())

    def _ask(self, path, *options, service="s3", check=True):
        signed = ["--aws-sigv4", f"aws:amz:us-east-1:{service}", "--user", f"{self.key}:{self.secret}"]
        signed += ["--cacert", self.authority.path] if self.authority else []
        command = ["curl", "-sS", "--noproxy", "*", "--fail-with-body", *signed, *options, f"{self.address}/{path}"]
        finished = subprocess.run(command, capture_output=True, check=False)
        assert finished.returncode == 0 or not check, finished
        return finished.stdout
