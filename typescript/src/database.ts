import type * as api from "./api.js";
import { type CallOptions, Client, type RequestOf, type ResponseOf } from "./client/client.js";
import { Endpoints, isExposed, parseEndpoint } from "./client/endpoints.js";
import type { Fetch, Transport } from "./client/exchange.js";
import { fetchMayRepeat } from "./client/tickets.js";
import { checkOptions, checkText, EngramError, protocolError } from "./errors.js";
import { Space } from "./space.js";

export interface ConnectOptions extends CallOptions {
  /** A token or an API key. Without TLS it is sent only to loopback. */
  token?: string | undefined;
  /** Also send the token without TLS to other hosts. */
  allowPlaintextToken?: boolean | undefined;
  /** Also fail over to the addresses that the nodes advertise. Default: true, but not in a web page or with a path. */
  discover?: boolean | undefined;
  /** Return a stored whole float as a `Float`, so that it stays a float if it is written back. */
  exactFloats?: boolean | undefined;
  /** Used in place of the global `fetch`, for example to add headers or a client certificate. */
  fetch?: Fetch | undefined;
  /** Get a ticket for each write, so that `fetch` cannot apply it twice. Default: true, but not under Node. */
  tickets?: boolean | undefined;
}

const OPTIONS =
  "timeout consistency signal token allowPlaintextToken discover exactFloats fetch tickets".split(" ");

/** Makes one call, so it fails if no node answers or the token is wrong. */
export async function connect(
  target: string | readonly string[],
  options: ConnectOptions = {},
): Promise<Database> {
  checkOptions(options, OPTIONS);
  const {
    token,
    allowPlaintextToken,
    discover,
    exactFloats = false,
    fetch,
    tickets,
    ...callOptions
  } = options;
  const given = (Array.isArray(target) ? target : checkText("the endpoint", target).split(",")).map(
    parseEndpoint,
  );
  if (given.length === 0) throw new EngramError("NO_ENDPOINT", "the list of endpoints is empty");
  const mayUse = (endpoint: string) =>
    token === undefined || allowPlaintextToken === true || !isExposed(endpoint);
  const exposed = given.find((it) => !mayUse(it));
  if (exposed) {
    const hint = "https://, or allowPlaintextToken for a node with --insecure";
    throw new EngramError("PLAINTEXT_TOKEN", `refusing to send the token to ${exposed} without TLS`, {
      hint,
    });
  }
  const transport: Transport = {
    fetch: fetch ?? ((url, init) => globalThis.fetch(url, init)),
    headers: token === undefined ? {} : { authorization: `Bearer ${checkedToken(token)}` },
    exactFloats,
    tickets: tickets ?? fetchMayRepeat(),
  };
  const client = Client.create(transport, new Endpoints(given)).with(callOptions);
  const { nodes } = await client.call("Cluster/ListNodes", {});
  if (!Array.isArray(nodes)) throw protocolError(`${client.endpoints.current} does not answer as a node`);
  // A path leads through a proxy, and a web page reaches only its own origin.
  const isDirect = !globalThis.location && given.every((it) => new URL(it).pathname === "/");
  if (discover ?? isDirect)
    client.endpoints.learn(
      nodes.map((it) => it.client_address),
      mayUse,
    );
  return new Database(client);
}

function checkedToken(given: string): string {
  const token = checkText("the token", given).trim();
  if (/^[ -~]+$/.test(token)) return token;
  throw new EngramError("BAD_TOKEN", "the token is empty, or has characters that no token has");
}

/** A connection to a cluster. It holds no resources, and any number of calls can share it. */
export class Database {
  readonly #client: Client;

  /** Use `connect`. */
  constructor(client: Client) {
    this.#client = client;
  }

  /** Returns the same connection with another timeout, consistency or signal. */
  with(options: CallOptions): Database {
    return new Database(this.#client.with(options));
  }

  /** Returns a space without a call. The name may have a branch and a point, as in `notes@idea:v1`. */
  space(name: string): Space {
    return new Space(this.#client, name);
  }

  /** Creates a space, or returns the existing one if it has the same settings. */
  async createSpace(name: string, settings: Omit<api.CreateSpaceRequest, "name"> = {}): Promise<Space> {
    await this.call("Spaces/CreateSpace", {
      ...settings,
      if_not_exists: settings.if_not_exists ?? true,
      name,
    });
    return this.space(name);
  }

  /** Returns the settings of the spaces that the token may see. */
  async spaces(): Promise<api.Space[]> {
    return (await this.call("Spaces/ListSpaces", {})).spaces;
  }

  /** Removes a space with all its memories. */
  async dropSpace(name: string): Promise<void> {
    await this.call("Spaces/DropSpace", { name });
  }

  /** Calls any method of the API, with the retries that are safe for it. */
  call<M extends keyof api.Calls>(method: M, request: RequestOf<M>): Promise<ResponseOf<M>> {
    return this.#client.call(method, request);
  }

  /** Yields the messages of any stream of the API. It is retried only until its first message. */
  stream<M extends keyof api.Streams>(method: M, request: RequestOf<M>): AsyncGenerator<ResponseOf<M>, void> {
    return this.#client.stream(method, request);
  }
}
