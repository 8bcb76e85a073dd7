import type * as api from "./api.js";
import type { CallOptions, Client, Methods, RequestOf, ResponseOf } from "./client/client.js";
import { afterWrites, checkOptions, checkText, invalid, protocolError } from "./errors.js";
import type { Many } from "./operations/batches.js";
import { type QueryOptions, type QueryResult, query, statement, streamRows } from "./operations/cypher.js";
import { type AddMessagesOptions, addMessages, readMessages } from "./operations/messages.js";
import { type AddOptions, addDocuments, nestOptions } from "./operations/text.js";
import { begin, type Transaction, transact } from "./operations/transaction.js";
import { type Watch, watch } from "./operations/watch.js";
import type { CypherMap } from "./values.js";

/** The methods whose request names a space. */
export type SpaceMethod = {
  [M in keyof Methods]: "space" extends keyof RequestOf<M> ? M : never;
}[keyof Methods];

/** The fields of a method's request, without the space and those that are arguments of their own. */
export type Fields<M extends keyof Methods, Given extends string = never> = Omit<
  RequestOf<M>,
  "space" | "scope" | Given
>;

export type SearchOptions = Fields<"Text/Search", "query" | "options"> & api.SearchOptionsInput;
export type ContextOptions = Fields<"Text/Context", "query" | "options"> & api.SearchOptionsInput;

/** A space, a branch or a scope. Options and results have the fields of the API, under its names. */
export class Space {
  readonly #client: Client;
  /** With its scope, as in `chats{ann}`. */
  readonly name: string;

  /** Use `Database.space`. */
  constructor(client: Client, name: string) {
    this.#client = client;
    this.name = checkText("the name of a space", name);
  }

