// SPDX-License-Identifier: GPL-2.0-or-later
/** Changes every field of a VM's definition, and reads back what libvirt has made of it. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { withoutIds } from "../../../lib/model/definition/identity.ts";
import { withKeptSettings, withRemovedSettings } from "../../../lib/model/definition/settings.ts";
import { DiskBus, DiskDevice, Firmware, NetModel, NetType } from "../../../lib/model/enums.ts";
import type { Disk, Net, Vm, Vmdef } from "../../../lib/model/vm.ts";
import { given } from "../../../lib/std/given.ts";
import { disk, SMALL_VMDEF } from "../../support/vmdef_examples.ts";

const NIC = { name: "br0", nettype: NetType.bridge, model: NetModel.virtio, mac: "52:54:00:00:00:01" };
const CPUS = SMALL_VMDEF.cpudef;

export const WALKED_VM: Vmdef = {
  ...SMALL_VMDEF,
  memory: { total: 1024, hp: false },
  osdisk: disk("/vms/ds/walked.qcow2", { man: 1, prov: 1, size: 8, label: "os" }),
  nets: [NIC],
};

/** A new field does not compile until it has values here, or the reason why it has none. */
type Values<Part> = { readonly [Name in keyof Part]-?: readonly Part[Name][] | string };

const COPIED = "it only says what a new disk is made from";
const MANAGED = "it needs a managed network, whose tests check the packets";

const OF_VM: Values<Vmdef> = {
  name: ["other <&> name"],
  cpudef: [
    { ...CPUS, sockets: 2, cores: 2 },
    { ...CPUS, nodes: 2, model: "host-model" },
    { ...CPUS, cores: 4, online: 2 },
  ],
  memory: [{ total: 1026, hp: false }, { total: 1024, hp: true }, { total: 1024, hp: false, max: 4096 }],
  numa: [{ placement: true }],
  osdisk: "see OF_DISK",
  disks: [[disk("", { device: DiskDevice.cdrom, bus: DiskBus.virtioScsi })]],
  nets: [[], [NIC, { ...NIC, mac: "52:54:00:00:00:02" }]],
  vlanid: [7],
  firmware: [Firmware.uefi],
  genid: ["7d5a0d70-5a3f-4d38-9f6b-0d3f3b6c1f10"],
  on_io_error: ["report"],
  watchdog: ["poweroff"],
  os: ["linux", "windows"],
  description: ["  Two\nlines <&> "],
  tpm: [true],
  secure_boot: [true],
  network_boot: ["first"],
  cloud_init: [{ user: "ada", packages: ["vim"], address: "192.0.2.10/24", gateway: "192.0.2.1" }],
  relaxed_limits: "it is not stored",
  custom: [[{ name: "owner", value: " R&D " }]],
  cpu_pin: ["0"],
  cpu_shares: [2, 10_000],
  cpu_quota: [1, 150],
  cpu_features: [["-hle", "+aes"]],
  hugepage_size: [1024],
  machine: ["pc"],
  boot_order: [["net0", "disk0"]],
  video: ["vga", "bochs", "none"],
  serial_ports: [4],
  free_page_reporting: [false],
  hyperv: [false],
  smbios: [{ manufacturer: "A <&> B", serial: "1", oem: ["a,b", "c"] }],
  mappings: [["gpu"]],
  cloud_init_secret: ["login"],
  user_data: "answers only have a placeholder for it",
  deletion_protection: [true],
  fs_freeze: [false],
};

const OF_DISK: Values<Disk> = {
  id: "hosts choose it",
  origin: "hosts record it",
  path: "that is another disk",
  device: "see disks in OF_VM",
  man: "it describes the storage",
  prov: "it describes the storage",
  size: "it describes the storage",
  image: COPIED,
  source: COPIED,
  linked: COPIED,
  backup: COPIED,
  label: ["system"],
  keep: [true],
  skip_backup: [true],
  bus: [DiskBus.virtioScsi],
  iops: [100],
  bandwidth: [5],
  discard: [true],
  cache: ["writeback"],
  detect_zeroes: [true],
  aio: ["threads", "native"],
  iothread: [false],
  readonly: "an OS disk that virtxd has made is written",
  serial: ["A-1"],
};

