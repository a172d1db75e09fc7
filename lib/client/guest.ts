// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { ADDRESS_SOURCES, type GuestInfo } from "../model/guest.ts";
import { fieldsOf } from "./fields.ts";
import type { Server } from "./server.ts";

/** A host gives an agent 30 s. A command that only mentions the addresses waits far less. */
const AGENT_MS = 40_000, ASIDE_MS = 1_500;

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

/** Has the agent of a guest do something. */
export async function askAgent(
  server: Server,
  vm: string,
  task: "password" | "sshkeys" | "time",
  body?: object,
): Promise<void> {
  await server.request("POST", `/vms/${vm}/guest/${task}`, body ?? null, { timeoutMs: AGENT_MS });
}
