// SPDX-License-Identifier: GPL-2.0-or-later
import { HEADERS } from "../http/headers.ts";
import { HostState } from "../model/enums.ts";
import { VirtxError } from "../model/error.ts";
import { cannotAsk } from "../peers/peer_client.ts";
import type { OtherHosts as AskedHosts } from "../vm/interfaces/other_hosts.ts";
import { formatUser } from "../wire/principal.ts";
import type { OtherHosts } from "./cluster.ts";

/** The longest answer of another host: it may describe all its VMs. */
const ANSWER_MAX_BYTES = 16 * 1024 * 1024;

/** The API of the other hosts, for drains and workflows. */
export function askedHosts({ cluster, peers }: OtherHosts): AskedHosts {
  return {
    get areKnown() {
      return cluster.unsure === undefined;
    },
    isPrototype: (host) => cluster.member(host)?.peer.prototype ?? false,
    async ask(host, { method, path, body, timeoutMs, by, role = "operator" }) {
      const member = cluster.member(host);
      if (member?.cstate !== HostState.active) {
        throw new VirtxError("unreachable", `${cannotAsk(member?.peer ?? host, path)}: it is not active`);
      }
      const user = by === undefined ? undefined : formatUser({ kind: "user", name: by, role });
      const headers = user === undefined ? {} : { [HEADERS.principal]: user };
      // The prototype wants a body with each request.
      const text = method === "GET" ? undefined : JSON.stringify(body ?? null);
      const answer = await peers.askJson(
        member.peer,
        { method, path, headers, body: text, timeoutMs },
        ANSWER_MAX_BYTES,
      );
      if (by !== undefined && method !== "GET") await cluster.catchUp(host);
      return answer;
    },
  };
}
