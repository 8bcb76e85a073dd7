// A browser sends a request again if its connection breaks, and does not tell the page. A ticket admits one request,
// so the second copy is refused, and the client treats that as a lost answer.

import { EngramError, protocolError } from "../errors.js";
import { Exchange, type Transport } from "./exchange.js";

/** Node's own `fetch` sends a POST once. Before version 21, Node has no `navigator`. */
export function fetchMayRepeat(): boolean {
  return globalThis.navigator !== undefined && !/^Node\.js/.test(navigator.userAgent);
}

/** If this fails, the write has not been sent. */
export async function getTicket(
  transport: Transport,
  endpoint: string,
  millis: number,
  signal: AbortSignal | undefined,
): Promise<string> {
  const exchange = new Exchange(transport, endpoint, signal);
  try {
    return await exchange.within(millis, async () => {
      await exchange.send("Tickets/Issue", "{}");
      const { ticket } = (await exchange.whole()) as { ticket?: unknown };
      if (typeof ticket !== "string") throw protocolError(`${endpoint} sent no ticket`);
      return ticket;
    });
  } catch (error) {
    if (!(error instanceof EngramError)) throw error;
    error.outcome = "not_applied";
    throw error;
  } finally {
    exchange.close();
  }
}
