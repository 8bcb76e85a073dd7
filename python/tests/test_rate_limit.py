"""Under a provider's rate limit, writes of many texts finish and no text is paid for twice."""

import asyncio
import contextlib
import json
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

import engram_graph
from engram_graph._client import client
from engram_graph._client.status import AttemptFailed, broken
from engram_graph._operations import batches, importer
from mcp_support import call, stdio
from nodes import PATIENCE, wait_until

ALLOWANCE = 40
TEXTS = [f"entry {number} " + "was checked and filed at the office " * 30 for number in range(60)]


class Provider(ThreadingHTTPServer):
    """Embeds ALLOWANCE texts, then refuses for `pause` seconds, and then has no limit."""

    def __init__(self, pause: int) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.pause = pause
        self.opens: float | None = None
        self.billed: list[str] = []
        self.lock = threading.Lock()

    def takes(self, texts: list[str]) -> bool:
        with self.lock:
            if len(self.billed) + len(texts) > ALLOWANCE:
                self.opens = self.opens or time.monotonic() + self.pause
                if time.monotonic() < self.opens:
                    return False
            self.billed += [it for it in texts if it != "probe"]
            return True


class Handler(BaseHTTPRequestHandler):
    server: Provider

    def do_POST(self) -> None:
        texts = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["input"]
        data = [{"index": index, "embedding": [len(it), 1]} for index, it in enumerate(texts)]
        is_taken = self.server.takes(texts)
        body = json.dumps({"data": data} if is_taken else {"error": "slow down"}).encode()
        self.send_response(200 if is_taken else 429)
        self.send_header("Retry-After", str(self.server.pause))
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: object) -> None:
        pass


@contextlib.contextmanager
def limited(directory: Path, pause: int) -> Iterator[Provider]:
    with Provider(pause) as provider:
        url = f"http://127.0.0.1:{provider.server_port}/v1"
        settings = f'[embedders.mock]\nurl = "{url}"\nmodel = "mock"\nbatch_texts = 8\n'
        (directory / "engram.toml").write_text(settings)
        threading.Thread(target=provider.serve_forever, args=[0.02]).start()
        try:
            yield provider
        finally:
            provider.shutdown()
    assert len(provider.billed) == len(set(provider.billed))


def use_up_the_timeout_at_each_refusal(monkeypatch: pytest.MonkeyPatch) -> None:
    """The client's clock jumps, so no real timeout has to be shorter than the pause."""
    skipped, create = 0.0, AttemptFailed.__init__

    def fail(failure: AttemptFailed, error: engram_graph.EngramError, **more: Any) -> None:
        nonlocal skipped
        skipped += 10 * PATIENCE * (error.code == "EMBEDDER_BUSY")
        create(failure, error, **more)

    monkeypatch.setattr(AttemptFailed, "__init__", fail)
    clock = SimpleNamespace(monotonic=lambda: time.monotonic() + skipped)
    for module in (client, importer):
        monkeypatch.setattr(module, "time", clock)


@pytest.mark.parametrize("is_import", [False, True])
def test_a_pause_may_be_longer_than_the_timeout(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_import: bool
) -> None:
    use_up_the_timeout_at_each_refusal(monkeypatch)
    with (
        limited(tmp_path, 6) as provider,
        engram_graph.connect(tmp_path, timeout=PATIENCE) as database,
    ):
        space = database.space("s", create=True, embedder="mock")
        if is_import:
            space.remember_many({"id": it[:9], "content": it} for it in TEXTS)
        else:
            space.add_many(TEXTS)
        assert space.count() == len(provider.billed) == len(TEXTS)
        assert provider.opens is not None


