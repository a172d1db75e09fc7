// SPDX-License-Identifier: GPL-2.0-or-later
import { Subnet } from "../../../model/definition/subnet.ts";
import { VirtxError } from "../../../model/error.ts";
import { msg, safe } from "../../../model/message.ts";
import type { ManagedNic } from "../../../wire/nics.ts";
import { fixedIndex, guestIndex } from "../model/addresses.ts";
import type { Network } from "../schema/networks.ts";
import { type Addresses, type Claim, forwardTarget, macOf } from "./addresses.ts";
import type { HostNetworksOptions } from "./options.ts";

/** Decides which addresses the NICs of this host's VMs ask for, and which they give up. */
export class LocalClaims {
  constructor(
    private readonly o: HostNetworksOptions,
    private readonly addresses: Addresses,
    private readonly isPlugged: (nic: Pick<ManagedNic, "network" | "mac">) => boolean,
  ) {}

  /**
   * Refuses a new or changed NIC that cannot have its addresses.
   * @param earlier the NICs before it in its definition
   */
  async check(
    network: Network,
    vm: string,
    nic: ManagedNic,
    earlier: readonly (ManagedNic | undefined)[],
    old: ManagedNic | undefined,
  ): Promise<void> {
    const { extra_ips = [], guest_ips = [] } = nic;
    const fixed = (
      { ip, extra_ips = [] }: ManagedNic,
    ): readonly string[] => [...ip ? [ip] : [], ...extra_ips];
    const taken = earlier.flatMap((one) =>
      one?.network === nic.network ? [...fixed(one), ...one.guest_ips ?? []] : []
    );
    const shared = fixed(nic).find((ip) => taken.includes(ip));
    if (shared) throw new VirtxError("invalid", msg`two NICs cannot both have ${safe(shared)}`);
    for (const ip of extra_ips) fixedIndex(network, ip);
    if (!network.subnet) return;
    // Without anti-spoofing, guests may share an address on purpose.
    const added = guest_ips.filter((ip) =>
      network.guard && guestIndex(network, ip) && !old?.guest_ips?.includes(ip)
    );
    await this.addresses.choose(network, vm, { ...nic, extra_ips: [...extra_ips, ...added] });
  }

  /** The static addresses of cloud-init that anti-spoofing will drop. */
  warnings({ network: name, guest_ips = [] }: ManagedNic): readonly string[] {
    const network = this.o.networks.cachedOf(name);
    if (!network?.guard || !network.subnet) return [];
    return guest_ips.filter((address) =>
      !/^fe80:/i.test(address) && guestIndex(network, address) === undefined
    )
      .map((address) =>
        `anti-spoofing on network "${name}" drops ${address}, which is not an address for its guests`
      );
  }

  /** What a NIC can get now. A running guest keeps its first address until its next start. */
  wish(network: Network, nic: ManagedNic): ManagedNic {
    const { guest_ips = [] } = nic;
    if (!nic.ip || !this.isPlugged(nic)) return { ...nic, guest_ips };
    const promoted = this.heldExtras(network, nic.mac).filter((ip) => ip === nic.ip);
    return { ...nic, ip: undefined, guest_ips: [...guest_ips, ...promoted] };
  }

  heldExtras(network: Network, mac: string): readonly string[] {
    return this.addresses.of(network).filter(({ extraOf, vm }) => extraOf === mac && vm !== "")
      .map(({ index }) => new Subnet(network.subnet).at(index));
  }

  /** @param defined all NICs of the VM's definition */
  async claim(network: Network, vm: string, nic: ManagedNic, defined: readonly ManagedNic[]): Promise<void> {
    const macs = defined.filter((one) => one.network === network.name).map(({ mac }) => mac);
    const own = this.addresses.of(network).filter((claim) => claim.vm === vm && macs.includes(macOf(claim)));
    const wish = this.wish(network, nic);
    if (macs.length > 1 && !this.addresses.isClaimed(network, own, wish)) {
      await this.#pinForwards(network, vm, own);
    }
    await this.addresses.claim(network, vm, wish);
  }

  /** Frees those of a VM's addresses that neither these NICs nor its guest have. */
  async release(network: Network, claims: readonly Claim[], nics: readonly ManagedNic[]): Promise<void> {
    for (const claim of claims) {
      const mac = macOf(claim);
      const isUsed = nics.some((nic) => nic.mac === mac && nic.network === network.name) ||
        this.isPlugged({ network: network.name, mac });
      if (!isUsed) await this.addresses.release(network, claim);
    }
  }

  /** Records the NIC of a VM's forwards, before another one can get a lower address. */
  async #pinForwards(network: Network, vm: string, claims: readonly Claim[]): Promise<void> {
    const mac = forwardTarget(claims, { vm })?.mac;
    if (!mac) return;
    const { forwards } = this.o;
    for (const { name } of forwards.cached.values().filter((one) => one.vm === vm && !one.mac)) {
      // To write a rejected object would be to sign it.
      if ((await forwards.find(name)).flaw) continue;
      await forwards.change(
        name,
        (now) => now?.vm === vm && now.network === network.name && !now.mac ? { ...now, mac } : now,
      );
    }
  }
}
