"""BERT in numpy, from a folder with the files of a model's repository: a reference without torch."""

import json
import math
from pathlib import Path

import numpy as np
from numpy.typing import NDArray
from tokenizers import Tokenizer

Array = NDArray[np.float32]


def read_tensors(path: Path) -> dict[str, Array]:
    """The float32 tensors of a safetensors file."""
    with path.open("rb") as file:
        length = int.from_bytes(file.read(8), "little")
        header = json.loads(file.read(length))
    data = np.memmap(path, mode="r", offset=8 + length)
    return {
        name.removeprefix("bert."): data[slice(*entry["data_offsets"])]
        .view(np.float32)
        .reshape(entry["shape"])
        for name, entry in header.items()
        if entry.get("dtype") == "F32"
    }


def gelu(x: Array) -> Array:
    erf = np.fromiter(map(math.erf, (x / math.sqrt(2)).ravel().tolist()), np.float32)
    return np.asarray(x * (1 + erf.reshape(x.shape)) / 2, dtype=np.float32)


class Bert:
    def __init__(self, folder: Path, max_tokens: int) -> None:
        self.config = json.loads((folder / "config.json").read_text())
        self.tensors = read_tensors(folder / "model.safetensors")
        self.tokenizer = Tokenizer.from_file(str(folder / "tokenizer.json"))
        self.tokenizer.no_padding()
        self.tokenizer.enable_truncation(max_tokens)

    def linear(self, name: str, x: Array) -> Array:
        return x @ self.tensors[f"{name}.weight"].T + self.tensors[f"{name}.bias"]

    def norm(self, name: str, x: Array) -> Array:
        spread = np.sqrt(x.var(axis=1, keepdims=True) + self.config["layer_norm_eps"])
        x = (x - x.mean(axis=1, keepdims=True)) / spread
        x = x * self.tensors[f"{name}.weight"] + self.tensors[f"{name}.bias"]
        return np.asarray(x, dtype=np.float32)

    def attend(self, name: str, x: Array) -> Array:
        shape = (len(x), self.config["num_attention_heads"], -1)
        query, key, value = (
            self.linear(f"{name}.{part}", x).reshape(shape).transpose(1, 0, 2)
            for part in ("query", "key", "value")
        )
        scores = query @ key.transpose(0, 2, 1) / math.sqrt(query.shape[2])
        weights = np.exp(scores - scores.max(axis=2, keepdims=True))
        mixed = weights / weights.sum(axis=2, keepdims=True) @ value
        return np.asarray(mixed.transpose(1, 0, 2).reshape(x.shape), dtype=np.float32)

    def states(self, text: str, pair: str | None = None) -> Array:
        tokens = self.tokenizer.encode(text, pair)
        x = (
            self.tensors["embeddings.word_embeddings.weight"][tokens.ids]
            + self.tensors["embeddings.token_type_embeddings.weight"][tokens.type_ids]
            + self.tensors["embeddings.position_embeddings.weight"][: len(tokens)]
        )
        x = self.norm("embeddings.LayerNorm", x)
        for number in range(self.config["num_hidden_layers"]):
            layer = f"encoder.layer.{number}"
            mixed = self.attend(f"{layer}.attention.self", x)
            x = x + self.linear(f"{layer}.attention.output.dense", mixed)
            x = self.norm(f"{layer}.attention.output.LayerNorm", x)
            inner = gelu(self.linear(f"{layer}.intermediate.dense", x))
            x = x + self.linear(f"{layer}.output.dense", inner)
            x = self.norm(f"{layer}.output.LayerNorm", x)
        return x

    def embed(self, text: str) -> Array:
        mean = self.states(text).mean(axis=0)
        return np.asarray(mean / np.linalg.norm(mean), dtype=np.float32)

    def score(self, query: str, passage: str) -> float:
        pooled = np.tanh(self.linear("pooler.dense", self.states(query, passage)[:1]))
        return 1 / (1 + math.exp(-self.linear("classifier", pooled).item()))
