// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../cluster/cluster.ts";
import { changeHostUuid } from "../../libvirt/host_uuid.ts";
import { isSameMachine, type Machine } from "../../model/cluster/machine.ts";
import type { MachineRecord, MachineRecords } from "../../registry/machine_record.ts";

/** Dependencies of {@link HostIdentity}. */
export interface HostIdentityOptions {
  readonly records: MachineRecords;
  readonly cluster: Pick<Cluster, "twin" | "standing" | "stand">;
  /** This host's UUID, from libvirt. */
  readonly host: string;
  /** This host's name. */
  readonly name: string;
  /** This machine. */
  readonly machine: Machine;
}

/**
 * Decides whether this machine is the host whose UUID it has. Two machines can have the same UUID: a copied
 * disk contains libvirt's, and some vendors give many boards the same one. The second machine would take over
 * the VMs that the first one has registered, although their guests may be running there.
 *
 * The UUID belongs to the first machine that records itself on the shared storage. A host that was renamed,
 * reinstalled or repaired is recognised by its hardware.
 */
export class HostIdentity {
  readonly #o: HostIdentityOptions;
  /** A new UUID to suggest for this machine. */
  readonly #free = crypto.randomUUID();

  constructor(options: HostIdentityOptions) {
    this.#o = options;
  }

  /**
   * Returns why this machine must not act as the host, and what to do about it, or undefined if it may.
   * Announces the result to the other hosts.
   * @throws VirtxError storage, unavailable
   */
  async objection(): Promise<string | undefined> {
    const { cluster, records, host, machine } = this.#o;
    // An established host continues when a second machine appears.
    const isEstablished = cluster.standing === "host";
    const twin = isEstablished ? undefined : await cluster.twin();
    const holder = await records.peek(host) ?? (twin ? undefined : await this.#claim());
    const file = records.path(host);
    if (holder !== undefined && !isSameMachine(holder.machine, machine)) {
      await cluster.stand("twin");
      const exception =
        `Remove ${file} if "${holder.name}" is gone permanently, or is this machine with new hardware`;
      return this.#conflict(holder.name, "", `${exception}. Otherwise give`);
    }
    if (twin !== undefined) {
      await cluster.stand("twin");
      return this.#conflict(twin.name, ` at ${twin.address}`);
    }
    if (holder === undefined && !isEstablished) {
      return `${file} cannot be read: remove it if no other machine has the same host UUID as this one`;
    }
    await cluster.stand("host");
    return undefined;
  }

  /**
   * Updates the record with this machine's current name and hardware. Call it only while there is no
   * {@link objection}.
   */
  async renew(): Promise<void> {
    const { records, host, machine } = this.#o;
    const before = await records.peek(host);
    const hardware = machine.hardware.length > 0 ? machine.hardware : before?.machine.hardware ?? [];
    const now = { ...this.#record, machine: { ...machine, hardware } };
    if (JSON.stringify(now) !== JSON.stringify(before)) await records.write(now);
  }

  /** Records this machine, unless another one is faster. Returns the record that is there afterwards. */
  async #claim(): Promise<MachineRecord | undefined> {
    await this.#o.records.writeOnce(this.#record);
    return await this.#o.records.peek(this.#o.host);
  }

  get #record(): MachineRecord {
    const { host, name, machine } = this.#o;
    return { host, name, machine };
  }

  /** The command is at the end, so that it can be copied. */
  #conflict(other: string, where: string, give = "Give"): string {
    return `this machine has the same host UUID as "${other}"${where}: ${this.#o.host}. The guests of "${other}" may be running. ` +
      `${give} one of the two a UUID of its own: ${changeHostUuid(this.#free)} virtxd`;
  }
}
