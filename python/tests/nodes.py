"""Real nodes on loopback."""

import contextlib
import json
import os
import signal
import socket
import subprocess
import threading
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
    worker = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
    for port in range(15_000 + worker % 4 * 1_500 + os.getpid() % 100 * 10, 21_000):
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

    def freeze(self):
        """Its threads go on answering until one of them has run and taken the signal."""
        self.process.send_signal(signal.SIGSTOP)
        _, status = os.waitpid(self.process.pid, os.WUNTRACED)
        assert os.WIFSTOPPED(status), "the node has ended"

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()


def wait_until_formed(nodes):
    def sees_all(node):
        options = ["--output=json", f"--endpoint={node.address}", "--deadline=60s"]
        listed = json.loads(engram("cluster", "nodes", *options))["nodes"]
        return [(it["votes"], it["liveness"]) for it in listed] == [(True, "alive")] * len(nodes)

    wait_until(lambda: all(map(sees_all, nodes)), "all nodes vote and see each other")


def start_cluster(stack, directory):
    """Returns three voting nodes, and the options with which the command line reaches them."""
    ports = free_addresses(9)
    nodes = [stack.enter_context(Node(directory / "0", listen=ports[:3]))]
    for n in (1, 2):
        node = Node(directory / str(n), f"--join={ports[1]}", listen=ports[3 * n : 3 * n + 3])
        nodes.append(stack.enter_context(node))
    everywhere = ["--endpoint=" + ",".join(ports[::3]), "--deadline=60s"]
    wait_until_formed(nodes)
    return nodes, everywhere


class Relay:
    """Passes connections to a node. On demand it cuts one instead of passing on an answer."""

    def __init__(self, target):
        host, port = target.split(":")
        self.target = (host, int(port))
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        self.answers_to_lose = 0
        self.closes_after_loss = False
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError), self.listener:
            while True:
                client, node = self.listener.accept()[0], socket.create_connection(self.target)
                for ends in ((client, node, False), (node, client, True)):
                    threading.Thread(target=self.pump, args=ends, daemon=True).start()

    def pump(self, source, sink, is_from_node):
        with contextlib.suppress(OSError), source, source.makefile("rb") as reader:
            for frame, is_data in frames_of_node(reader) if is_from_node else chunks(reader):
                if is_data and self.answers_to_lose:
                    self.answers_to_lose -= 1
                    if self.closes_after_loss:
                        self.close()
                    break
                sink.sendall(frame)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)

    def close(self):
        with contextlib.suppress(OSError):
            self.listener.shutdown(socket.SHUT_RDWR)


def chunks(reader):
    while chunk := reader.read1():
        yield chunk, False


def frames_of_node(reader):
    """Yields each frame of either protocol, and whether it holds an answer."""
    if reader.peek(1)[:1] == b"\xe5":
        yield reader.read(12), False
        while len(header := reader.read(5)) == 5:
            yield header + reader.read(int.from_bytes(header[1:])), header[0] == 0
    else:
        while len(header := reader.read(9)) == 9:
            yield header + reader.read(int.from_bytes(header[:3])), header[3] == 0
