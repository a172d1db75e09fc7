// SPDX-License-Identifier: GPL-2.0-or-later
import { element, printXml } from "../domain_xml/xml/element.ts";
import type { Connection } from "./bindings/connection.ts";
import { SecretUsage } from "./bindings/constants.ts";
import { borrowString, cString, OutPointer, readPointers } from "./bindings/memory.ts";
import type { Scheduler } from "./calls/scheduler.ts";

/** VIR_CONNECT_LIST_SECRETS_EPHEMERAL */
const LIST_EPHEMERAL = 1;

/** A password or key of a disk, for libvirt. */
export interface DiskSecret {
  /** Default: iscsi. The value of a Ceph secret is base64. */
  readonly type?: "iscsi" | "ceph" | undefined;
  /** By this the `<auth>` of a disk refers to it. */
  readonly usage: string;
  /** For people who look at it with virsh. */
  readonly description: string;
  readonly value: string;
}

/**
 * The disk secrets of this host's libvirt. They are ephemeral, so libvirt writes them to no disk and forgets
 * them when its daemon ends; virtsecretd does that when it is idle. They are private, so libvirt tells their
 * values only to QEMU.
 */
export class LibvirtSecrets {
  readonly #scheduler: Pick<Scheduler, "ask">;

  constructor(scheduler: Pick<Scheduler, "ask">) {
    this.#scheduler = scheduler;
  }

  /**
   * virSecretDefineXML, virSecretSetValue: makes a secret, or replaces the value of the one with this usage.
   */
  put({ type = "iscsi", usage, description, value }: DiskSecret): Promise<void> {
    return this.#scheduler.ask("give a secret to libvirt", async (connection) => {
      const { libvirt } = connection;
      // libvirt refuses a second secret with the same usage, so one that is there keeps its UUID.
      const uuid = (await visit(connection, () => Promise.resolve())).get(usage);
      const xml = cString(printXml(element(
        "secret",
        { ephemeral: "yes", private: "yes" },
        uuid === undefined ? undefined : element("uuid", {}, uuid),
        element("description", {}, description),
        element("usage", { type }, element(type === "ceph" ? "name" : "target", {}, usage)),
      )));
      const secret = await connection.pointer((c) => libvirt.virSecretDefineXML(c, xml, 0));
      const bytes = type === "ceph" ? Uint8Array.fromBase64(value) : new TextEncoder().encode(value);
      try {
        await connection.int(() => libvirt.virSecretSetValue(secret, bytes, BigInt(bytes.length), 0));
      } finally {
        bytes.fill(0);
        libvirt.virSecretFree(secret);
      }
    });
  }

  /** The usages of all ephemeral ones. */
  usages(): Promise<readonly string[]> {
    return this.#scheduler.ask(
      "list the secrets",
      async (connection) => [...(await visit(connection, () => Promise.resolve())).keys()],
    );
  }

  /** virSecretUndefine. Does nothing if there is no such secret. Guests that run keep what they have got. */
  remove(usage: string): Promise<void> {
    return this.#scheduler.ask("remove a secret", async (connection) => {
      await visit(connection, async (secret, found) => {
        if (found === usage) await connection.int(() => connection.libvirt.virSecretUndefine(secret));
      });
    });
  }
}

/** virConnectListAllSecrets: calls back with each ephemeral secret of disks. Returns their UUIDs by usage. */
async function visit(
  connection: Connection,
  each: (secret: Deno.PointerObject, usage: string) => Promise<void>,
): Promise<ReadonlyMap<string, string>> {
  const { libvirt } = connection;
  const list = new OutPointer();
  const count = await connection.int((c) => libvirt.virConnectListAllSecrets(c, list.buffer, LIST_EPHEMERAL));
  const secrets = list.value === null ? [] : readPointers(list.value, count);
  const found = new Map<string, string>();
  try {
    for (const secret of secrets) {
      const type = libvirt.virSecretGetUsageType(secret);
      if (type !== SecretUsage.iscsi && type !== SecretUsage.ceph) continue;
      const usage = borrowString(libvirt.virSecretGetUsageID(secret));
      const uuid = new Uint8Array(16);
      libvirt.virSecretGetUUID(secret, uuid);
      found.set(usage, uuid.toHex());
      await each(secret, usage);
    }
    return found;
  } finally {
    for (const secret of secrets) libvirt.virSecretFree(secret);
    libvirt.free(list.value);
  }
}
