// Reads and writes the records in the calls of `engram.v1.Sync`: a version byte, then postcard, in base64.

const VERSION = 1;
const UNKNOWN = "the node's answer is not a record of this release; reload the page";

export class RecordReader {
  #bytes;
  #place = 0;

  /** @param {string} base64 */
  constructor(base64) {
    this.#bytes = Uint8Array.from(atob(base64), (it) => it.charCodeAt(0));
    if (this.bytes(1)[0] !== VERSION) throw new Error(UNKNOWN);
  }

  /** @param {number} length */
  bytes(length) {
    if (length > this.#bytes.length - this.#place) throw new Error(UNKNOWN);
    return this.#bytes.subarray(this.#place, (this.#place += length));
  }

  unsigned() {
    for (let value = 0n, shift = 0n; ; shift += 7n) {
      const [byte] = this.bytes(1);
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
  }

  number = () => Number(this.unsigned());
  boolean = () => this.variant([() => false, () => true]);
  float = () => new DataView(this.bytes(8).slice().buffer).getFloat64(0, true);
  text = () => new TextDecoder("utf-8", { ignoreBOM: true }).decode(this.bytes(this.number()));

  signed() {
    const zigzag = this.unsigned();
    return (zigzag >> 1n) ^ -(zigzag & 1n);
  }

  /**
   * @template T
   * @param {(() => T)[]} readers One for each variant of an enum, in its order.
   */
  variant(readers) {
    const read = readers[this.number()];
    if (!read) throw new Error(UNKNOWN);
    return read();
  }

  /**
   * @template T
   * @param {() => T} read
   */
  option(read) {
    return this.boolean() ? read() : undefined;
  }

  /**
   * @template T
   * @param {() => T} read
   */
  list(read) {
    const items = [];
    for (let left = this.number(); left > 0; left--) items.push(read());
    return items;
  }

  /** All that has not been read. */
  rest = () => [...this.bytes(this.#bytes.length - this.#place)];
}

/**
 * @param {number} value
 * @returns {number[]}
 */
export const varint = (value) => (value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...varint(value >>> 7)]);

/** @param {number[]} bytes */
export const record = (bytes) => btoa([VERSION, ...bytes].map((it) => String.fromCharCode(it)).join(""));
