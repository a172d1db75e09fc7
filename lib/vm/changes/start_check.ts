// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { memoryRequestOf } from "../../domain_xml/checks/memory_backing.ts";
import { needsInXml, platformNeedsInXml } from "../../domain_xml/checks/needs.ts";
import { showDomain } from "../../domain_xml/show.ts";
import type { Equipment } from "../../host/equipment.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import type { StartLimits } from "../../host/start_limits.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { isKeptNet } from "../../model/definition/kept.ts";
import { fieldOfNeed, isAboutQemu, mayStartWithout, parseNeed } from "../../model/definition/needs.ts";
import { Firmware, NetType } from "../../model/enums.ts";
import { type FieldIssue, fieldIssue } from "../../model/error.ts";
import { countedMiB } from "../../model/hardware.ts";
import { messageAt, msg, safe } from "../../model/message.ts";
import { networkOf } from "../../model/network.ts";
import { ceilSize, floorSize } from "../../model/sizes.ts";
import { vcpus, type Vmdef } from "../../model/vm.ts";
import { vlanProblem } from "./vlan_support.ts";
import { hardwareNeedsInXml } from "../../domain_xml/checks/hardware_needs.ts";
import { lackMessage } from "../../model/definition/host_offer.ts";
import { lacksEnrolledKeys } from "../../storage/uefi/templates.ts";

/** Dependencies of {@link StartCheck}. */
export interface StartCheckOptions {
  readonly hypervisor: Pick<Hypervisor, "activeNetworks" | "driver" | "offers">;
  readonly monitor: Pick<
    HostMonitor,
    "uuid" | "context" | "hasBridge" | "hasInterface" | "isShuttingDown" | "startLimits"
  >;
  readonly equipment: Pick<Equipment, "lacks">;
  readonly inventory: Pick<Inventory, "host">;
}

/**
 * Finds out why a guest would not start on this host. The messages give only the reason, because they become
 * the warnings of a new definition as well as the obstacles of a start.
 */
export class StartCheck {
  readonly #o: StartCheckOptions;

  constructor(options: StartCheckOptions) {
    this.#o = options;
  }

  get isHostShuttingDown(): boolean {
    return this.#o.monitor.isShuttingDown;
  }

  /** What this host lacks of the VM's needs. @param hasGuest whether its guest still has its hugepages */
  async unmetNeeds(vm: string, xml: string, hasGuest: boolean): Promise<readonly FieldIssue[]> {
    // The machine type is among its hardware, and libvirt checks the emulator itself.
    const needs = [...needsInXml(xml), ...platformNeedsInXml(xml).filter((need) => !isAboutQemu(need))]
      .filter((need) => hasGuest ? parseNeed(need).kind !== "pages" : !mayStartWithout(need));
    const lacks = await this.#o.equipment.lacks(needs, vm);
    return lacks.map((lack) => fieldIssue(fieldOfNeed(lack.need), messageAt(lack, "message")));
  }

  /**
   * What libvirt or QEMU is certain to refuse if a VM that is off starts now. In doubt they get to try, since
   * a wrong refusal would keep a VM down.
   */
  async certainFailures(vm: string, xml: string): Promise<readonly FieldIssue[]> {
    const { hypervisor, monitor } = this.#o;
    if (hypervisor.driver !== "QEMU") return []; // other drivers need neither bridges nor memory
    const limits = monitor.startLimits();
    const { def } = showDomain(vm, xml);
    // Open vSwitch may have a bridge that the kernel shows as a plain interface.
    const exists = (name: string): boolean => monitor.hasInterface(name);
    const hardware = await this.hardware(xml);
    if (limits.hasHooks) return hardware;
    const keys = def.secure_boot && hardware.length === 0 ? await missingKeys(xml) : [];
    return [...hardware, ...keys, ...memoryFailures(xml, limits), ...await this.networks(def, exists)];
  }

  /** The virtual hardware that this host does not offer. A guest may have it from an earlier QEMU. */
  async hardware(xml: string): Promise<readonly FieldIssue[]> {
    const lacks = await this.#o.hypervisor.offers.lacks(hardwareNeedsInXml(xml));
    return lacks.map((lack) => fieldIssue(lack.field, lackMessage(lack)));
  }

  /**
   * What is likely to fail as well. A guest that runs is not stopped for such a start.
   * @param guest what runs now. A size with which it does is no reason
   */
  async likelyFailures(def: Vmdef, guest: Vmdef | undefined): Promise<readonly FieldIssue[]> {
    const sizes = (def: Vmdef): readonly FieldIssue[] => [...this.vcpus(def), ...this.totalMemory(def)];
    const disproved = guest ? sizes(guest).map(({ message }) => message) : [];
    return [
      ...sizes(def).filter(({ message }) => !disproved.includes(message)),
      ...this.#o.hypervisor.driver === "QEMU" ? await this.networks(def) : [],
    ];
  }

