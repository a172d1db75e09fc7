// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Which VM has a name: the states of its claim on the shared storage. Only `take` and `sweep` write. Readers
 * derive the rest from the journal and the registry.
 *
 * ```text
 *   +------+   take    +------+   no longer open, and the VM is registered with the name   +------------+
 *   | free |---------->| open |----------------------------------------------------------->| registered |
 *   +------+           +------+                                                            +------------+
 *      ^                ^    | the change is undone, or its host is down                         |
 *      |           take |    | and the claim is older than YOUNG_MS                              |
 *      |                |    v                                                                   |
 *      |   sweep      +--------+                 the VM is renamed or deleted                    |
 *      +--------------| lapsed |<----------------------------------------------------------------+
 *                     +--------+
 * ```
 *
 * An open or registered claim keeps other VMs from the name. `sweep` frees claims after OBSOLETE_MS,
 * registered ones too: by then the inventory of every host has the name.
 */
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { parseSummary } from "../../domain_xml/summary.ts";
import { ifReadable } from "../../domain_xml/xml/if_readable.ts";
import { virtxdAway } from "../../model/cluster/host_condition.ts";
import { HostState } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { mention, type Message, msg, safe } from "../../model/message.ts";
import type { Generation } from "../../registry/generations.ts";
import type { Journal } from "../../registry/journal.ts";
import { nameKey, type NameRecord, type NameRecords } from "../../registry/name_record.ts";
import type { Registry } from "../../registry/registry.ts";
import { YOUNG_MS } from "./disk_owners.ts";
import { coded } from "../../model/message_codes.ts";

/** By this age, gossip has long told every host what became of a claim. */
const OBSOLETE_MS = 86_400_000;
/** How many records one sweep reads. */
const SWEPT = 50;

/** How a refusal ends. */
export const NAME_ADVICE = "choose another name, or use --allow-duplicate-name";

/** Dependencies of {@link NameClaims}. */
export interface NameClaimsOptions {
  readonly nameRecords: NameRecords;
  readonly inventory: Pick<Inventory, "host" | "vms">;
  readonly journal: Pick<Journal, "openRecord">;
  readonly registry: Pick<Registry, "everywhere">;
  /** This host's UUID. */
  readonly host: string;
}

/**
 * Keeps VM names unique across hosts. The inventory knows the names of existing VMs, but learns of new ones
 * late. So a change that gives a VM a name first claims it on the storage, where only one host can win.
 *
 * A claim counts while its change is in the journal of a live host, and then while the VM's registered
 * definition has the name. So nothing has to release it, whether the change fails, the daemon is killed, or
 * the VM is renamed or deleted.
 */
export class NameClaims {
  readonly #o: NameClaimsOptions;

  constructor(options: NameClaimsOptions) {
    this.#o = options;
  }

  /** Why the VM cannot have the name according to the inventory. Undefined if it can. */
  knownRefusal(name: string, vm: string): Message | undefined {
    for (const other of this.#o.inventory.vms()) {
      if (other.name === name && other.uuid !== vm) {
        return this.#refusal(name, other.uuid, other.host, "already exists");
      }
    }
    return undefined;
  }

  /** The same, including the claims on the storage. It claims nothing. */
  async refusal(name: string, vm: string): Promise<Message | undefined> {
    const { nameRecords } = this.#o;
    const known = this.knownRefusal(name, vm);
    // A full read writes to get past NFS caches, which a dry run must not do for a name that was never used.
    if (known !== undefined || await nameRecords.glance(nameKey(name)) === 0) return known;
    return await this.#claimedByOther(name, vm, await nameRecords.read(nameKey(name)));
  }

  /**
   * Claims the name. If this host seems dead for {@link YOUNG_MS}, others may take it, so a change that has
   * lasted must claim it again before it defines the VM.
   * @param change the ID of a change that is in the journal already
   * @returns why the VM cannot have the name, or undefined if it has the claim
   */
  async take(name: string, vm: string, change: string): Promise<Message | undefined> {
    const { nameRecords, host } = this.#o;
    let refusal: Message | undefined;
    await nameRecords.update(nameKey(name), async (now) => {
      refusal = await this.#claimedByOther(name, vm, now);
      return refusal === undefined ? { value: { vm, host, change } } : undefined;
    });
    return refusal ?? this.knownRefusal(name, vm);
  }

  /** Frees some obsolete records, and removes those that have been free for long. */
  async sweep(): Promise<void> {
    const { nameRecords } = this.#o;
    const keys = await nameRecords.keys();
    const first = Math.floor(Math.random() * keys.length);
    for (const key of [...keys.slice(first), ...keys.slice(0, first)].slice(0, SWEPT)) {
      await nameRecords.update(key, async (now) => {
        const isObsolete = now?.value && now.ageMs > OBSOLETE_MS && !await this.#isOpen(now.value, now.ageMs);
        return isObsolete ? { value: undefined } : undefined;
      }).catch((error) => {
        if (!(error instanceof VirtxError) || error.kind !== "conflict") throw error; // unreadable: it stays
      });
    }
    await nameRecords.sweep();
  }

  async #claimedByOther(
    name: string,
    except: string,
    record: Generation<NameRecord> | undefined,
  ): Promise<Message | undefined> {
    if (record?.value === undefined || record.value.vm === except) return undefined;
    const { vm, host } = record.value;
    // The journal comes first: a change registers its definition before it leaves the journal.
    if (await this.#isOpen(record.value, record.ageMs)) {
      return this.#refusal(name, vm, host, "is being created or renamed");
    }
    const registered = (await this.#o.registry.everywhere(vm))
      .find(({ xml }) => ifReadable(() => parseSummary(xml).name) === name);
    return registered && this.#refusal(name, vm, registered.host, "already exists");
  }

  /** Whether the claim's change may still complete. */
  async #isOpen({ host, change }: NameRecord, ageMs: number): Promise<boolean> {
    const known = this.#o.inventory.host(host);
    const isAlive = host === this.#o.host ||
      known?.cstate === HostState.active && !virtxdAway(known.conditions);
    return (isAlive || ageMs < YOUNG_MS) && await this.#o.journal.openRecord(host, change) !== undefined;
  }

  #refusal(name: string, vm: string, host: string, verb: string): Message {
    const hostName = this.#o.inventory.host(host)?.def.name ?? host;
    const taken = msg`a VM named "${mention.vm(name, vm)}" ${safe(verb)} on ${hostName} (${vm})`;
    return coded("name_taken", msg`${taken}; ${safe(NAME_ADVICE)}`);
  }
}
