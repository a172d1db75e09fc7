// SPDX-License-Identifier: GPL-2.0-or-later
import { type Domain, withDomain } from "./bindings/domain.ts";
import { cString, takeString } from "./bindings/memory.ts";
import type { Scheduler } from "./calls/scheduler.ts";
import { fromLibvirt } from "../domain_xml/former_paths.ts";

/** virDomainSnapshotCreateFlags */
const NO_METADATA = 1 << 2, DISK_ONLY = 1 << 4, REUSE_EXT = 1 << 5, ATOMIC = 1 << 7;
/** virDomainSaveRestoreFlags */
const RUNNING = 1 << 1;
const PAUSED = 1 << 2;

/**
 * The calls for snapshots of running guests. libvirt keeps no record of them, because it would refuse to
 * migrate the VM. Errors are those of Hypervisor.
 */
export class GuestSnapshots {
  readonly #scheduler: Scheduler;
  readonly #nameOf: (uuid: string) => string;

  constructor(scheduler: Scheduler, nameOf: (uuid: string) => string) {
    this.#scheduler = scheduler;
    this.#nameOf = nameOf;
  }

  /**
   * virDomainSnapshotCreateXML: all disks switch to existing files at one instant, or none does. The guest is
   * paused while its memory is written.
   */
  async take(uuid: string, xml: string, { hasMemory }: { readonly hasMemory: boolean }): Promise<void> {
    const [text, flags] = [cString(xml), NO_METADATA | REUSE_EXT | ATOMIC | (hasMemory ? 0 : DISK_ONLY)];
    const take = async (domain: Domain) => {
      const snapshot = await domain.object((libvirt, d) =>
        libvirt.virDomainSnapshotCreateXML(d, text, flags)
      );
      domain.libvirt.virDomainSnapshotFree(snapshot);
    };
    if (!hasMemory) return await this.#scheduler.relabel("take a snapshot of", uuid, take);
    // Like a migration, this takes as long as the memory is large.
    await this.#scheduler.use(
      "migrations",
      `save the memory of ${this.#nameOf(uuid)}`,
      (connection) => withDomain(connection, uuid, take),
    );
  }

  /** virDomainSnapshotListNames: the snapshots that other tools have had libvirt take. */
  libvirtNames(uuid: string): Promise<readonly string[]> {
    return this.#scheduler.look("list the snapshots of", uuid, async (domain) => {
      const names = new BigUint64Array(await domain.call((libvirt, d) => libvirt.virDomainSnapshotNum(d, 0)));
      if (names.length === 0) return [];
      const count = await domain.call((libvirt, d) =>
        libvirt.virDomainSnapshotListNames(d, names, names.length, 0)
      );
      return [...names.subarray(0, count)].flatMap((address) => {
        const name = Deno.UnsafePointer.create(address);
        return name ? takeString(domain.libvirt, name) : [];
      }).sort();
    });
  }

  /** virDomainSaveImageGetXMLDesc: the guest whose memory is in a file. */
  savedXml(file: string): Promise<string> {
    const path = cString(file);
    return this.#scheduler.ask("read a memory state", async (connection) => {
      const { libvirt } = connection;
      return fromLibvirt(takeString(
        libvirt,
        await connection.pointer((c) => libvirt.virDomainSaveImageGetXMLDesc(c, path, 0)),
      ));
    });
  }

  /**
   * virDomainRestoreFlags: the guest goes on with the memory in a file. The definition stays as it is.
   * @param adapt returns the XML for this run from the definition
   */
  async restore(
    uuid: string,
    file: string,
    adapt: (definition: string) => string,
    { staysPaused }: { readonly staysPaused?: boolean } = {},
  ): Promise<void> {
    const flags = staysPaused ? PAUSED : RUNNING;
    await this.#scheduler.use(
      "migrations",
      `restore the memory of ${this.#nameOf(uuid)}`,
      async (connection) => {
        const definition = await withDomain(connection, uuid, (domain) => domain.definitionWithSecrets());
        const [path, xml] = [cString(file), cString(adapt(definition))];
        await connection.int((c) => connection.libvirt.virDomainRestoreFlags(c, path, xml, flags));
      },
    );
  }

  /**
   * virDomainManagedSave: ends the guest. libvirt keeps its memory, and resumes from it at the next start.
   */
  async save(uuid: string): Promise<void> {
    await this.#scheduler.use(
      "migrations",
      `save the memory of ${this.#nameOf(uuid)}`,
      (connection) =>
        withDomain(
          connection,
          uuid,
          (domain) => domain.call((libvirt, d) => libvirt.virDomainManagedSave(d, 0)),
        ),
    );
  }

  /** virDomainManagedSaveRemove */
  async discardSave(uuid: string): Promise<void> {
    await this.#scheduler.change(
      "discard the saved memory of",
      uuid,
      (domain) => domain.call((libvirt, d) => libvirt.virDomainManagedSaveRemove(d, 0)),
    );
  }
}