  /** Returns the same space with another timeout, consistency or signal. */
  with(options: CallOptions): Space {
    return new Space(this.#client.with(options), this.name);
  }

  /** Returns the memories of one user, project or conversation, without a call. Their ids are their own. */
  scope(name: string): Space {
    return new Space(this.#client, `${this.name}{${checkText("the name of a scope", name)}}`);
  }

  /** Calls any method on this space, with the retries that are safe for it. */
  async call<M extends SpaceMethod & keyof api.Calls>(method: M, request: Fields<M>): Promise<ResponseOf<M>> {
    return this.#client.call(method, this.#here(request));
  }

  /** Yields the messages of any stream on this space. */
  async *stream<M extends SpaceMethod & keyof api.Streams>(
    method: M,
    request: Fields<M>,
  ): AsyncGenerator<ResponseOf<M>, void> {
    yield* this.#client.stream(method, this.#here(request));
  }

  /** Returns the settings and the size of the space. */
  describe(): Promise<api.DescribeSpaceResponse> {
    return this.#client.call("Spaces/DescribeSpace", { name: this.name });
  }

  /** Chunks, embeds, links and stores a text. Adding it again writes only what changed. */
  async add(
    text: string,
    options: Omit<api.DocumentInput, "text"> & AddOptions = {},
  ): Promise<api.AddedDocument> {
    const { without_links, ...fields } = options;
    const [added] = await this.addMany([{ ...fields, text: checkText("the text", text) }], { without_links });
    return added as api.AddedDocument;
  }

  /** Adds any number of texts or documents, in batches. It is safe to repeat. */
  async addMany(
    documents: Many<string | api.DocumentInput>,
    options: AddOptions = {},
  ): Promise<api.AddedDocument[]> {
    return addDocuments(this.#client, this.#here(options), documents);
  }

  /** Finds the memories that answer a question, by meaning, keywords and associations. */
  search(query: string, options: SearchOptions = {}): Promise<api.SearchResponse> {
    const with_content = options.with_content ?? true;
    return this.call("Text/Search", { ...nestOptions(options), with_content, query });
  }

  /** Packs the results of a search into one text of at most `tokens` tokens. */
  context(query: string, options: ContextOptions = {}): Promise<api.ContextResponse> {
    return this.call("Text/Context", { ...nestOptions(options), query });
  }

  /**
   * Stores the turns of conversations, given in the order spoken. A message has `text` or `content`, and may have
   * `id`, `session`, `time`, `speaker` and `role`; those of the OpenAI and Anthropic APIs are accepted as they are.
   * They are a transcript, of which only the new turns are stored. With `append` they are all new.
   */
  async addMessages(messages: Many<object>, options: AddMessagesOptions = {}): Promise<api.AddedMessage[]> {
    return addMessages(this.#client, this.#here(options), messages);
  }

  /** Returns the messages of a session, or only the last ones, in the order spoken. */
  async messages(session = "", options: { last?: number | undefined } = {}): Promise<api.ChatMessage[]> {
    checkOptions(options, ["last"]);
    return readMessages(this.#client, this.name, session, options.last);
  }

  /** Yields the scopes that have memories, with their counts. `limit` is the size of a page. */
  scopes(options: Fields<"Contents/ListScopes"> = {}): AsyncGenerator<api.ScopeSummary, void> {
    return pages(
      options,
      (request) => this.call("Contents/ListScopes", request),
      (page) => page.scopes,
    );
  }

  /** Yields the documents, by id. `limit` is the size of a page. */
  documents(options: Fields<"Contents/ListDocuments"> = {}): AsyncGenerator<api.DocumentSummary, void> {
    return pages(
      options,
      (request) => this.call("Contents/ListDocuments", request),
      (page) => page.documents,
    );
  }

  /** Yields the sessions of conversations, by name. `limit` is the size of a page. */
  sessions(options: Fields<"Contents/ListSessions"> = {}): AsyncGenerator<api.SessionSummary, void> {
    return pages(
      options,
      (request) => this.call("Contents/ListSessions", request),
      (page) => page.sessions,
    );
  }

  /** Yields the messages of a session from its beginning, a page at a time. */
  readSession(
    session = "",
    options: Fields<"Contents/ReadSession", "session"> = {},
  ): AsyncGenerator<api.ChatMessage, void> {
    return pages(
      options,
      (request) => this.call("Contents/ReadSession", { ...request, session }),
      (page) => page.messages,
    );
  }

  /** Makes two memories versions of one fact: the earlier is valid until the later begins. */
  supersede(
    id: string,
    supersedes: string,
    options: Fields<"Retrieval/Supersede", "id" | "supersedes"> = {},
  ): Promise<api.SupersedeResponse> {
    return this.call("Retrieval/Supersede", { ...options, id, supersedes });
  }

  /** Stores one memory, in place of any other with its id. */
  remember(
    memory: api.MemoryInput,
    options: Fields<"Memories/Remember", "memory"> = {},
  ): Promise<api.RememberResponse> {
    return this.call("Memories/Remember", { ...options, memory });
  }

  /** Returns a memory, or nothing if there is none with this id. */
  async get(id: string, options: Fields<"Memories/Get", "ids"> = {}): Promise<api.Memory | undefined> {
    return (await this.call("Memories/Get", { ...options, ids: [id] })).memories[0];
  }

  /** Changes the named fields of a memory, and keeps the rest. */
  update(id: string, changes: Fields<"Edits/Update", "id">): Promise<api.UpdateResponse> {
    return this.call("Edits/Update", { ...changes, id });
  }

  /** Removes a memory or a document with all its associations, and returns whether it existed. */
  async forget(id: string, options: Fields<"Memories/Forget", "id"> = {}): Promise<boolean> {
    return (await this.call("Memories/Forget", { ...options, id })).existed;
  }

  /** Removes the memories that pass a filter, and returns their number. It is not atomic, and is safe to repeat. */
  async forgetWhere(filter: string, options: Fields<"Edits/ForgetWhere", "filter"> = {}): Promise<number> {
    for (let round = 0, forgotten = 0; ; round++) {
      const answer = await this.call("Edits/ForgetWhere", { ...options, filter }).catch((error) => {
        throw round > 0
          ? afterWrites(error, "unknown", `${forgotten} memories were forgotten before`)
          : error;
      });
      forgotten += answer.forgotten;
      if (answer.complete) return forgotten;
    }
  }

  /** Counts the memories that pass a filter, or all. */
  async count(filter = ""): Promise<number> {
    return (await this.call("Lookup/Count", { filter })).count;
  }

  /** Yields every memory that passes the filter. `limit` is the size of a page. */
  list(options: Fields<"Lookup/List"> = {}): AsyncGenerator<api.Memory, void> {
    return pages(
      options,
      (request) => this.call("Lookup/List", request),
      (page) => page.memories,
    );
  }

  /** Adds evidence to an association, which is created if it is missing. */
  associate(
    from: string,
    to: string,
    relation: string,
    options: Fields<"Memories/Associate", "edge"> = {},
  ): Promise<api.EdgeChangeResponse> {
    return this.call("Memories/Associate", { ...options, edge: { from, to, relation } });
  }

  /** Returns the memories nearest to a vector. */
  recall(
    vector: NonNullable<api.VectorInput["components"]>,
    options: Fields<"Memories/Recall", "vector" | "like"> = {},
  ): Promise<api.RecallResponse> {
    return this.call("Memories/Recall", { ...options, vector: { components: vector } });
  }

  /** Spreads activation from seeds along the associations. */
  async spread(request: Fields<"Memories/Spread">): Promise<api.SpreadResult> {
    const { result } = (await this.#client.callAny("Memories/Spread", this.#here(request))).answer;
    if (!result) throw protocolError("the spread ended without a result");
    return result;
  }

  /** Runs a Cypher statement as a transaction of its own. `Row` is your claim, and is not checked. */
  async query<Row = CypherMap>(
    text: string,
    parameters: object = {},
    options: QueryOptions = {},
  ): Promise<QueryResult<Row>> {
    return query(this.#client, statement(this.name, text, parameters, options));
  }

  /** Yields the rows of a statement that only reads, however many there are. Leaving the loop cancels it. */
  async *queryStream<Row = CypherMap>(text: string, parameters: object = {}): AsyncGenerator<Row, void> {
    yield* streamRows<Row>(this.#client, statement(this.name, text, parameters, { read_only: true }));
  }

  /**
   * Calls `work` with a transaction, commits it, and returns what `work` returned. After a conflict, or the loss of
   * the node before the commit, all of it runs again, so `work` should have no effect outside the transaction.
   */
  transact<T>(work: (transaction: Transaction) => Promise<T>): Promise<T> {
    return transact(this.#client, this.name, work);
  }

  /** Begins a transaction, which the caller commits or rolls back. */
  begin(): Promise<Transaction> {
    return begin(this.#client, this.name);
  }

  /** Follows the changes after `from`, or from now on. After a failure it resumes at any node. */
  async watch(options: Fields<"History/Watch"> = {}): Promise<Watch> {
    return watch(this.#client, this.#here(options));
  }

  /** Options that come from outside must not lead a call to another space or scope. */
  #here(request: object): { space: string } {
    if ("space" in request || "scope" in request) {
      throw invalid(`a call on ${this.name} takes neither "space" nor "scope"; use scope()`);
    }
    return { ...request, space: this.name };
  }
}

async function* pages<
  Request extends { page_token?: string | undefined },
  Page extends { next_page_token: string },
  Item,
>(
  first: Request,
  read: (request: Request) => Promise<Page>,
  itemsOf: (page: Page) => Item[],
): AsyncGenerator<Item, void> {
  let { page_token } = first;
  do {
    const page = await read({ ...first, page_token });
    for (const item of itemsOf(page)) yield item;
    page_token = page.next_page_token;
  } while (page_token);
}
