import type { AddedMessage, AddMessagesRequest, ChatMessage } from "../api.js";
import type { Client } from "../client/client.js";
import { afterWrites, invalid } from "../errors.js";
import { checkList, isPlainObject } from "../json.js";
import { BATCH_MESSAGE_CHARACTERS_MAX, BATCH_MESSAGES_MAX, PAGE_MESSAGES } from "../limits.js";
import { batchesOf, type Many } from "./batches.js";

export type AddMessagesOptions = Pick<AddMessagesRequest, "session" | "append">;

/** The kinds of parts whose bytes a node does not store. */
const MEDIA = ["image", "image_url", "input_image", "audio", "input_audio", "file", "input_file", "document"];

export async function addMessages(
  client: Client,
  target: AddMessagesRequest,
  messages: Many<object>,
): Promise<AddedMessage[]> {
  checkList("the messages", messages);
  const added: AddedMessage[] = [];
  const digests = new Map<string, string>();
  const send = async (batch: Record<string, unknown>[], more: boolean) => {
    for (let left = batch; left.length > 0; ) {
      // Only those of this batch's sessions, so that a request does not grow with the ones before it.
      const names = [target.session ?? "", ...left.flatMap((it) => [it.session, it.session_id])].map(String);
      const known = [...names, ...names.map((it) => it.trim())].filter((it) => digests.has(it));
      const continuation = Object.fromEntries(known.map((it) => [it, digests.get(it) as string]));
      const answer = await client.call("Conversations/AddMessages", {
        ...target,
        messages: left,
        continuation,
        more,
        allow_partial: true,
      });
      for (const [session, digest] of Object.entries(answer.continuation)) digests.set(session, digest);
      added.push(...answer.messages);
      left = left.slice(answer.messages.length);
    }
  };
  try {
    let waiting: Record<string, unknown>[] = [];
    const batches = batchesOf(
      messages,
      BATCH_MESSAGES_MAX,
      messageOf,
      undefined,
      BATCH_MESSAGE_CHARACTERS_MAX,
    );
    for await (const batch of batches) {
      await send(waiting, true);
      waiting = batch;
    }
    await send(waiting, false);
  } catch (error) {
    throw added.length
      ? afterWrites(error, "partial", `the first ${added.length} messages were stored`)
      : error;
  }
  return added;
}

function messageOf(given: { toJSON?: () => unknown } | null): Record<string, unknown> {
  const message = typeof given?.toJSON === "function" ? given.toJSON() : given;
  if (!isPlainObject(message)) throw invalid("a message is a plain object with `text` or `content`");
  if (!Array.isArray(message.content)) return { ...message };
  const content = message.content.map((part) => {
    if (!MEDIA.includes(part?.type)) return part;
    const { type, title, transcript, source } = part;
    return {
      type,
      title,
      transcript,
      source: ["text", "content"].includes(source?.type) ? source : undefined,
    };
  });
  return { ...message, content };
}

export async function readMessages(
  client: Client,
  space: string,
  session: string,
  last: number | undefined,
): Promise<ChatMessage[]> {
  if (last !== undefined && !(Number.isInteger(last) && last > 0)) {
    throw invalid(`last must be a positive integer, not ${last}`);
  }
  const wanted = last ?? Number.POSITIVE_INFINITY;
  const limit = Math.min(wanted, PAGE_MESSAGES);
  const latestFirst: ChatMessage[] = [];
  for (;;) {
    const before = latestFirst.at(-1)?.position;
    const { messages } = await client.call("Conversations/ListMessages", { space, session, limit, before });
    for (const message of messages.reverse()) latestFirst.push(message);
    if (messages.length < limit || latestFirst.length >= wanted)
      return latestFirst.slice(0, wanted).reverse();
  }
}
