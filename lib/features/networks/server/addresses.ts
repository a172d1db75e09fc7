// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { VirtxError } from "../../../model/error.ts";
import {
  BY_NAME,
  ClusterObjects,
  type ObjectKind,
  type ObjectStore,
} from "../../../registry/cluster_objects.ts";
import { isSameData } from "../../../std/json.ts";
import { KeyedMutex } from "../../../std/mutex.ts";
import { Mac, type ManagedNic } from "../../../wire/nics.ts";
import type { Network } from "../schema/networks.ts";
import { fixedIndex, rangeOf, reservedIn } from "../model/addresses.ts";

/** Addresses per object: 10,000 NICs are 40 objects for each host to follow. */
const BLOCK = 256;
const ATTEMPTS = 50;

/** `vm` is empty once the NIC is gone. The claim stays, so that a restored NIC gets its address back. */
const ClaimSchema = z.object({
  index: z.int().min(1).max(65_534),
  mac: Mac,
  vm: z.string(),
  /** The firewall groups that the NIC names, so that all hosts know a group's addresses. */
  groups: z.array(z.string()).optional(),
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

/** The NIC that a forward leads to: of a VM's NICs on that network, the one with the lowest address. */
export function forwardTarget(claims: readonly Claim[], vm: string): Claim | undefined {
  return claims.filter((claim) => claim.vm === vm).sort((a, b) => a.index - b.index)[0];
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
  async choose(network: Network, vm: string, { mac, ip }: ManagedNic): Promise<number> {
    const claims = this.of(network), byIndex = new Map(claims.map((claim) => [claim.index, claim]));
    const of = `of network "${network.name}"`;
    const isFree = async ({ vm }: Claim): Promise<boolean> => vm === "" || await this.isGone(vm);
    const reserved = reservedIn(network, this.ofHosts());
    const holder = ({ vm }: Claim): string =>
      this.nameOf(vm) ? `VM "${this.nameOf(vm)}" (${vm})` : `VM ${vm}`;
    const own = claims.find((claim) => claim.mac === mac);
    if (own && own.vm !== vm && !await isFree(own)) {
      throw new VirtxError("conflict", `${holder(own)} ${of} has the MAC address ${mac}`);
    }
    if (ip) {
      const index = fixedIndex(network, ip, this.ofHosts());
      const other = byIndex.get(index);
      // A NIC without a MAC address is only being checked, and may be the one that has the claim.
      if (!other || other.mac === mac || !mac && other.vm === vm || await isFree(other)) return index;
      throw new VirtxError("conflict", `address ${ip} ${of} belongs to ${holder(other)}`);
    }
    if (own) return own.index;
    const [first, last] = rangeOf(network) ?? [1, 0];
    for (const reuses of [false, true]) {
      for (let index = first; index <= last; index++) {
        const other = byIndex.get(index);
        if (!reserved.includes(index) && (!other || reuses && await isFree(other))) return index;
      }
    }
    throw new VirtxError("conflict", `all addresses ${of} are taken`);
  }

  /** Gives a NIC an address, unless it has the right one. Call {@link read} first. */
  async claim(network: Network, vm: string, nic: ManagedNic): Promise<void> {
    await this.#turns.run("claim", async () => {
      for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
        const claims = this.of(network), index = await this.choose(network, vm, nic);
        const seen = claims.find((claim) => claim.index === index), { mac } = nic;
        const former = claims.find((claim) => claim.mac === mac && claim !== seen);
        const wanted = { index, mac, vm, ...nic.firewall.length > 0 && { groups: [...nic.firewall] } };
        const isRight = seen?.mac === mac && seen.vm === vm && isSameData(seen.groups, wanted.groups);
        if (!isRight) await this.#swap(network, index, seen, wanted);
        else if (former) await this.#swap(network, former.index, former, undefined);
        else return;
      }
      throw new VirtxError("unavailable", "other hosts claim addresses all the time; try again");
    });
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
