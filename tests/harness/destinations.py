"""A real OpenSearch, HBase and HDFS: the sink that writes to each, and what has arrived."""

import base64
import getpass
import subprocess
import urllib.parse

import requests

from harness.node import ROOT
from harness.polling import poll
from harness.ports import free_ports

TIMEOUT_S = 600
PAGE = 10_000


class Destination:
    """Run by the script `name` in tests/servers."""

    def __init__(self, folder):
        self.folder = folder
        self.port = free_ports(4)
        self.address = f"http://127.0.0.1:{self.port}"

    def do(self, command, *arguments):
        subprocess.run([ROOT / "tests/servers" / self.name, command, self.folder, *arguments], check=True)

    def start(self):
        self.do("up", str(self.port))
        return self

    def kill(self):
        self.do("kill")

    def ask(self, method, path, body=None):
        """Asks again while the server is not ready."""

        def send() -> requests.Response:
            answer = requests.request(method, self.address + path, json=body, headers={"Accept": "application/json"}, timeout=TIMEOUT_S)
            if answer.status_code >= 500:
                raise requests.HTTPError(answer.text[:2000])
            assert answer.ok, answer.text[:2000]
            return answer

        return poll(f"{method} {path} succeeds", send, TIMEOUT_S, ignoring=(requests.HTTPError,), pause_s=1)


class OpenSearch(Destination):
    name = "opensearch"

    def create(self, index, **fields):
        """Returns the settings of a sink. Only `fields` can be searched for."""
        mappings = {"dynamic": False, "properties": {name: {"type": kind} for name, kind in fields.items()}}
        self.ask("PUT", f"/{index}", {"settings": {"number_of_replicas": 0}, "mappings": mappings})
        return {"type": "opensearch", "hostNames": self.address, "indexName": index, "indexNameBuilder": "simple", "serializer": "dynamic"}

    def count(self, index):
        self.ask("POST", f"/{index}/_refresh")
        return self.ask("GET", f"/{index}/_count").json()["count"]

    def documents(self, index: str) -> list[dict]:
        """The first page of them."""
        self.ask("POST", f"/{index}/_refresh")
        return [hit["_source"] for hit in self.ask("POST", f"/{index}/_search", {"size": PAGE}).json()["hits"]["hits"]]

    def bodies(self, index):
        self.ask("POST", f"/{index}/_refresh")
        options = "scroll=10m&filter_path=_scroll_id,hits.hits._source"
        page = self.ask("POST", f"/{index}/_search?{options}", {"size": PAGE, "sort": "_doc"}).json()
        while "hits" in page:
            yield from (hit["_source"]["body"] for hit in page["hits"]["hits"])
            page = self.ask("POST", f"/_search/scroll?{options}", {"scroll_id": page["_scroll_id"]}).json()


class HBase(Destination):
    name = "hbase"

    def create(self, table, **family):
        """Returns the settings of a sink."""
        self.ask("PUT", f"/{table}/schema", {"name": table, "ColumnSchema": [{"name": "d", **family}]})
        return {"type": "hbase2", "restGateway": self.address, "table": table, "columnFamily": "d"}

    def row(self, table: str, key: str) -> dict[str, str]:
        [row] = self.ask("GET", f"/{table}/{key}").json()["Row"]
        return {base64.b64decode(cell["column"]).decode(): base64.b64decode(cell["$"]).decode() for cell in row["Cell"]}

    def bodies(self, table):
        scanner = self.ask("PUT", f"/{table}/scanner", {"batch": PAGE}).headers["Location"].removeprefix(self.address)
        while (page := self.ask("GET", scanner)).status_code == 200:
            yield from (base64.b64decode(cell["$"]).decode() for row in page.json()["Row"] for cell in row["Cell"])


class Hdfs(Destination):
    name = "hdfs"

    def file(self, method, path, operation):
        return self.ask(method, f"/webhdfs/v1{urllib.parse.quote(path)}?op={operation}&user.name={getpass.getuser()}")

    def files(self, folder):
        """The lengths of all files below it, by path."""
        found = {}
        for entry in self.file("GET", folder, "LISTSTATUS").json()["FileStatuses"]["FileStatus"]:
            path = f"{folder}/{entry['pathSuffix']}"
            found |= self.files(path) if entry["type"] == "DIRECTORY" else {path: entry["length"]}
        return found

    def content(self, path):
        return self.file("GET", path, "OPEN").content.decode()

    def text(self, pattern):
        """The lines of files of any form, as Hadoop's shell reads them."""
        command = [ROOT / "tests/servers/hdfs", "dfs", self.folder, "-text", pattern]
        return subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout.decode().splitlines()
