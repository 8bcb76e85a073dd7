"""Any number of passages with the words and names of real ones, and a provider of their vectors."""

import base64
import hashlib
import json
import random
import re
import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from string import ascii_lowercase
from typing import Any

import numpy as np
from corpora import MULTI_HOP, data_directory, read

CAPITALISED = re.compile(r"\b[A-Z][a-z]{2,}")
# A capitalised word in at most this many real passages is taken for part of a specific name.
RARE = 10
CHARACTERS_MAX = 700
MIXTURE = np.array([1, 0.5, 0.25], dtype=np.float32)


def real_passages() -> list[dict[str, Any]]:
    return [record for collection in MULTI_HOP for record in read(collection, "corpus")]


def passages(count: int) -> list[dict[str, Any]]:
    """Copies of the real passages: each has the first sentence, and two from random passages.

    Rare capitalised words get another ending in each copy. So the number of specific names grows
    with the collection, and common words and names keep their share of the passages.
    """
    real = real_passages()
    words = (set(CAPITALISED.findall(f"{it['title']} {it['text']}")) for it in real)
    frequency = Counter(word for distinct in words for word in distinct)
    sentences = [re.split(r"(?<=[a-z]{2}\.) ", record["text"]) for record in real]
    pool = [sentence for passage in sentences for sentence in passage[1:]]
    chance = random.Random(1)

    def renamed(text: str, copy: int) -> str:
        ending = "".join("x" + ascii_lowercase[int(digit)] for digit in str(copy)) if copy else ""
        return CAPITALISED.sub(lambda it: it[0] + ending * (frequency[it[0]] <= RARE), text)

    def passage(number: int) -> dict[str, Any]:
        copy, row = divmod(number, len(real))
        text = " ".join([sentences[row][0], *chance.sample(pool, 2)])[:CHARACTERS_MAX]
        title = real[row]["title"]
        return {"id": f"p{number}", "title": renamed(title, copy), "text": renamed(text, copy)}

    return [passage(number) for number in range(count)]


@contextmanager
def provider() -> Iterator[str]:
    """The URL of an OpenAI-compatible API whose vectors mix three of WordNet's, chosen by hash."""
    wordnet = np.load(data_directory() / "wordnet" / "embeddings.f16.npy").astype(np.float32)

    def embedding(text: str, encoding: str | None) -> str | list[float]:
        digest = hashlib.blake2b(text.encode(), digest_size=4 * len(MIXTURE)).digest()
        vector = MIXTURE @ wordnet[np.frombuffer(digest, dtype="<u4") % len(wordnet)]
        vector = (vector / np.linalg.norm(vector)).astype("<f4")
        if encoding == "base64":
            return base64.b64encode(vector.tobytes()).decode()
        return list(vector.tolist())

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            request = json.loads(self.rfile.read(int(self.headers["content-length"])))
            data = [
                {"index": index, "embedding": embedding(text, request.get("encoding_format"))}
                for index, text in enumerate(request["input"])
            ]
            body = json.dumps({"data": data}).encode()
            self.send_response(200)
            self.send_header("content-type", "application/json")
            self.send_header("content-length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, format: str, *args: Any) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}/v1"
        finally:
            server.shutdown()
