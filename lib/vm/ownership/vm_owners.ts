// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Who owns a VM, and with it all that carries its UUID: detached disks, backups and entries of the trash.
 *
 * Scopes select by name, tags and host. While a VM exists, its definition has those. For the time after, one
 * record has them as they last were. The copies in backups, the trash and the records of disks may predate a
 * hand-over, so they only decide for a VM without a record: one that 0.6.0 or another cluster has deleted.
 */
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { logFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { parseSummary } from "../../domain_xml/summary.ts";
import { teamsOf, withTeamsOf } from "../../model/access/teams.ts";
import type { Scoped, VmScope } from "../../model/access/vm_scope.ts";
import { escapingNics, UNFILTERED_FIELD } from "../../model/definition/unfiltered_nics.ts";
import { ignoring } from "../../model/error.ts";
import type { CustomField, Net, Vmdef } from "../../model/vm.ts";
import type { Change } from "../../registry/change.ts";
import type { VmOwner, VmOwnerRecords } from "../../registry/ownership.ts";
import { forEachConcurrently } from "../../std/concurrently.ts";
import { isSameData } from "../../std/json.ts";
import { showDomain } from "../../domain_xml/show.ts";
import { networkOf } from "../../model/network.ts";

const READS_AT_ONCE = 16;
/** A record precedes the entry in the trash, so a new one may seem to be of no use. */
const KEPT_AT_LEAST_MS = 86_400_000;

export interface VmOwnersOptions {
  readonly records: VmOwnerRecords;
  readonly inventory: Pick<Inventory, "vm">;
  readonly hostUuid: string;
  /** Those of all teams, tokens and groups. */
  readonly scopes: () => readonly (VmScope | undefined)[];
  /** The tags by which firewall groups select VMs, as NAME=VALUE. */
  readonly groupTags?: () => Promise<ReadonlySet<string> | undefined>;
  readonly log: Logger;
}

export class VmOwners {
  readonly #o: VmOwnersOptions;
  readonly #seen = new Map<string, { readonly generation: number; readonly value: VmOwner | undefined }>();

  constructor(options: VmOwnersOptions) {
    this.#o = options;
  }

  /**
   * What scopes compare for a VM and its data. Undefined if it is gone and has no record.
   * @throws VirtxError storage, conflict: a record that cannot be read must not revive an earlier owner
   */
  async of(vm: string): Promise<Scoped | undefined> {
    return this.#o.inventory.vm(vm) ?? await this.#read(vm);
  }

  /** {@link of} for a list. It opens only the records that have changed since it last saw them. */
  async ofAll(vms: Iterable<string>): Promise<ReadonlyMap<string, Scoped | undefined>> {
    const { inventory } = this.#o;
    const owners = new Map<string, Scoped | undefined>();
    for (const vm of vms) owners.set(vm, inventory.vm(vm));
    const gone = [...owners.keys()].filter((vm) => owners.get(vm) === undefined);
    await this.#refresh(gone);
    for (const vm of gone) owners.set(vm, this.#seen.get(vm)?.value);
    return owners;
  }

  /** The tags that a VM had earlier, with those of its present teams in place of the teams of that time. */
  tagsFor(earlier: readonly CustomField[], owner: Scoped | undefined): readonly CustomField[] {
    return owner ? withTeamsOf(earlier, owner.custom, this.#o.scopes()) : earlier;
  }

  /**
   * An earlier definition of a VM with the firewall groups that the VM had last, by its tags and its NICs.
   * Where it had none, the earlier ones stay.
   */
  async withLastGroups(
    earlier: Vmdef,
    owner: Scoped & Pick<VmOwner, "firewalls"> | undefined,
  ): Promise<Vmdef> {
    if (owner === undefined) return earlier;
    const nets = earlier.nets.map((net) => {
      const firewall = networkOf(net) && owner.firewalls?.[net.mac];
      return firewall ? { ...net, firewall } : net;
    });
    const selecting = await this.#selectingGroups([...owner.custom, ...earlier.custom]);
    if (!owner.custom.some((tag) => selecting.includes(tag))) return { ...earlier, nets };
    const last = owner.custom.filter((tag) => selecting.includes(tag) || tag.name === UNFILTERED_FIELD);
    const custom = [
      ...earlier.custom.flatMap((tag) =>
        last.find(({ name }) => name === tag.name) ?? (selecting.includes(tag) ? [] : tag)
      ),
      ...last.filter((tag) => earlier.custom.every(({ name }) => name !== tag.name)),
    ];
    return { ...earlier, nets, custom };
  }

  /**
   * A restored definition, with the links down of the NICs that would newly escape its firewall groups. A
   * recovery is not refused for that.
   * @param before the VM's present definition, or else its stored one. Without it, no NIC has escaped so far
   */
  async withEscapingNicsDown(restored: Vmdef, before: Vmdef | undefined): Promise<Vmdef> {
    const escaping = await escapingNics(restored, before, async () => await this.#o.groupTags?.());
    const nets = restored.nets.map((net): Net =>
      escaping.some((one) => one.net === net) ? { ...net, link: "down" } : net
    );
    return { ...restored, nets };
  }

  /** Whether a NIC escapes the groups that select a VM. Undefined if unknown, so that a deletion goes on. */
  async isUnfiltered(vm: string, xml: string): Promise<boolean | undefined> {
    try {
      const { def } = showDomain(vm, xml);
      return (await escapingNics(def, undefined, async () => await this.#o.groupTags?.())).length > 0;
    } catch (error) {
      logFailure(this.#o.log, "warn", "cannot read the firewall groups of a VM", error, { vm });
      return undefined;
    }
  }

  /**
   * Records the owner after a deletion or a hand-over; other tools may remove the VM later. A failed write is
   * only logged, since a full storage must not prevent a deletion.
   * @param isLate whether recovery found the change, so that a record may be newer
   */
  async follow(
    { vm, oldXml, newXml }: Pick<Change, "vm" | "oldXml" | "newXml">,
    isLate: boolean,
  ): Promise<void> {
    const { records, hostUuid: host, log } = this.#o;
    if (oldXml === undefined) return;
    try {
      const { name, custom } = parseSummary(newXml ?? oldXml);
      const isHandedOver = !isSameData(
        this.#selectedBy(parseSummary(oldXml)),
        this.#selectedBy({ name, custom }),
      );
      if (!isHandedOver && newXml !== undefined) return;
      const firewalls = Object.fromEntries(
        showDomain(vm, newXml ?? oldXml).def.nets.flatMap(({ mac, firewall }) =>
          firewall?.length ? [[mac, firewall] as const] : []
        ),
      );
      const namesGroups = Object.keys(firewalls).length > 0;
      if (!isHandedOver && !namesGroups && !await this.#needsRecord(vm, custom)) return;
      await records.update(vm, (now) => {
        const value = {
          name,
          custom,
          host,
          isHandedOver: isHandedOver || now?.value?.isHandedOver === true,
          ...namesGroups && { firewalls },
        };
        return Promise.resolve(isLate && now?.value ? undefined : { value });
      });
    } catch (error) {
      logFailure(log, "warn", "cannot record the owner of a VM", error, { vm });
    }
  }

  /**
   * Removes the records of deleted VMs that have left nothing. Those of VMs that have changed hands stay,
   * because an earlier backup may return from an off-site target.
   * @param vmsWithData undefined if that is not known now
   */
  async sweep(vmsWithData: () => Promise<ReadonlySet<string> | undefined>): Promise<void> {
    const { records, inventory } = this.#o;
    await records.sweep();
    const keys = new Set(await records.keys());
    for (const vm of this.#seen.keys()) if (!keys.has(vm)) this.#seen.delete(vm);
    const gone = [...keys].filter((vm) => inventory.vm(vm) === undefined);
    const withData = gone.length > 0 ? await vmsWithData() : undefined;
    if (withData === undefined) return;
    const unused = gone.filter((vm) => !withData.has(vm));
    await this.#refresh(unused);
    for (const vm of unused.filter((vm) => this.#seen.get(vm)?.value?.isHandedOver === false)) {
      await records.update(vm, (now) => {
        const isDue = now?.value?.isHandedOver === false && now.ageMs > KEPT_AT_LEAST_MS;
        return Promise.resolve(isDue ? { value: undefined } : undefined);
      });
    }
  }

  #selectedBy({ name, custom }: Scoped): unknown {
    const scopes = this.#o.scopes();
    return [teamsOf(custom, scopes).toSorted(), scopes.some((scope) => scope?.name !== undefined) && name];
  }

  async #selectingGroups(custom: readonly CustomField[]): Promise<readonly CustomField[]> {
    const tags = custom.length > 0 ? await this.#o.groupTags?.() : undefined;
    return custom.filter(({ name, value }) => tags?.has(`${name}=${value}`));
  }

  /** A cluster without teams and firewall groups pays nothing for them. */
  async #needsRecord(vm: string, custom: readonly CustomField[]): Promise<boolean> {
    const scopes = this.#o.scopes();
    return scopes.some((scope) => scope !== undefined) || teamsOf(custom, scopes).length > 0 ||
      await this.#o.records.glance(vm) > 0 || (await this.#selectingGroups(custom)).length > 0;
  }

  async #refresh(vms: readonly string[]): Promise<void> {
    if (vms.length === 0) return;
    const changed = await this.#o.records.changed(vms.map((vm) => [vm, this.#seen.get(vm)?.generation ?? 0]));
    // One damaged record must not block the lists and quotas of all teams. Its own VM's data stays closed.
    await forEachConcurrently(
      READS_AT_ONCE,
      changed,
      async (vm) => void await this.#read(vm).catch(ignoring("conflict")),
    );
  }

  async #read(vm: string): Promise<VmOwner | undefined> {
    const record = await this.#o.records.read(vm);
    if (record) this.#seen.set(vm, { generation: record.generation, value: record.value });
    else this.#seen.delete(vm);
    return record?.value;
  }
}
