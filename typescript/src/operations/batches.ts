import { stringify } from "../json.js";
import { BATCH_CHARACTERS_MAX } from "../limits.js";

export type Many<T> = Iterable<T> | AsyncIterable<T>;

/** Groups items into requests. A request must not have a key twice, so a repetition starts the next one. */
export async function* batchesOf<T, U>(
  items: Many<T>,
  countMax: number,
  prepare: (item: T) => U,
  keyOf?: (item: U) => string,
  charactersMax = BATCH_CHARACTERS_MAX,
): AsyncGenerator<U[], void> {
  let [batch, keys, size] = [[] as U[], new Set<string>(), 0];
  for await (const given of items) {
    const item = prepare(given);
    const [length, key] = [stringify(item).length, keyOf?.(item)];
    const isFull = batch.length === countMax || size + length > charactersMax;
    if (batch.length > 0 && (isFull || (key !== undefined && keys.has(key)))) {
      yield batch;
      [batch, keys, size] = [[], new Set(), 0];
    }
    batch.push(item);
    size += length;
    if (key !== undefined) keys.add(key);
  }
  if (batch.length > 0) yield batch;
}
