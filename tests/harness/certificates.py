"""A certificate authority of a test's own, by the openssl that is installed."""

import pathlib
import subprocess

DAYS = "60"
# Quick to make.
NEW_KEY = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes")


def openssl(*arguments):
    finished = subprocess.run(["openssl", *map(str, arguments)], capture_output=True, text=True)
    assert finished.returncode == 0, finished.stderr


class Authority:
    """Its own certificate is in `path`."""

    def __init__(self, folder, name="authority"):
        self.folder, self.name = pathlib.Path(folder), name
        self.folder.mkdir(parents=True, exist_ok=True)
        self.path, self.key = str(self.folder / f"{name}.pem"), self.folder / f"{name}.key"
        # Python's default context rejects an authority without it.
        usage = ("-addext", "keyUsage=critical,keyCertSign,cRLSign")
        openssl("req", "-x509", *NEW_KEY, *usage, "-days", DAYS, "-subj", f"/CN={name}", "-keyout", self.key, "-out", self.path)

    def sign(self, name, hosts="DNS:localhost,IP:127.0.0.1", days=DAYS):
        """Path of a file with a new certificate and its key."""
        files = {ending: self.folder / f"{name}.{ending}" for ending in ("key", "csr", "crt", "ext", "pem")}
        openssl("req", *NEW_KEY, "-subj", f"/CN={name}", "-keyout", files["key"], "-out", files["csr"])
        files["ext"].write_text(f"subjectAltName={hosts}\n")
        openssl(
            "x509", "-req", "-in", files["csr"], "-CA", self.path, "-CAkey", self.key, "-CAcreateserial", "-days", days,
            "-extfile", files["ext"], "-out", files["crt"],
        )  # fmt: skip
        files["pem"].write_text(files["crt"].read_text() + files["key"].read_text())
        return str(files["pem"])


class RevocationList:
    """The CRL of an authority, in `path`. It is empty at first."""

    def __init__(self, authority: Authority) -> None:
        self.path, database, config = (authority.folder / f"{authority.name}.{ending}" for ending in ("crl", "index", "cnf"))
        database.touch()
        config.write_text(f"[ca]\ndefault_ca = own\n[own]\ndatabase = {database}\ndefault_md = sha256\ndefault_crl_days = {DAYS}\n")
        self._command = ("ca", "-config", config, "-cert", authority.path, "-keyfile", authority.key)
        self.write()

    def revoke(self, certificate: str) -> None:
        openssl(*self._command, "-revoke", certificate)
        self.write()

    def write(self, *flags: str) -> None:
        openssl(*self._command, "-gencrl", *flags, "-out", new := self.path.with_suffix(".new"))
        new.replace(self.path)
