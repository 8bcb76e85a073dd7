"""Prints crates/node/embed/src/tests/published.jsonl, from the models that Engram has downloaded.

Run it in the environment of `scripts/python-venv.sh benches/embed/requirements.txt bench-embed`.
"""

import json

from bert import Bert
from golden import TEXTS
from minilm import cache
from tokenizers import Tokenizer

HUB = cache() / "hub"
QUESTION, _, MIXED, _, LONG = TEXTS
# From each model's card: the token limit, and the prefixes of queries and of documents.
EMBEDDERS = {
    "intfloat/e5-small-v2": (512, "query: ", "passage: "),
    "sentence-transformers/paraphrase-multilingual-MiniLM-L12-v2": (128, "", ""),
}
PASSAGES = ["The council approved the harbour budget in May.", "The ferry left at dawn.", LONG * 2]
TOKENIZER = "openai-community/gpt2"


def emit(kind: str, **fields: object) -> None:
    print(json.dumps({"kind": kind, **fields}))


def main() -> None:
    for model, (max_tokens, query, document) in EMBEDDERS.items():
        bert = Bert(HUB / model, max_tokens)
        for text in (QUESTION, MIXED, LONG):
            is_query = text == QUESTION
            vector = bert.embed((query if is_query else document) + text)
            rounded = [round(float(value), 6) for value in vector]
            emit("vector", model=model, is_query=is_query, text=text, vector=rounded)
    reranker = Bert(HUB / "cross-encoder/ms-marco-MiniLM-L6-v2", 512)
    for passage in PASSAGES:
        emit("score", query=QUESTION, passage=passage, score=reranker.score(QUESTION, passage))
    tokenizer = Tokenizer.from_file(str(HUB / TOKENIZER / "tokenizer.json"))
    for text in (QUESTION, MIXED):
        emit("count", model=TOKENIZER, text=text, tokens=len(tokenizer.encode(text)))


if __name__ == "__main__":
    main()
