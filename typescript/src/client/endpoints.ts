import { checkText, EngramError } from "../errors.js";

/** Returns an endpoint as a URL without a final slash. In a web page, it may be a path of the page's origin. */
export function parseEndpoint(given: string): string {
  const text = checkText("an endpoint", given).trim();
  // What precedes an @ may be a password.
  const refusal = new EngramError("BAD_ENDPOINT", `"${text.split("@").pop()}" is not an endpoint`, {
    hint: "http://HOST:PORT or https://HOST:PORT, such as http://127.0.0.1:7400",
  });
  const isBare = /^[^/]+:\d+$/.test(text);
  if (!isBare && !/^(https?:\/\/|\/(?![/\\]))/i.test(text)) throw refusal;
  let url: URL;
  try {
    url = new URL(isBare ? `http://${text}` : text, globalThis.location?.href);
  } catch {
    throw refusal;
  }
  if (url.username || url.password || url.search || url.hash) throw refusal;
  return url.origin + url.pathname.replace(/\/+$/, "");
}

export function isLoopback(endpoint: string): boolean {
  return /^(localhost|127(\.\d+){3}|\[::1\])$/.test(new URL(endpoint).hostname);
}

/** Whether a token sent there could be read on its way. */
export function isExposed(endpoint: string): boolean {
  return endpoint.startsWith("http:") && !isLoopback(endpoint);
}

/** Stays with one node until it fails. Any node accepts any call. */
export class Endpoints {
  readonly all: string[];
  #current = 0;

  constructor(endpoints: readonly string[]) {
    this.all = [...new Set(endpoints)];
  }

  get current(): string {
    return this.all[this.#current] as string;
  }

  /** Adds the addresses that nodes advertise, if they are reached as the given endpoints are. */
  learn(addresses: readonly string[], mayUse: (endpoint: string) => boolean): void {
    const hasRemote = !this.all.every(isLoopback);
    const scheme = this.all.some((it) => it.startsWith("https:")) ? "https" : "http";
    for (const address of addresses.filter((it) => /^([\w.-]+|\[[\da-f:.]+\]):\d{1,5}$/i.test(it))) {
      const endpoint = parseEndpoint(`${scheme}://${address}`);
      // The loopback address of a remote node would lead to this machine.
      const isMisleading = hasRemote && isLoopback(endpoint);
      if (!isMisleading && mayUse(endpoint) && !this.all.includes(endpoint)) this.all.push(endpoint);
    }
  }

  /** Returns the known endpoint with this HOST:PORT. */
  find(address: string): string | undefined {
    return this.all.find((it) => it.endsWith(`://${address}`));
  }

  failed(endpoint: string): void {
    // Concurrent calls that failed at the same node move on only once.
    if (endpoint === this.current) this.#current = (this.#current + 1) % this.all.length;
  }
}
