// SPDX-License-Identifier: GPL-2.0-or-later
import { Runstate } from "../model/enums.ts";
import { VirtxError } from "../model/error.ts";
import { ADDRESS_SOURCES, type GuestInfo } from "../model/guest.ts";
import { forEachConcurrently } from "../std/concurrently.ts";
import { fieldsOf } from "./fields.ts";
import type { Server } from "./server.ts";
import type { VmItem } from "./vms.ts";

/** A host gives an agent 30 s. A command that only mentions the addresses waits far less. */
const AGENT_MS = 40_000, ASIDE_MS = 1_500;
const HOSTS_AT_ONCE = 16;

/** What a running guest tells of itself. */
export async function guestOf(server: Server, vm: string, timeoutMs = AGENT_MS): Promise<GuestInfo> {
  const told = fieldsOf(
    (await server.request("GET", `/vms/${vm}/guest`, undefined, { timeoutMs })).body,
    "the guest",
  );
  return {
    noagent: told.textOr("noagent", "") || undefined,
    hostname: told.text("hostname"),
    os: told.text("os"),
    kernel: told.text("kernel"),
    users: told.texts("users"),
    filesystems: told.list("filesystems").map((fs) => ({
      mountpoint: fs.text("mountpoint"),
      type: fs.text("type"),
      total: fs.number("total"),
      used: fs.number("used"),
    })),
    interfaces: told.list("interfaces").map((card) => ({
      name: card.text("name"),
      mac: card.text("mac"),
      addresses: card.texts("addresses"),
    })),
    source: ADDRESS_SOURCES.find((known) => known === told.text("source")) ?? "none",
  };
}

/** The same, or undefined if the server does not tell at once. */
export async function guestIfKnown(server: Server, vm: string): Promise<GuestInfo | undefined> {
  try {
    return await guestOf(server, vm, ASIDE_MS);
  } catch (error) {
    if (error instanceof VirtxError && error.kind !== "internal") return undefined;
    throw error;
  }
}

/**
 * The addresses of the running ones among these VMs, by UUID. Each of their hosts is asked once.
 * @param unknown is told of a host that does not answer
 */
export async function addressesOf(
  server: Server,
  vms: readonly VmItem[],
  unknown: (host: string, why: string) => void,
): Promise<ReadonlyMap<string, readonly string[]>> {
  const running = vms.filter(({ runstate }) => runstate === Runstate.running);
  const found = new Map<string, readonly string[]>();
  await forEachConcurrently(HOSTS_AT_ONCE, Map.groupBy(running, ({ host }) => host), async ([host, own]) => {
    try {
      const { body } = await server.request("GET", `/hosts/${host}/addresses`);
      for (const item of fieldsOf(body, "the addresses").list("items")) {
        if (own.some(({ uuid }) => uuid === item.text("uuid"))) {
          found.set(item.text("uuid"), item.texts("addresses"));
        }
      }
    } catch (error) {
      if (!(error instanceof VirtxError) || error.kind === "internal") throw error;
      unknown(host, error.message);
    }
  });
  return found;
}

/** Has the agent of a guest do something. */
export async function askAgent(
  server: Server,
  vm: string,
  task: "password" | "sshkeys" | "time" | "trim",
  body?: object,
): Promise<void> {
  await server.request("POST", `/vms/${vm}/guest/${task}`, body ?? null, { timeoutMs: AGENT_MS });
}
