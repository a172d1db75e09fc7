// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { orRefusal, VirtxError } from "../../../model/error.ts";
import { type MessageLike, msg, safe } from "../../../model/message.ts";
import {
  BY_NAME,
  ClusterObjects,
  type ObjectKind,
  type ObjectStore,
} from "../../../registry/cluster_objects.ts";
import { isSameData } from "../../../std/json.ts";
import { KeyedMutex } from "../../../std/mutex.ts";
import { Mac, type ManagedNic } from "../../../wire/nics.ts";
import type { Forward, Network } from "../schema/networks.ts";
import { fixedIndex, guestIndex, rangeOf, reservedIn } from "../model/addresses.ts";

/** Addresses per object: 10,000 NICs are 40 objects for each host to follow. */
const BLOCK = 256;
const ATTEMPTS = 50;
/** Stands in an extra claim's `mac`, so that only the claim of its first address has a NIC's own. */
const NO_MAC = "00:00:00:00:00:00";

/** `vm` is empty once the NIC is gone. The claim stays, so that a restored NIC gets its address back. */
const ClaimSchema = z.object({
  index: z.int().min(1).max(65_534),
  mac: Mac,
  vm: z.string(),
  /** The firewall groups that the NIC names, so that all hosts know a group's addresses. */
  groups: z.array(z.string()).optional(),
  /** The NIC, if this is not its first address. */
  extraOf: Mac.optional(),
});
export type Claim = Readonly<z.output<typeof ClaimSchema>>;

const BlockSchema = z.object({ name: z.string(), network: z.int(), claims: z.array(ClaimSchema) });
type Block = z.output<typeof BlockSchema>;

const ADDRESSES: ObjectKind<Block | undefined> = {
  name: "addresses",
  called: "the addresses of NICs",
  schema: BlockSchema,
  absent: undefined,
  naming: BY_NAME,
  isPolled: true,
};

/** The first address of a forward's NIC. If it names none, the lowest of the VM's on that network. */
export function forwardTarget(
  claims: readonly Claim[],
  { vm, mac }: Pick<Forward, "vm" | "mac">,
): Claim | undefined {
  return claims.filter((claim) => claim.vm === vm && !claim.extraOf && claim.mac === (mac ?? claim.mac))
    .sort((a, b) => a.index - b.index)[0];
}

export function macOf({ mac, extraOf }: Claim): string {
  return extraOf ?? mac;
}

/** Gives each address to one NIC in the cluster, by compare-and-set on the shared storage. */
export class Addresses {
  readonly #blocks: ClusterObjects<Block | undefined>;
  readonly #turns = new KeyedMutex();
  #known: ReadonlyMap<string, Block>;

  /**
   * @param isGone whether a VM surely does not exist any more
   * @param ofHosts the hosts' cluster addresses, which no guest gets
   * @param nameOf the name of a VM, if it is known
   */
  constructor(
    store: ObjectStore,
    private readonly isGone: (vm: string) => Promise<boolean>,
    private readonly ofHosts: () => readonly string[],
    private readonly nameOf: (vm: string) => string | undefined = () => undefined,
  ) {
    this.#blocks = new ClusterObjects(ADDRESSES, store);
    this.#known = this.#blocks.cached;
  }

