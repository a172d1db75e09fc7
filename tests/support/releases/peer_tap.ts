// SPDX-License-Identifier: GPL-2.0-or-later
/** Is built into a copy of a release, whose hosts then write down what they ask each other. */
import type { PeerClient } from "../../../lib/peers/peer_client.ts";

export const TAP_FILE = "/var/lib/virtxd/overheard";

/** A request of one host, and the answer of another. Bodies are lines of JSON. */
export interface Overheard {
  /** The method and the path, with its query. */
  readonly request: string;
  readonly sent: readonly unknown[];
  readonly status: number;
  readonly answered: readonly unknown[];
}

export default function tap(client: PeerClient): void {
  const { exchange } = client;
  client.exchange = function <T>(this: PeerClient, ...[peer, request, read]: Parameters<typeof exchange<T>>) {
    const { method = "GET", path, body, isBinary } = request;
    return (exchange<T>).call(this, peer, request, async (response) => {
      const { headers, status } = response;
      const isJson = status === 204 || /json/.test(headers.get("content-type") ?? "");
      if (isBinary || !isJson || headers.has("content-encoding")) return await read(response);
      const answer = await response.text();
      const sent = linesOf(typeof body === "object" ? new TextDecoder().decode(body) : body ?? "");
      const overheard: Overheard = { request: `${method} ${path}`, sent, status, answered: linesOf(answer) };
      Deno.writeTextFileSync(TAP_FILE, `${JSON.stringify(overheard)}\n`, { append: true });
      return await read(new Response(answer || null, response));
    });
  };
}

export function linesOf<T>(text: string): readonly T[] {
  return text.split("\n").filter((line) => line !== "").map((line) => JSON.parse(line));
}