def test_a_batch_that_was_paid_for_is_stored_although_its_stream_ends(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def memories() -> Iterator[dict[str, Any]]:
        # One batch, which takes several log entries.
        for it in TEXTS[: batches.EMBEDDED_ITEMS_MAX]:
            yield {"id": it[:9], "content": it, "properties": {"filler": "x" * 250_000}}
        wait_until(space.count, "the first entry is stored")
        raise InterruptedError

    monkeypatch.setattr(batches, "BATCH_BYTES_MAX", 16 << 20)
    with (
        limited(tmp_path, 3600) as provider,
        engram_graph.connect(tmp_path, timeout=PATIENCE) as database,
    ):
        space = database.space("s", create=True, embedder="mock")
        with pytest.raises(InterruptedError):
            space.remember_many(memories())
        wait_until(lambda: space.count() == len(provider.billed), "the batch is stored")


def test_a_stored_batch_is_not_paid_for_again_when_the_cache_misses(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    memories = [{"id": it[:9], "content": it} for it in TEXTS[:8]]

    def lose_the_acknowledgement(*_: object) -> None:
        monkeypatch.undo()
        # Stands for a lookup that is slow, or that reaches a replica which is behind.
        for memory in memories:
            space.forget(memory["id"])
        raise broken("the node", "the acknowledgement was lost")

    monkeypatch.setattr(importer.Importer, "_accept", lose_the_acknowledgement)
    with (
        limited(tmp_path, 3600) as provider,
        engram_graph.connect(tmp_path, timeout=PATIENCE) as database,
    ):
        space = database.space("s", create=True, embedder="mock")
        space.remember_many(memories)
        assert (space.count(), len(provider.billed)) == (0, len(memories))


def test_a_repeated_batch_waits_for_its_earlier_attempt(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    first_arrived, second_arrived = threading.Event(), threading.Event()
    send, takes = importer.Importer.send, Provider.takes
    abandoned = []

    async def abandon_the_first_stream(sender: importer.Importer, batch: batches.Batch) -> None:
        await send(sender, batch)
        if not abandoned:
            # The node does not learn that this stream is dead, and goes on with its batch.
            assert first_arrived.wait(PATIENCE)
            abandoned.append(sender._stream)
            sender._stream, sender._sent = None, 0

    def hold_the_first_batch(provider: Provider, texts: list[str]) -> bool:
        if TEXTS[0] in texts:
            first_arrived.set()
            assert second_arrived.wait(PATIENCE)
        elif TEXTS[8] in texts:
            second_arrived.set()
        return takes(provider, texts)

    monkeypatch.setattr(batches, "EMBEDDED_ITEMS_MAX", 8)
    monkeypatch.setattr(importer.Importer, "send", abandon_the_first_stream)
    monkeypatch.setattr(Provider, "takes", hold_the_first_batch)
    with (
        limited(tmp_path, 3600) as provider,
        engram_graph.connect(tmp_path, timeout=PATIENCE) as database,
    ):
        space = database.space("s", create=True, embedder="mock")
        space.remember_many({"id": it[:9], "content": it} for it in TEXTS[:16])
        assert space.count() == len(provider.billed) == 16
        for stream in abandoned:
            assert stream is not None
            stream.cancel()


def test_a_pause_that_is_too_long_is_reported(tmp_path: Path) -> None:
    with limited(tmp_path, 3600) as provider, engram_graph.connect(tmp_path) as database:
        space = database.space("s", create=True, embedder="mock")
        with pytest.raises(engram_graph.ExhaustedError, match="rate limit") as raised:
            space.add_many(TEXTS)
        assert raised.value.retry_after > client.EMBEDDER_PAUSE_MAX_SECONDS
        assert 0 < space.count() == len(provider.billed) <= ALLOWANCE


def test_a_long_note_is_remembered_over_mcp(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with stdio(tmp_path, "--space", "s") as server:
            remembered = await call(server, "remember", text="\n\n".join(TEXTS))
            assert remembered["chunks"] == len(TEXTS)

    with limited(tmp_path, 6) as provider:
        with engram_graph.connect(tmp_path) as database:
            database.space("s", create=True, embedder="mock")
        asyncio.run(scenario())
        assert provider.opens is not None