  /** The claims as last read. Needs no shared storage. */
  of({ id }: Network): readonly Claim[] {
    return [...this.#known.values()].flatMap(({ network, claims }) => network === id ? claims : []);
  }

  /** @param renews whether signatures are renewed too */
  async read(renews: boolean = false): Promise<void> {
    await this.#turns.run("read", async () => {
      if (renews) await this.#blocks.refresh();
      this.#known = await this.#blocks.all().catch((error) => {
        // One damaged block must not stop other networks. Nobody can claim an address in it.
        if (error instanceof VirtxError && error.kind === "conflict") return this.#blocks.cached;
        throw error;
      });
    });
  }

  /**
   * The offset that a NIC has or would get, by the claims as last read.
   * @throws VirtxError invalid, conflict
   */
  async choose(network: Network, vm: string, nic: ManagedNic): Promise<number> {
    await this.#extraIndexes(network, vm, nic);
    return await this.#firstIndex(network, vm, nic);
  }

  /** Whether {@link claim} has nothing to do. @param own the claims of the NIC's VM */
  isClaimed(network: Network, own: readonly Claim[], nic: ManagedNic): boolean {
    const first = own.find(({ mac }) => mac === nic.mac);
    if (!first || nic.ip && guestIndex(network, nic.ip) !== first.index) return false;
    const held = own.filter((claim) => macOf(claim) === nic.mac);
    const wanted = new Set([first.index, ...this.#wishedExtras(network, nic)]);
    return held.length === wanted.size &&
      held.every(({ index, groups = [] }) => wanted.has(index) && isSameData(groups, nic.firewall));
  }

  #wishedExtras(network: Network, { extra_ips = [], guest_ips = [] }: ManagedNic): readonly number[] {
    return [...extra_ips, ...guest_ips].flatMap((ip) => guestIndex(network, ip, this.ofHosts()) ?? []);
  }

  async #extraIndexes(network: Network, vm: string, nic: ManagedNic): Promise<ReadonlySet<number>> {
    const indexes = new Set<number>();
    for (const ip of nic.extra_ips ?? []) indexes.add(await this.#firstIndex(network, vm, { ...nic, ip }));
    for (const ip of nic.guest_ips ?? []) {
      const index = await orRefusal(this.#firstIndex(network, vm, { ...nic, ip }));
      if (typeof index === "number") indexes.add(index);
    }
    return indexes;
  }

  async #firstIndex(network: Network, vm: string, nic: ManagedNic): Promise<number> {
    const { mac, ip } = nic;
    const claims = this.of(network), byIndex = new Map(claims.map((claim) => [claim.index, claim]));
    const of = msg`of network "${network.name}"`;
    const isFree = async ({ vm }: Claim): Promise<boolean> => vm === "" || await this.isGone(vm);
    const reserved = [...reservedIn(network, this.ofHosts()), ...this.#wishedExtras(network, nic)];
    const holder = ({ vm }: Claim): MessageLike =>
      this.nameOf(vm) ? msg`VM "${this.nameOf(vm)}" (${vm})` : msg`VM ${vm}`;
    const own = claims.find((claim) => claim.mac === mac);
    if (own && own.vm !== vm && !await isFree(own)) {
      throw new VirtxError("conflict", msg`${holder(own)} ${of} has the MAC address ${safe(mac)}`);
    }
    if (ip) {
      const index = fixedIndex(network, ip, this.ofHosts());
      const other = byIndex.get(index);
      // A NIC without a MAC address is only being checked, and may be the one that has the claim.
      if (!other || macOf(other) === mac || !mac && other.vm === vm || await isFree(other)) return index;
      throw new VirtxError("conflict", msg`address ${safe(ip)} ${of} belongs to ${holder(other)}`);
    }
    if (own) return own.index;
    const [first, last] = rangeOf(network) ?? [1, 0];
    for (const reuses of [false, true]) {
      for (let index = first; index <= last; index++) {
        const other = byIndex.get(index);
        if (!reserved.includes(index) && (!other || reuses && await isFree(other))) return index;
      }
    }
    throw new VirtxError("conflict", msg`all addresses ${of} are taken`);
  }

  /** Gives a NIC its addresses, unless it has the right ones. Call {@link read} first. */
  async claim(network: Network, vm: string, nic: ManagedNic): Promise<void> {
    await this.#turns.run("claim", async () => {
      const held = this.of(network).filter(({ extraOf }) => extraOf === nic.mac);
      const steps = ATTEMPTS + held.length + this.#wishedExtras(network, nic).length;
      for (let step = 0; step < steps; step++) if (!await this.#claimNext(network, vm, nic)) return;
      throw new VirtxError("unavailable", msg`other hosts claim addresses all the time; try again`);
    });
  }

  /** Tries to correct one claim. Returns false if all are right. */
  async #claimNext(network: Network, vm: string, nic: ManagedNic): Promise<boolean> {
    const { mac, firewall } = nic;
    const claims = this.of(network);
    const put = async (index: number, owner?: Pick<Claim, "mac" | "extraOf">): Promise<boolean> => {
      const seen = claims.find((claim) => claim.index === index);
      const next = owner && { index, ...owner, vm, ...firewall.length > 0 && { groups: [...firewall] } };
      const content = (claim?: Claim): string =>
        [claim?.mac, claim?.extraOf, claim?.vm, claim?.groups].join(" ");
      if (content(seen) === content(next)) return false;
      await this.#swap(network, index, seen, next);
      return true;
    };
    const first = await this.#firstIndex(network, vm, nic);
    if (await put(first, { mac })) return true;
    const wished = this.#wishedExtras(network, nic);
    const former = claims.find((claim) =>
      macOf(claim) === mac && claim.index !== first && !(claim.extraOf && wished.includes(claim.index))
    );
    const extra = { mac: NO_MAC, extraOf: mac };
    if (former) return await put(former.index, wished.includes(former.index) ? extra : undefined);
    for (const index of await this.#extraIndexes(network, vm, nic)) {
      if (index !== first && await put(index, extra)) return true;
    }
    return false;
  }

  async release(network: Network, claim: Claim): Promise<void> {
    await this.#swap(network, claim.index, claim, { ...claim, vm: "" });
  }

  /** Removes the claims of a deleted network. */
  async forget({ id }: Network): Promise<void> {
    await this.read();
    for (const { name, network } of this.#known.values()) {
      if (network === id) await this.#blocks.change(name, () => undefined);
    }
  }

  /** Does nothing if another host has changed that address. */
  async #swap(
    { id }: Network,
    index: number,
    seen: Claim | undefined,
    next: Claim | undefined,
  ): Promise<void> {
    const name = `${id}-${Math.floor(index / BLOCK)}`;
    await this.#blocks.change(name, (block) => {
      const claims = block?.claims ?? [], now = claims.find((claim) => claim.index === index);
      if (!isSameData(now, seen)) return block;
      return { ...block, name, network: id, claims: claims.filter((one) => one !== now).concat(next ?? []) };
    });
    await this.read();
  }
}
