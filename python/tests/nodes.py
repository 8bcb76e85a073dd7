"""Real nodes on loopback."""

import json
import os
import socket
import subprocess
import time

BINARY = os.environ["ENGRAM_BINARY"]
PATIENCE = 60


def wait_until(condition, what):
    end = time.monotonic() + PATIENCE
    while not (value := condition()):
        assert time.monotonic() < end, f"timed out waiting until {what}"
        time.sleep(0.02)
    return value


def engram(*words):
    command = [BINARY, *map(str, words)]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def free_addresses(count):
    """Below the ephemeral ports, which a connection could take while a node is down."""
    found = []
    for port in range(15_000 + os.getpid() % 500 * 10, 21_000):
        with socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
            try:
                tcp.bind(("127.0.0.1", port))
                udp.bind(("127.0.0.1", port))
            except OSError:
                continue
        found.append(f"127.0.0.1:{port}")
        if len(found) == count:
            return found
    raise AssertionError("too few free ports")


class Node:
    def __init__(self, directory, *options, listen=("127.0.0.1:0",) * 3):
        self.directory = directory
        flags = ("listen", "peer-listen", "http-listen")
        ports = [f"--{flag}={address}" for flag, address in zip(flags, listen, strict=True)]
        self.command = [BINARY, "start", f"--data-dir={directory}", *ports, *options]
        self.start()

    def start(self):
        addresses, log = self.directory / "addresses.json", self.directory.with_suffix(".log")
        addresses.unlink(missing_ok=True)
        with log.open("a") as output:
            self.process = subprocess.Popen(self.command, stderr=output)
        try:
            wait_until(lambda: addresses.exists() or self.process.poll() is not None, "it starts")
            assert self.process.poll() is None, log.read_text()
        except BaseException:
            self.kill()
            raise
        self.address = json.loads(addresses.read_text())["client"]

    def kill(self):
        self.process.kill()
        self.process.wait()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()
