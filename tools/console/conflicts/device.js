// The sync conflicts of a device. The records are those of crates/base/types/src/device_sync, whose order of fields and
// variants is their format; the calls are those of engram-client/src/sync/conflicts.rs.

import { call, hasCode } from "../api.js";
import { relationName } from "../format.js";
import { documentOf, isOfLongDocument } from "../memory.js";
import { UNTIL_ANSWERED } from "../writing.js";
import { RecordReader, record, varint } from "./postcard.js";

/** Variants of `DeviceRead`, `SyncCommand` and `SyncOutcome`, and the two of an `Option`. */
const [READ_CONFLICTS, RESOLVE, RESOLVED, NONE] = [2, 7, 5, 0];
const CHOICES = ["ours", "theirs"];
/** A version names its last 8 changes. */
const RECENT_MAX = 8;

/** @typedef {Conflict & {hash: number[], counters: {ours: bigint[], theirs: bigint[]}}} DeviceConflict */

/**
 * Up to `limit` open conflicts, without their bases. A space that is no device has none.
 * @param {string} space
 * @param {number} limit
 * @param {AbortSignal} signal
 */
export async function deviceConflicts(space, limit, signal) {
  /** @type {DeviceConflict[]} */
  const conflicts = [];
  let after = [NONE];
  do {
    const reply = await call("Sync/ReadDevice", { space, record: record([READ_CONFLICTS, ...after]) }, signal);
    const reader = new RecordReader(reply.record);
    conflicts.push(...reader.list(() => {
      const [fields, ours, theirs] = [reader.list(reader.text), memoryState(reader), memoryState(reader)];
      const association = reader.option(() => edgeConflict(reader));
      // An association has no versions, so the times of its sides tell whether it has changed.
      if (association) return { ...association, fields, hash: ours.hash, counters: { ours: [BigInt(ours.millis)], theirs: [BigInt(theirs.millis)] } };
      const id = (ours.memory ?? theirs.memory)?.id ?? "";
      return { id, fields, ours: ours.memory, theirs: theirs.memory, hash: ours.hash, counters: { ours: ours.recent, theirs: theirs.recent } };
    }));
    after = reader.rest();
  } while (after[0] !== NONE && conflicts.length <= limit);
  return { conflicts: conflicts.slice(0, limit), hasMore: conflicts.length > limit };
}

/**
 * The version from which both sides descend, or null. A conflict does not have it, but the device's history may.
 * @param {string} space
 * @param {DeviceConflict} conflict
 * @param {AbortSignal} signal
 */
export async function baseOf(space, { id, fields, counters: { ours, theirs } }, signal) {
  const shared = ours.map((it) => theirs.includes(it)).lastIndexOf(true);
  const own = ours.slice(shared + 1);
  if (shared < 0 || own.length === 0 || fields.includes("*")) return null;
  const { changes } = await call("History/ListVersions", { space, id, limit: RECENT_MAX + 1 }, signal).catch((error) => {
    if (!hasCode(error, "NO_HISTORY")) throw error;
    return { changes: [] };
  });
  // A counter is the time of its change, or up to a millisecond more. That confirms which change came first.
  const lead = Number(own[0] >> 16n) - changes[own.length - 1]?.millis;
  return ((lead === 0 || lead === 1) && changes[own.length]?.memory) || null;
}

/**
 * Decides conflicts, and gives long documents the chunks of the side that wins. Returns the number decided.
 * @param {string} space
 * @param {[DeviceConflict, Choice][]} decisions
 */
export async function resolveOnDevice(space, decisions) {
  /** @type {(chosen: typeof decisions, more?: number[]) => Promise<RecordReader>} */
  const send = async (chosen, more = []) => {
    const byMemory = chosen.flatMap(([{ hash }, choice]) => [...hash, CHOICES.indexOf(choice)]);
    const command = [RESOLVE, ...varint(chosen.length), ...byMemory, ...varint(0), NONE, ...more];
    return new RecordReader((await call("Sync/WriteDevice", { space, record: record(command) }, UNTIL_ANSWERED)).record);
  };
  const outcome = await send(decisions);
  if (outcome.number() !== RESOLVED) throw new Error("the node did not report a resolution");
  const documents = decisions.filter(([it]) => [it.ours, it.theirs].some((side) => side && isOfLongDocument(side) && documentOf(side) === side.id));
  // The next sync does this too, and reports chunks that are missing. So a failure here loses nothing.
  if (documents.length > 0) await send([], [...varint(documents.length), ...documents.flatMap(([it]) => it.hash)]).catch(() => {});
  return outcome.number();
}

