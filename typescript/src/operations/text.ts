import type { AddedDocument, AddRequest, DocumentInput, SearchOptionsInput } from "../api.js";
import type { Client } from "../client/client.js";
import { afterWrites, EngramError, invalid, protocolError } from "../errors.js";
import { checkList, isPlainObject } from "../json.js";
import { ADD_STALLS_MAX, BATCH_DOCUMENTS_MAX } from "../limits.js";
import { batchesOf, type Many } from "./batches.js";

export type AddOptions = Pick<AddRequest, "without_links">;

export async function addDocuments(
  client: Client,
  target: AddRequest,
  documents: Many<string | DocumentInput>,
): Promise<AddedDocument[]> {
  checkList("the documents", documents);
  // Without an id, the node derives one from the title and the text.
  const keyOf = (it: DocumentInput) => it.id || `\0${it.title ?? ""}\0${it.text}`;
  const added: AddedDocument[] = [];
  try {
    for await (const batch of batchesOf(documents, BATCH_DOCUMENTS_MAX, documentOf, keyOf)) {
      added.push(...(await addBatch(client, target, batch)));
    }
  } catch (error) {
    throw added.length
      ? afterWrites(error, "partial", `the first ${added.length} documents were stored`)
      : error;
  }
  return added;
}

function documentOf(given: string | DocumentInput): DocumentInput {
  if (typeof given === "string") return { text: given };
  if (!isPlainObject(given)) throw invalid("a document is a string, or a plain object with `text`");
  return { ...given };
}

/** A node works for half of a request's time, so a batch may take several requests. */
async function addBatch(
  client: Client,
  target: AddRequest,
  batch: DocumentInput[],
): Promise<AddedDocument[]> {
  const done: AddedDocument[] = new Array(batch.length);
  let [pending, stalls, hasWritten] = [[...batch.keys()], 0, false];
  try {
    while (pending.length > 0) {
      if (stalls === ADD_STALLS_MAX) {
        const hint = "add the documents again when no other program writes them";
        throw new EngramError("NO_PROGRESS", `${stalls} requests made no progress`, { hint });
      }
      const documents = pending.map((position) => batch[position] as DocumentInput);
      const answer = await client.call("Text/Add", { ...target, documents });
      if (answer.documents?.length !== pending.length)
        throw protocolError("the answer to add lacks documents");
      for (const [index, it] of answer.documents.entries()) done[pending[index] as number] = it;
      pending = pending.filter((position) => !done[position]?.done);
      hasWritten ||= answer.chunks_written + answer.chunks_removed > 0;
      // Each request rewrites the first chunk of an unfinished document.
      const hasProgress =
        pending.length < documents.length || answer.chunks_written > 1 || answer.chunks_removed;
      stalls = hasProgress ? 0 : stalls + 1;
    }
  } catch (error) {
    throw hasWritten ? afterWrites(error, "unknown", "a part of this batch was stored") : error;
  }
  return done;
}

/** Moves the fields of `SearchOptions` into the member in which the API has them. */
export function nestOptions<T extends SearchOptionsInput>(given: T) {
  const { valid_at, since, until, now, half_life_millis, min_relevance, rerank, ...rest } = given;
  return { ...rest, options: { valid_at, since, until, now, half_life_millis, min_relevance, rerank } };
}
