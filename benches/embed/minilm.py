"""The built-in model in onnxruntime, with the limit and the pooling of sentence-transformers."""

import os
from pathlib import Path

import numpy as np
import onnxruntime
from numpy.typing import NDArray
from tokenizers import Tokenizer

TOKENS_MAX = 256


def cache() -> Path:
    """The directory that Engram downloads models to."""
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "engram", "models")


def cached_model() -> Path:
    return next(cache().glob("all-MiniLM-L6-v2-*"))


class Reference:
    def __init__(self, folder: Path) -> None:
        onnxruntime.disable_telemetry_events()
        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads = len(os.sched_getaffinity(0))
        self.session = onnxruntime.InferenceSession(
            folder / "onnx" / "model.onnx", options, providers=["CPUExecutionProvider"]
        )
        self.tokenizer = Tokenizer.from_file(str(folder / "tokenizer.json"))
        self.tokenizer.no_padding()
        self.tokenizer.enable_truncation(TOKENS_MAX)

    def tokenize(self, texts: list[str]) -> list[list[int]]:
        return [encoding.ids for encoding in self.tokenizer.encode_batch(texts)]

    def embed(self, texts: list[str], batch: int) -> NDArray[np.float32]:
        """Batches texts of similar length, so that little time goes into padding."""
        tokens = self.tokenize(texts)
        order = sorted(range(len(texts)), key=lambda index: len(tokens[index]))
        batches = [order[start : start + batch] for start in range(0, len(order), batch)]
        vectors = np.concatenate([self.run([tokens[i] for i in rows]) for rows in batches])
        return vectors[np.argsort(order)]

    def run(self, texts: list[list[int]]) -> NDArray[np.float32]:
        ids = np.zeros((len(texts), max(map(len, texts))), dtype=np.int64)
        mask = np.zeros_like(ids)
        for row, text in enumerate(texts):
            ids[row, : len(text)] = text
            mask[row, : len(text)] = 1
        inputs = {"input_ids": ids, "attention_mask": mask, "token_type_ids": np.zeros_like(ids)}
        states = self.session.run(None, inputs)[0]
        sums = (states * mask[:, :, None].astype(np.float32)).sum(axis=1)
        return np.asarray(sums / np.linalg.norm(sums, axis=1, keepdims=True), dtype=np.float32)