  /** All that would refuse a start which follows a change. @param guest as for {@link likelyFailures} */
  async afterChange(vm: string, xml: string, guest?: Vmdef): Promise<readonly FieldIssue[]> {
    return [
      ...await this.unmetNeeds(vm, xml, guest !== undefined),
      ...guest ? await this.hardware(xml) : [],
      ...await (guest ? this.likelyFailures(showDomain(vm, xml).def, guest) : this.certainFailures(vm, xml)),
    ];
  }

  /** More vCPUs than any machine type can have. */
  vcpus({ cpudef }: Vmdef): readonly FieldIssue[] {
    // The machine type for UEFI is the one that large VMs get.
    const { maxVcpus = 0, machine } = this.#o.monitor.context(Firmware.uefi).capabilities ?? {};
    if (maxVcpus === 0 || vcpus(cpudef) <= maxVcpus) return [];
    const message = msg`${vcpus(cpudef)} virtual CPUs are more than the ${maxVcpus} that ${
      safe(String(machine))
    } can have`;
    return [fieldIssue("vmdef.cpudef", message)];
  }

  /** More memory than this host has. */
  totalMemory(def: Vmdef): readonly FieldIssue[] {
    const host = this.#o.inventory.host(this.#o.monitor.uuid);
    if (host === undefined || countedMiB(def) === 0) return [];
    const { total } = def.memory.hp ? host.resources.hp : host.resources.memory;
    if (def.memory.total <= total) return [];
    const message = msg`this host has ${floorSize(total)} of ${
      safe(def.memory.hp ? "hugepages" : "memory")
    } in all`;
    return [fieldIssue("vmdef.memory.total", message)];
  }

  /** The NICs whose bridge, libvirt network or VLAN this host cannot provide. */
  async networks(
    { nets, vlanid, firmware }: Vmdef,
    hasBridge: (name: string) => boolean = (name) => this.#o.monitor.hasBridge(name),
  ): Promise<readonly FieldIssue[]> {
    const { hypervisor, monitor } = this.#o;
    const context = monitor.context(firmware);
    // libvirt checks a NIC of another tool itself, and a managed network is among the VM's needs.
    const checked = [...nets.entries()].filter(([, net]) => !isKeptNet(net) && !networkOf(net));
    const hasNetworks = checked.some(([, { nettype }]) => nettype === NetType.network);
    const active = hasNetworks ? await hypervisor.activeNetworks() : [];
    return checked.flatMap(([index, net]) => {
      const { name, nettype } = net;
      const untaggable = vlanProblem(net, vlanid, context);
      if (untaggable) return [fieldIssue(`vmdef.nets[${index}].vlan`, safe(untaggable))];
      const isBridge = nettype === NetType.bridge;
      if (isBridge ? hasBridge(name) : active.includes(name)) return [];
      const missing = isBridge
        ? msg`there is no bridge "${name}"`
        : msg`libvirt has no active network "${name}"`;
      return [fieldIssue(`vmdef.nets[${index}].name`, msg`${missing} on this host`)];
    });
  }
}

/** libvirt's capabilities only tell whether some firmware has Secure Boot, not whether it has keys. */
async function missingKeys(xml: string): Promise<readonly FieldIssue[]> {
  const { arch, parts } = hardwareNeedsInXml(xml);
  if (!parts.includes("firmware:secure") || !await lacksEnrolledKeys(arch)) return [];
  const lack = msg`this host has no UEFI firmware with Microsoft's keys`;
  return [fieldIssue("vmdef.secure_boot", msg`${lack}; install it, or turn Secure Boot off`)];
}

function memoryFailures(xml: string, limits: StartLimits): readonly FieldIssue[] {
  const { mappingMiB, hugepagesMiB } = memoryRequestOf(xml);
  const field = "vmdef.memory.total";
  const remedy = msg`give it less memory, or move it to another host`;
  if (mappingMiB > limits.mappingMiB) {
    const most = msg`this host can give a guest at most ${floorSize(limits.mappingMiB)}`;
    return [fieldIssue(field, msg`it needs ${ceilSize(mappingMiB)} of memory, but ${most}; ${remedy}`)];
  }
  if (hugepagesMiB > limits.hugepagesMiB) {
    const free = msg`this host has ${floorSize(limits.hugepagesMiB)} of them free`;
    return [fieldIssue(field, msg`it needs ${ceilSize(hugepagesMiB)} of hugepages, but ${free}; ${remedy}`)];
  }
  return [];
}
