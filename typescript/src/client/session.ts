// The log positions that a client has read or written, for reads with session consistency.

import type { PartitionPosition, SessionToken } from "../api.js";
import { fromBase64, toBase64 } from "../json.js";

export class Session {
  readonly #positions = new Map<number, PartitionPosition>();

  merge(token: SessionToken): void {
    for (const { partition, sequence, overlay } of token.positions) {
      const known = this.#positions.get(partition) ?? { sequence, overlay };
      this.#positions.set(partition, {
        partition,
        sequence: sequence > known.sequence ? sequence : known.sequence,
        overlay: joinOverlays(known.overlay, overlay),
      });
    }
  }

  get token(): SessionToken {
    return { positions: [...this.#positions.values()] };
  }
}

// An overlay is an engram.log.v1.OverlayContext as protobuf: lists of dots, each an actor and a number.
const FLOOR_KEY = 0x0a;
const ABOVE_KEY = 0x12;
const ACTOR_KEY = 0x0a;
const NUMBER_KEY = 0x10;

/** The union of two sets of local changes: per actor, all up to a floor, and single ones above it. */
export function joinOverlays(first: string, second: string): string {
  if (!first || !second || first === second) return first || second;
  const actors = new Map<string, { floor: bigint; above: Set<bigint> }>();
  for (const [key, dot] of [first, second].flatMap((it) => fieldsOf(fromBase64(it)))) {
    if (typeof dot === "bigint" || (key !== FLOOR_KEY && key !== ABOVE_KEY)) continue;
    const fields = new Map(fieldsOf(dot));
    const actor = toBase64((fields.get(ACTOR_KEY) ?? []) as Uint8Array);
    const number = (fields.get(NUMBER_KEY) ?? 0n) as bigint;
    const seen = actors.get(actor) ?? { floor: 0n, above: new Set() };
    actors.set(actor, seen);
    if (key === ABOVE_KEY) seen.above.add(number);
    else if (number > seen.floor) seen.floor = number;
  }
  const dots = [...actors].flatMap(([actor, { floor, above }]) => {
    while (above.has(floor + 1n)) floor++;
    const singles = [...above].filter((it) => it > floor).sort((a, b) => Number(a - b));
    const floors = floor > 0n ? [encodeDot(FLOOR_KEY, actor, floor)] : [];
    return [...floors, ...singles.map((it) => encodeDot(ABOVE_KEY, actor, it))];
  });
  return toBase64(dots.flat());
}

function encodeDot(key: number, actor: string, number: bigint): number[] {
  const delimited = (bytes: number[]) => [...varint(BigInt(bytes.length)), ...bytes];
  return [
    key,
    ...delimited([ACTOR_KEY, ...delimited([...fromBase64(actor)]), NUMBER_KEY, ...varint(number)]),
  ];
}

function varint(value: bigint): number[] {
  return value < 128n ? [Number(value)] : [Number(value % 128n) + 128, ...varint(value / 128n)];
}

/** Stops at a kind of field that overlays do not have: a newer node wrote it, and the rest still holds. */
function fieldsOf(bytes: Uint8Array): [number, bigint | Uint8Array][] {
  let at = 0;
  function readVarint(): bigint {
    let value = 0n;
    for (let shift = 0n; ; shift += 7n) {
      const byte = bytes[at++] ?? 0;
      value += BigInt(byte % 128) << shift;
      if (byte < 128) return value;
    }
  }
  const fields: [number, bigint | Uint8Array][] = [];
  while (at < bytes.length) {
    const [key, value] = [Number(readVarint()), readVarint()];
    const isDelimited = key % 8 === 2;
    if (!isDelimited && key % 8 !== 0) break;
    fields.push([key, isDelimited ? bytes.subarray(at, at + Number(value)) : value]);
    if (isDelimited) at += Number(value);
  }
  return fields;
}
