"""The console of a node in a browser window, and the clients that give it something to show."""

import os
import pathlib
import subprocess
import urllib.parse

from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient, NewTopic
from playwright.sync_api import expect

from harness.load import QUIET, eventually
from harness.node import BINARY
from harness.ports import free_port

WAIT_MS = 60_000
# 2024-02-29 12:00 UTC, and what a topic needs to keep messages of that time.
NOON_MS, FOR_EVER = 1_709_208_000_000, {"retention.ms": "-1"}
QUIET_BROWSER = ["--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update", "--disable-sync"]


def with_console(node, scheme="http"):
    """Starts the node with a console, whose address becomes `node.console`."""
    node.console = node.settings["console.listener"] = f"{scheme}://127.0.0.1:{free_port()}"
    node.start()
    eventually(lambda: " is ready " in node.log_path.read_text())
    return node


def create(address, *names, partitions=1, replicas=1, config=None):
    admin = AdminClient({"bootstrap.servers": address, **QUIET})
    topics = [NewTopic(name, partitions, replicas, config=config or {}) for name in names]
    for created in admin.create_topics(topics, request_timeout=300).values():
        created.result()


def produce(address, topic, messages):
    """Each message has the arguments of `Producer.produce`."""
    producer, errors = Producer({"bootstrap.servers": address, "message.max.bytes": 2**21, **QUIET}), []
    for message in messages:
        producer.produce(topic, **message, on_delivery=lambda error, _: errors.extend([error] if error else []))
    assert producer.flush(WAIT_MS / 1000) == 0 and errors == []


def consumer(address, group, client="reader"):
    own = {"group.id": group, "client.id": client, "enable.auto.commit": False, "heartbeat.interval.ms": 100}
    return Consumer({"bootstrap.servers": address, **own, **QUIET})


def run_in_shell(command):
    """As somebody would who has copied it."""
    script = f'dohle() {{ "$DOHLE" "$@"; }}; {command}'
    environment = {**os.environ, "DOHLE": str(pathlib.Path(BINARY).resolve())}
    done = subprocess.run(["bash", "-c", script], env=environment, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}"


class Console:
    def __init__(self, browser, url, **settings):
        self.url, self.faults = url, []
        self.page = browser.new_context(**{"timezone_id": "UTC", "viewport": {"width": 1280, "height": 800}, **settings}).new_page()
        self.page.set_default_timeout(WAIT_MS)
        self.page.on("pageerror", lambda error: self.faults.append(error.stack))
        self.page.on("console", lambda message: self._note(message.text, "Content Security Policy" in message.text))
        self.page.on("request", lambda request: self._note(request.url, not request.url.removeprefix("blob:").startswith(f"{url}/")))
        self.dialog, self.main = self.page.locator("dialog[open]"), self.page.locator("main")

    def _note(self, text, is_fault):
        if is_fault:
            self.faults.append(text)

    def go(self, page="", **parameters):
        self.page.goto(f"{self.url}/#/{page}?{urllib.parse.urlencode(parameters)}")

    def rows(self, table):
        return self.page.get_by_role("table", name=table, exact=True).locator("tbody tr")

    def column(self, table, number):
        return self.rows(table).locator(f"td:nth-child({number})")

    def figure(self, label):
        return self.page.locator(f".figures dt:text-is('{label}') + dd")

    def press(self, name):
        self.main.get_by_role("button", name=name, exact=True).click()

    def fill(self, **values):
        """Fields by their names, of the dialog if one is open."""
        for name, value in values.items():
            control = (self.dialog if self.dialog.count() else self.main).locator(f"[name={name}]")
            is_select = control.evaluate("control => control.matches('select')")
            control.select_option(value) if is_select else control.fill(str(value))

    def submit(self):
        self.dialog.locator("form button:not([type])").click()

    def change(self, how, name, /, **values):
        """Opens a dialog and fills it. `how` says whether its button does the work, or the command that it shows."""
        self.press(name)
        expect(self.dialog).to_be_visible()
        self.fill(**values)
        if how == "button":
            self.submit()
        else:
            run_in_shell(self.dialog.locator("code").text_content())
            self.page.keyboard.press("Escape")
            self.page.reload()
        expect(self.dialog).to_have_count(0)