/** @param {RecordReader} reader */
function memoryState(reader) {
  const hash = [...reader.bytes(16)];
  reader.unsigned(); // slot
  reader.list(() => [reader.bytes(16), reader.unsigned()]); // version.vector
  const recent = reader.list(() => reader.unsigned());
  reader.bytes(16); // version.device
  const millis = reader.number();
  reader.unsigned(); // version.purged_millis
  const memory = reader.option(() => image(reader, millis));
  reader.boolean(); // is_outside
  return { hash, recent, millis, memory };
}

/** @param {RecordReader} reader */
function edgeConflict(reader) {
  reader.bytes(32); // the hashes of the ends
  const [relation, from] = [reader.text(), reader.option(reader.text) ?? ""];
  reader.list(reader.text); // fields
  reader.boolean(); // is_resolved
  /** @returns {Edge} */
  const edge = () => {
    const [to, weighted, confidence] = [reader.text(), reader.number(), reader.number()];
    reader.unsigned(); // count
    reader.unsigned(); // newest
    const [weight, evidence] = [weighted / confidence || 0, confidence / 2 ** 32].map((it) => Number(it.toFixed(9)));
    return { from, to, relation, weight, evidence, properties: Object.fromEntries(values(reader)) };
  };
  const [, ours_edge, theirs_edge] = [reader.option(edge), reader.option(edge), reader.option(edge)];
  for (let side = 0; side < 2; side++) reader.option(() => reader.bytes(16)); // writers
  const position = /\x1fengram#([0-9a-f]{6})[0-9a-f]{10}$/.exec(relation)?.[1];
  const ordinal = position ? ` #${parseInt(position, 16) + 1}` : "";
  return { id: `${from} -${relationName(relation)}${ordinal}-> ${(ours_edge ?? theirs_edge)?.to}`, ours_edge, theirs_edge };
}

/**
 * @param {RecordReader} reader
 * @returns {[string, unknown][]}
 */
function values(reader) {
  const integer = () => {
    const wide = reader.signed();
    return Number.isSafeInteger(Number(wide)) ? Number(wide) : wide;
  };
  /** @returns {unknown} */
  const value = () => {
    /** @type {(() => unknown)[]} */
    const readers = [() => null, reader.boolean, integer, reader.float, reader.text, () => reader.list(value), () => Object.fromEntries(values(reader))];
    return reader.variant(readers);
  };
  return reader.list(() => [reader.text(), value()]);
}

/**
 * @param {RecordReader} reader
 * @param {number} updated_millis
 * @returns {Memory}
 */
function image(reader, updated_millis) {
  /** @type {(read: () => unknown) => [string, unknown][]} */
  const entries = (read) => reader.list(() => [reader.text(), read()]);
  /** @type {(readers: (() => unknown)[]) => unknown} */
  const either = (readers) => reader.variant(readers);

  const [id, content] = [reader.text(), reader.text()];
  reader.text(); // embedding_model
  const labels = reader.list(reader.text);
  const simple = entries(() => either([reader.text, reader.float, reader.boolean, () => reader.list(reader.text)]));
  // A multiple of 2^-32, which stands for a short decimal.
  const confidence = Number((reader.number() / 2 ** 32).toFixed(9));
  const [version, created] = [reader.unsigned(), reader.unsigned()];
  reader.unsigned(); // updated
  const properties = Object.fromEntries([...simple, ...values(reader)]);
  const expires_at_millis = reader.option(reader.number);
  reader.option(() => reader.bytes(4 * reader.number())); // embedding
  reader.boolean(); // is_embedded
  reader.option(() => [reader.unsigned(), reader.bytes(reader.number()), reader.option(() => reader.bytes(16))]); // text
  reader.option(() => reader.bytes(16)); // omitted
  return { id, content, labels, properties, confidence, version, created_millis: Number(created >> 16n), updated_millis, expires_at_millis };
}
