"""Prints crates/node/embed/src/tests/golden.jsonl: texts with the reference's vectors.

Run it in the environment of `scripts/python-venv.sh benches/embed/requirements.txt bench-embed`.
"""

import json
import sys
from pathlib import Path

from minilm import Reference, cached_model


def log(days: int, ending: str) -> str:
    entries = (f"On day {day} the ferry left the harbour at dawn." for day in range(days))
    return " ".join([*entries, ending])


TEXTS = [
    "Who approved the harbour budget?",
    "",
    "Crème brûlée für Zoë, 東京の港 🚢\tparse_http_date(); [SEP] again",
    # Over 128 tokens, where tokenizer.json would cut; then over the model's 256.
    log(12, "Then a volcano erupted, and the orchestra played chess among the penguins. " * 4),
    log(30, "This sentence is past the limit."),
]


def main() -> None:
    reference = Reference(Path(sys.argv[1]) if sys.argv[1:] else cached_model())
    rows = zip(TEXTS, reference.tokenize(TEXTS), reference.embed(TEXTS, 1), strict=True)
    for text, tokens, vector in rows:
        rounded = [round(float(value), 6) for value in vector]
        print(json.dumps({"text": text, "tokens": len(tokens), "vector": rounded}))


if __name__ == "__main__":
    main()