const OF_NIC: Values<Net> = {
  id: "hosts choose it",
  label: ["front"],
  name: ["br1"],
  nettype: [NetType.network],
  model: [NetModel.e1000e],
  mac: ["52:54:00:00:00:09"],
  link: ["down"],
  vlan: [5],
  trunk: [[10, 20]],
  mtu: [9000],
  bandwidth: [3],
  queues: [2],
  ip: MANAGED,
  firewall: MANAGED,
  extra_ips: MANAGED,
};

/** The other fields that a field needs. */
const PREREQUISITES: Partial<Record<string, Partial<Vmdef>>> = {
  secure_boot: { firmware: Firmware.uefi },
  hugepage_size: { memory: { total: 1024, hp: true } },
};

interface Change {
  readonly what: string;
  readonly apply: (def: Vmdef) => Vmdef;
}

function changesOf(part: string, values: object, put: (def: Vmdef, fields: object) => Vmdef): Change[] {
  return Object.entries(values).flatMap(([name, all]) =>
    typeof all === "string" ? [] : all.map((value: unknown) => ({
      what: `${part}${name} = ${JSON.stringify(value)}`,
      apply: (def: Vmdef) => put({ ...def, ...PREREQUISITES[name] }, { [name]: value }),
    }))
  );
}

export const CHANGES: readonly Change[] = [
  ...changesOf("", OF_VM, (def, fields) => ({ ...def, ...fields })),
  ...changesOf("osdisk.", OF_DISK, (def, fields) => ({ ...def, osdisk: { ...def.osdisk, ...fields } })),
  ...changesOf(
    "nets[0].",
    OF_NIC,
    (def, fields) => ({ ...def, nets: [{ ...NIC, ...def.nets[0], ...fields }] }),
  ),
];

/** Changes in a random order, so that each meets other values of the other fields. */
export function randomChanges(count: number): Promise<readonly Change[]> {
  return fc.sample(fc.constantFrom(...CHANGES), { numRuns: count });
}

/** Sends a request, and throws its error. */
type Call = <T>(method: string, path: string, body?: unknown) => Promise<T>;

export class WalkedVm {
  /** As it was read last. */
  def: Vmdef;

  private constructor(private readonly call: Call, readonly uuid: string, private readonly first: Vmdef) {
    this.def = first;
  }

  static async create(call: Call, request: Vmdef): Promise<WalkedVm> {
    const vmdef = withoutIds(request);
    const uuid = await call<string>("POST", "/vms", { vmdef, host: "" });
    const { def } = await call<Vm>("GET", `/vms/${uuid}`);
    assert.deepEqual(withoutIds(def), withKeptSettings(vmdef));
    return new WalkedVm(call, uuid, def);
  }

  /** An update must take effect as a whole, or be refused and change nothing. Returns the refusal. */
  async update({ what, apply }: Change): Promise<string | undefined> {
    const before = this.def;
    const vmdef = withRemovedSettings(apply(before), before);
    const body = { vmdef, deletestorage: false, dropsecureboot: true };
    const refusal = await this.call("PUT", `/vms/${this.uuid}`, body).then(() => undefined, String);
    const expected = refusal === undefined ? withKeptSettings(vmdef, before) : before;
    this.def = (await this.call<Vm>("GET", `/vms/${this.uuid}`)).def;
    assert.deepEqual({ what, ...withoutIds(this.def) }, { what, ...withoutIds(expected) });
    return refusal;
  }

  /** The same, and undoes all earlier changes. Omitting the two fields that stay would not remove them. */
  async updateAlone({ what, apply }: Change): Promise<string | undefined> {
    await this.#unprotect();
    const { on_io_error, watchdog } = this.def;
    return await this.update({
      what,
      apply: () => apply({ ...this.first, ...given({ on_io_error, watchdog }) }),
    });
  }

  async delete(): Promise<void> {
    await this.#unprotect();
    await this.update({
      what: "no keep",
      apply: (def) => ({ ...def, osdisk: { ...def.osdisk, keep: false } }),
    });
    await this.call("DELETE", `/vms/${this.uuid}`, { deletestorage: true, now: true });
  }

  /** That takes an update of its own. */
  async #unprotect(): Promise<void> {
    if (!this.def.deletion_protection) return;
    await this.update({ what: "no protection", apply: (def) => ({ ...def, deletion_protection: false }) });
  }
}
