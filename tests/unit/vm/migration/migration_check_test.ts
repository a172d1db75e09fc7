// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { inheritsInvariantTsc } from "../../../../lib/domain_xml/migration_blockers.ts";
import { readXml } from "../../../../lib/domain_xml/xml/read.ts";
import { HostSchema } from "../../../../lib/libvirt/host_schema.ts";
import type { CpuComparison } from "../../../../lib/libvirt/bindings/cpu.ts";
import { DiskProvisioning, NetType } from "../../../../lib/model/enums.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { parsePlatform } from "../../../../lib/domain_xml/mod.ts";
import { ClusterObjects } from "../../../../lib/registry/cluster_objects.ts";
import { HOST_SETTINGS } from "../../../../lib/registry/host_settings.ts";
import { TargetChecker, type TargetCheckerOptions } from "../../../../lib/vm/migration/migration_check.ts";
import { parseTargetCheck, type TargetCheck } from "../../../../lib/wire/migrations.ts";
import { OBSTACLES, vendorChange } from "../../../../lib/vm/migration/migration_obstacles.ts";
import { fixture } from "../../../support/fixtures.ts";
import { diskAt, SharedStorage } from "../../../support/shared_storage.ts";
import { hostEntry, numberedUuid } from "../../../support/vm_info.ts";
import { MemoryLedger } from "../../../../lib/host/memory_ledger.ts";

const HERE = numberedUuid(2000);
const VM = numberedUuid(1);
const DISK = "/vms/ds/web/os.qcow2";
const STORAGE = numberedUuid(7);
const MOUNT = { id: STORAGE, check: () => Promise.resolve(undefined) };
const CPU = "<cpu mode='custom'><model>EPYC</model></cpu>";

/** A guest that fits the host of the fixtures: Debian 12 without KVM. */
const FITS: Omit<TargetCheck, "disks"> = {
  vm: VM,
  name: "web",
  live: true,
  arch: "x86_64",
  domainType: "qemu",
  machine: "pc-i440fx-7.2",
  emulator: "/usr/bin/qemu-system-x86_64",
  qemuVersion: 7_002_011,
  uefi: true,
  vcpus: 4,
  memoryMiB: 1_000,
  hugepages: false,
  cpu: CPU,
  nets: [{ name: "default", nettype: NetType.network }, { name: "br0", nettype: NetType.bridge }],
};

type Libvirt = TargetCheckerOptions["hypervisor"];

/**
 * What libvirt on the target answers: the texts of a real one, and verdicts on processors as the test says.
 */
function libvirt(but: Partial<Libvirt> = {}): Libvirt {
  return {
    capabilities: () => Promise.resolve(fixture("domain_xml/libvirt-9.0/capabilities.xml")),
    domains: () => Promise.resolve([]),
    phantom: () => Promise.resolve(undefined),
    hypervisorVersion: () => Promise.resolve(7_002_022),
    domainCapabilities: () => Promise.resolve(fixture("domain_xml/libvirt-9.0/domcapabilities-pc.xml")),
    compareCpu: () => Promise.resolve<CpuComparison>({ verdict: "superset" }),
    activeNetworks: () => Promise.resolve(["default"]),
    requireObject: () => Promise.resolve(),
    encryptionProblem: undefined,
    schema: new HostSchema(() => 9_000_000, silentLogger),
    ...but,
  };
}

/** The target: 4,000 MiB and no hugepages available, bridge br0, the disk with 8 MiB. */
class Target implements AsyncDisposable {
  readonly ledger: MemoryLedger = new MemoryLedger(() => []);

  /** Why file locks do not work here. */
  lockFailure: string | undefined;

  private constructor(readonly shared: SharedStorage, readonly fits: TargetCheck) {}

  static async create(): Promise<Target> {
    const shared = await SharedStorage.create();
    const storage = shared.storage();
    const disk = diskAt(DISK, { size: 8, prov: DiskProvisioning.thin });
    const created = await storage.disks.plan(disk, "test");
    await storage.disks.provision(created, disk);
    await storage.disks.commit(created);
    return new Target(shared, { ...FITS, disks: [{ path: DISK, ...await storage.disks.identify(DISK) }] });
  }

  async check(
    request: TargetCheck = this.fits,
    but: Partial<Libvirt> = {},
    user?: string,
    owner?: string,
    blockDevices: readonly string[] = [],
  ): Promise<[code: string, message: string][]> {
    const memory = { total: 8_000, used: 0, free: 0, usedos: 1_000, reservedvms: 3_000, usedvms: 0 };
    const none = { total: 0, used: 0, free: 0, usedos: 0, reservedvms: 0, usedvms: 0, availablevms: 0 };
    const host = hostEntry({
      uuid: HERE,
      resources: { memory: { ...memory, availablevms: 4_000 }, hp: none, cpu: none },
    });
    const storage = this.shared.storage({ mount: MOUNT, blockDevices });
    storage.paths.lockFlaw = () => this.lockFailure;
    const checker = new TargetChecker({
      hypervisor: libvirt(but),
      monitor: {
        uuid: HERE,
        hasBridge: (name) => name === "br0",
        withPresentVms: (host) => host,
        memory: this.ledger,
        isShuttingDown: false,
      },
      equipment: { lacks: () => Promise.resolve([]) },
      hostSettings: new ClusterObjects(HOST_SETTINGS, { tree: this.shared.tree }),
      inventory: { host: () => host },
      storage,
      localDisks: {
        users: (paths) =>
          Promise.resolve(new Map(user === undefined ? [] : paths.map((path) => [path, user]))),
      },
      owners: {
        recorded: () => Promise.resolve(owner === undefined ? undefined : { description: owner, isVm: true }),
      },
    });
    const verdict = await checker.check(parseTargetCheck(JSON.parse(JSON.stringify(request))));
    assert.equal(verdict.host, HERE);
    assert.equal(
      verdict.fits,
      verdict.obstacles.every(({ code }) => ["qemu_version", "postcopy_resume", "settings"].includes(code)),
    );
    for (const { code } of verdict.obstacles) assert.ok(code in OBSTACLES, code);
    return verdict.obstacles.map(({ code, message }) => [code, message]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.shared[Symbol.asyncDispose]();
  }
}

Deno.test("only the chosen target keeps memory for a guest", async () => {
  await using target = await Target.create();
  await target.check();
  await target.check({ ...target.fits, follows: true, memoryMiB: 5_000 });
  assert.equal(target.ledger.budget().headroom, 0);
  await target.check({ ...target.fits, follows: true });
  assert.equal(target.ledger.budget().headroom, -target.fits.memoryMiB);
});

Deno.test("a guest that counts on its file locks is refused where they do not work", async () => {
  await using target = await Target.create();
  const request = { ...target.fits, lockedFiles: [DISK] };
  assert.deepEqual(await target.check(request), []);
  target.lockFailure = "/vms is mounted with the option nolock";
  assert.match((await target.check(request)).join(), /^leases,the guest has no lease.*nolock.*--lease yes$/);
  assert.deepEqual(await target.check(), []);
});

Deno.test("a multi-core guest that moves up to QEMU 10 gets a warning", async () => {
  await using target = await Target.create();
  const warns = async (cores: number, more = {}, libvirtVersion = 11_003_000) => {
    const cpu = `<cpu><model>qemu64</model><topology sockets="2" cores="${cores}" threads="1"/></cpu>`;
    const obstacles = await target.check(
      { ...target.fits, cpu, ...more },
      { hypervisorVersion: () => Promise.resolve(10_000_002), libvirtVersion },
    );
    return obstacles.join().includes("extra features: ht");
  };
  assert.deepEqual([await warns(1), await warns(2), await warns(12)], [false, true, true]);
  assert.equal(await warns(2, { qemuVersion: 10_000_000 }), false);
  assert.equal(await warns(2, {}, 11_010_000), false);
  assert.equal(await warns(2, { live: false }), false);
});

Deno.test("a VM that is off needs no certificate of QEMU", async () => {
  await using target = await Target.create();
  const off = { ...target.fits, live: false };
  assert.deepEqual(await target.check(off, { encryptionProblem: "has no certificate" }), []);
});

Deno.test("a guest that runs can take a LUN along that another VM has, too; a VM that is off cannot", async () => {
  await using target = await Target.create();
  const { shared } = target;
  const path = "/dev/disk/by-id/wwn-0x60014055a5a5a5a5";
  const identity = "naa.60014055a5a5a5a5";
  shared.libc.blockDeviceName = () => identity;
  shared.libc.blockDeviceBytes = () => 8 << 20;
  for (const live of [true, false]) {
    const request = { ...target.fits, live, disks: [{ path, identity, sizeMiB: 8 }] };
    const found = await target.check(request, {}, numberedUuid(9), undefined, [path]);
    assert.deepEqual(found.map(([code]) => code), live ? [] : ["disk_taken"]);
  }
});

Deno.test("a LUN is the same with multipath and without, and no other is", async () => {
  await using target = await Target.create();
  const { shared } = target;
  const path = "/dev/disk/by-id/wwn-0x60014055a5a5a5a5";
  shared.libc.blockDeviceName = () => "mpath-360014055a5a5a5a5";
  shared.libc.blockDeviceBytes = () => 8 << 20;
  for (
    const [identity, codes] of [
      ["naa.60014055a5a5a5a5", []],
      ["naa.60014055a5a5a5a6", [
        "disk_other",
      ]],
    ] as const
  ) {
    const found = await target.check(
      { ...target.fits, disks: [{ path, identity, sizeMiB: 8 }] },
      {},
      undefined,
      undefined,
      [path],
    );
    assert.deepEqual(found.map(([code]) => code), codes);
  }
});

Deno.test("a device that only has a name of its host, or none, may be another one at the target", async () => {
  await using target = await Target.create();
  const { libc } = target.shared;
  const path = "/dev/sdb";
  libc.blockDeviceBytes = () => 8 << 20;
  for (const identity of ["t10.QEMU    QEMU HARDDISK   drive-scsi0-0-0-1", ""]) {
    libc.blockDeviceName = () => identity || undefined;
    const request = { ...target.fits, disks: [{ path, identity, sizeMiB: 8 }] };
    const [[code, message] = []] = await target.check(request, {}, undefined, undefined, [path]);
    assert.equal(code, "disk_other");
    assert.match(message ?? "", /"\/dev\/sdb" has no WWN .* virtx storage allow \/dev\/sdb$/);
  }
});

Deno.test("a file with the inode number of the source's is another one if it was created at another time", async () => {
  await using target = await Target.create();
  const { libc } = target.shared;
  const [disk] = target.fits.disks;
  assert.ok(disk);
  const identity = libc.identity.bind(libc);
  const check = async (here: bigint | undefined, there: string | undefined) => {
    libc.identity = async (...args) => {
      const found = await identity(...args);
      return found && { ...found, born: here };
    };
    return await target.check({ ...target.fits, disks: [{ ...disk, born: there }] });
  };
  const [[code, message] = []] = await check(1_700_000_000_000_000_001n, "1700000000000000002");
  assert.equal(code, "disk_other");
  assert.match(message ?? "", /is different here \(inode \d+, but created at another time\)/);
  assert.deepEqual(await check(1_700_000_000_000_000_001n, "1700000000000000001"), []);
  // A file system does not record it, or the source has an earlier version.
  assert.deepEqual(await check(undefined, "1700000000000000002"), []);
  assert.deepEqual(await check(1n, undefined), []);
});

Deno.test("a guest that has all that it needs here is welcome", async () => {
  await using target = await Target.create();
  assert.deepEqual(await target.check(), []);
});

const refused = (message: string) => Promise.reject(new VirtxError("refused", message));

/** Each incompatibility, and how the target tells it. */
const SEEDED: readonly {
  readonly what: string;
  readonly code: keyof typeof OBSTACLES;
  readonly says: RegExp;
  readonly guest?: Partial<TargetCheck>;
  readonly libvirt?: Partial<Libvirt>;
  /** Of the disk, as the source describes it. */
  readonly disk?: Partial<TargetCheck["disks"][number]>;
  readonly user?: string;
}[] = [
  {
    what: "a QEMU without a certificate",
    code: "certificate",
    says: /QEMU here has no certificate/,
    libvirt: { encryptionProblem: "has no certificate" },
  },
  { what: "another architecture", code: "arch", says: /riscv64 cannot run here/, guest: { arch: "riscv64" } },
  {
    what: "no KVM",
    code: "domain_type",
    says: /type kvm cannot run here, but qemu/,
    guest: { domainType: "kvm" },
    libvirt: {
      capabilities: () =>
        Promise.resolve(
          fixture("domain_xml/libvirt-9.0/capabilities.xml").replaceAll("<domain type='kvm'/>", ""),
        ),
    },
  },
  {
    what: "a machine type of a newer QEMU",
    code: "machine",
    says: /not have the machine type pc-i440fx-99/,
    guest: { machine: "pc-i440fx-99" },
  },
  {
    what: "QEMU in another place",
    code: "emulator",
    says: /\/opt\/qemu: no such file/,
    guest: { emulator: "/opt/qemu" },
    libvirt: { domainCapabilities: () => refused("no such file") },
  },
  {
    what: "an older QEMU",
    code: "qemu_version",
    says: /QEMU 7\.2\.22 is older than 8\.0\.3/,
    guest: { qemuVersion: 8_000_003 },
  },
  {
    what: "a libvirt that cannot resume post-copy",
    code: "postcopy_resume",
    says: /libvirt 11\.3\.0 cannot resume post-copy/,
    guest: { postCopy: true },
    libvirt: { libvirtVersion: 11_003_000 },
  },
  {
    what: "no UEFI",
    guest: { parts: ["firmware:efi"] },
    code: "firmware",
    says: /not have UEFI firmware/,
    libvirt: {
      domainCapabilities: () =>
        Promise.resolve(
          fixture("domain_xml/libvirt-9.0/domcapabilities-pc.xml").replace(
            /<enum name='firmware'>[^]*?<\/enum>/,
            "",
          ),
        ),
    },
  },
  {
    what: "no swtpm",
    code: "lacking",
    says: /not have the TPM emulator/,
    guest: { parts: ["tpm:emulator", "video:virtio"] },
  },
  {
    what: "QEMU without SPICE",
    code: "lacking",
    says: /not have the display spice/,
    guest: { parts: ["graphics:vnc", "graphics:spice"] },
    libvirt: {
      domainCapabilities: () =>
        Promise.resolve(
          fixture("domain_xml/libvirt-9.0/domcapabilities-pc.xml").replace("<value>spice</value>", ""),
        ),
    },
  },
  {
    what: "a part that only a source from 0.7 on names",
    code: "lacking",
    says: /not have the TPM emulator/,
    guest: { parts: ["tpm:emulator", "future:device"] },
  },
  { what: "too many virtual CPUs", code: "vcpus", says: /4000 virtual CPUs/, guest: { vcpus: 4_000 } },
  {
    what: "a processor that lacks features",
    code: "cpu",
    says: /lacks avx512f/,
    libvirt: { compareCpu: () => Promise.resolve({ verdict: "incompatible", reason: "it lacks avx512f" }) },
  },
  {
    what: "a processor that libvirt there does not know",
    code: "cpu",
    says: /unknown CPU model/,
    libvirt: { compareCpu: () => refused("unknown CPU model") },
  },
  {
    what: "too little memory",
    code: "memory",
    says: /3\.91 GiB needed, 3\.9 GiB available/,
    guest: { memoryMiB: 4_001 },
  },
  {
    what: "too few hugepages",
    code: "hugepages",
    says: /1000 MiB needed, 0/,
    guest: { hugepages: true },
  },
  {
    what: "a disk that is not there",
    code: "disk_missing",
    says: /"\/vms\/ds\/other\.qcow2".*does not exist/,
    disk: { path: "/vms/ds/other.qcow2" },
  },
  {
    what: "a block device that the configuration does not allow",
    code: "disk_missing",
    says: /VMs are not allowed/,
    disk: { path: "/dev/vda" },
  },
  {
    what: "a local directory with the name of the shared one",
    code: "disk_other",
    says: /different here \(inode \d+, not inode 4711\)/,
    disk: { identity: "inode 4711" },
  },
  {
    what: "another storage",
    code: "storage",
    says: new RegExp(`at /vms is different here \\(${STORAGE}, not ${numberedUuid(8)}\\)`),
    guest: { storage: numberedUuid(8) },
  },
  {
    what: "a disk of another size",
    code: "disk_size",
    says: /has 8 MiB here, not 16/,
    disk: { sizeMiB: 16 },
  },
  {
    what: "a disk that a VM there uses",
    code: "disk_taken",
    says: new RegExp(`belongs to ${numberedUuid(9)}`),
    user: numberedUuid(9),
  },
  {
    what: "a network that is not active",
    code: "network",
    says: /network "default" is not active/,
    libvirt: { activeNetworks: () => Promise.resolve([]) },
  },
  {
    what: "a secret that libvirt there does not have",
    code: "object",
    says: /no secret of that UUID; define it here first \(virsh secret-define, secret-set-value\)/,
    guest: { objects: [{ kind: "secret", name: numberedUuid(6) }, { kind: "network filter", name: "lan" }] },
    libvirt: {
      requireObject: ({ kind }) => kind === "secret" ? refused("no secret of that UUID") : Promise.resolve(),
    },
  },
  {
    what: "a managed network that is not there",
    code: "bridge",
    says: /no managed network "lan"/,
    guest: { nets: [{ name: "vtx.lan", nettype: NetType.bridge }] },
  },
  {
    what: "a bridge that is not there",
    code: "bridge",
    says: /no bridge "br7"/,
    guest: { nets: [{ name: "br7", nettype: NetType.bridge }] },
  },
  {
    what: "a VM of that UUID",
    code: "defined",
    says: /is known to libvirt here/,
    libvirt: { domains: () => Promise.resolve([{ uuid: VM, name: "web", persistent: true }]) },
  },
  {
    what: "another VM of its name in libvirt",
    code: "defined",
    says: new RegExp(`another VM of the name "web" \\(${numberedUuid(8)}\\); rename`),
    libvirt: { domains: () => Promise.resolve([{ uuid: numberedUuid(8), name: "web", persistent: false }]) },
  },
  {
    what: "libvirt that is away",
    code: "away",
    says: /connection lost/,
    libvirt: { domains: () => Promise.reject(new VirtxError("unavailable", "connection lost")) },
  },
];

for (const { what, code, says, guest, libvirt: but, disk, user } of SEEDED) {
  Deno.test(`incompatible: ${what} (${code})`, async () => {
    await using target = await Target.create();
    const disks = target.fits.disks.map((one) => ({ ...one, ...disk }));
    const found = await target.check({ ...target.fits, disks, ...guest }, but, user);
    assert.deepEqual(found.map(([word]) => word), [code], JSON.stringify(found));
    assert.match(found[0]?.[1] ?? "", says);
  });
}

Deno.test("all that is in the way is told at once", async () => {
  await using target = await Target.create();
  const found = await target.check({
    ...target.fits,
    memoryMiB: 9_999,
    machine: "pc-99",
    nets: [{ name: "br7", nettype: NetType.bridge }, { name: "lan", nettype: NetType.network }],
  });
  assert.deepEqual(found.map(([code]) => code).sort(), ["bridge", "machine", "memory", "network"]);
});

Deno.test("a guest that is off needs no newer QEMU, and takes the processor that it finds", async () => {
  await using target = await Target.create();
  const cold = { ...target.fits, live: false, cpu: "", qemuVersion: 9_000_000 };
  assert.deepEqual(await target.check(cold, { compareCpu: () => refused("not to be asked") }), []);
});

Deno.test("a check that is not as it should be is refused, and what is unknown in it is ignored", () => {
  const good = { ...FITS, disks: [] };
  assert.deepEqual(parseTargetCheck({ ...good, later: 1 }), good);
  const cases: readonly (readonly [bad: unknown, says: string])[] = [
    [null, "it must be an object"],
    [{}, "vm is missing"],
    [{ ...good, vm: "x" }, "vm must be a UUID"],
    [{ ...good, storage: "x" }, "storage must be a UUID"],
    [{ ...good, disks: [{}] }, "disks[0].path is missing"],
    [{ ...good, vcpus: -1 }, "vcpus must be at least 0"],
    [{ ...good, nets: [{ name: "br0", nettype: 9 }] }, "nets[0].nettype must be one of 0, 1"],
  ];
  for (const [bad, says] of cases) {
    const message = `Cannot read a migration check: ${says}`;
    assert.throws(() => parseTargetCheck(bad), { kind: "invalid", message });
  }
});

/** What of a domain cannot be elsewhere, and where that is told. */
const TIED: readonly (readonly [where: "bound" | "unmovable" | "local", device: string, says: RegExp])[] = [
  ["bound", "<hostdev mode='subsystem' type='pci'/>", /^a device of this host \(pci\); remove/],
  ["bound", "<interface type='hostdev'/>", /^a physical NIC of this host/],
  [
    "bound",
    "<interface type='vdpa'><source dev='/dev/vhost-vdpa-0'/></interface>",
    /^a physical NIC of this/,
  ],
  ["bound", "<input type='evdev'><source dev='/dev/input/event1'/></input>", /^an input device of this host/],
  [
    "bound",
    "<memory model='nvdimm'><source><path>/srv/pmem</path></source></memory>",
    /^the file \/srv\/pmem of this host; put it below/,
  ],
  [
    "bound",
    "<interface type='direct'><source dev='eth0' mode='vepa'/></interface>",
    /device eth0 \(macvtap\)/,
  ],
  [
    "unmovable",
    "<filesystem type='mount'><source dir='/vms/ds/share'/></filesystem>",
    /^a directory .*migrate it cold/,
  ],
  ["unmovable", "<shmem name='ring'/>", /^the shared memory "ring"; stop/],
  ["unmovable", "<disk><target dev='vdz'/><transient/></disk>", /^the transient disk vdz; stop/],
  ["bound", "<tpm model='tpm-tis'><backend type='passthrough'/></tpm>", /^this host's TPM/],
  [
    "local",
    "<tpm model='tpm-tis'><backend type='emulator' version='2.0'><source path='/t'/></backend></tpm>",
    /TPM.*migrate it live/,
  ],
  [
    "unmovable",
    "<disk type='file'><target dev='vdz'/><mirror type='file' job='copy'/></disk>",
    /^disk vdz is being copied; .*blockjob/,
  ],
];

for (const [where, device, says] of TIED) {
  Deno.test(`tied to its host (${where}): ${device}`, () => {
    const xml = fixture("domain_xml/libvirt-9.0/uefi-inactive.xml").replace(
      /<channel type='qemu-vdagent'>[^]*?<\/channel>/,
      "",
    );
    const { bound, unmovable, local } = parsePlatform(xml.replace("<devices>", `<devices>${device}`));
    const { [where]: told, ...others } = { bound, unmovable, local };
    assert.equal(told.length, 1);
    assert.match(told[0] ?? "", says);
    assert.deepEqual(Object.values(others).flat(), []);
  });
}

Deno.test("a kernel or directory of the host ties a VM to it, one on shared storage and a network's macvtap do not", () => {
  const xml = (kernel: string, source: string) =>
    fixture("domain_xml/libvirt-9.0/bios-inactive.xml").replace(
      "</type>",
      `</type><kernel>${kernel}</kernel>`,
    )
      .replace("<devices>", `<devices><interface type='direct'><source ${source}/></interface>`);
  const { bound } = parsePlatform(xml("/boot/vmlinuz", "dev='eth1' mode='bridge'"));
  assert.equal(bound.length, 2);
  assert.match(bound[1] ?? "", /^the file \/boot\/vmlinuz of this host; put it below \/vms first$/);
  assert.deepEqual(parsePlatform(xml("/vms/ds/vmlinuz", "network='lan' dev='eth1'")).bound, []);
  const filesystem = "<filesystem type='mount'><source dir='/srv'/></filesystem>";
  const shares = fixture("domain_xml/libvirt-9.0/bios-inactive.xml").replace(
    "<devices>",
    `<devices>${filesystem}`,
  );
  assert.deepEqual(parsePlatform(shares).bound, ['the directory "/srv" of this host; remove it first']);
});

Deno.test("what libvirt keeps on each host for a VM is found wherever its devices refer to it", () => {
  const object = (kind: string, name: string) => ({ kind, name });
  const xml = `<domain type='kvm'><metadata><secret uuid='other'/></metadata><devices>
    <disk type='network'><auth username='virtx'><secret type='ceph' uuid='c1'/></auth>
      <source protocol='rbd' name='pool/web'/></disk>
    <disk type='network'><source protocol='iscsi' name='iqn/1'><auth username='virtx'>
      <secret type='iscsi' usage='san'/></auth></source></disk>
    <disk type='file'><source file='/vms/ds/a.qcow2'><encryption format='luks'>
      <secret type='passphrase' usage='a'/></encryption></source></disk>
    <disk type='volume'><source pool='nas' volume='b.raw'/></disk>
    <disk type='volume'><source pool='nas' volume='c.raw'/></disk>
    <interface type='bridge'><source bridge='br0'/><filterref filter='clean-traffic'/></interface>
    <tpm model='tpm-crb'><backend type='emulator'><encryption secret='t1'/></backend></tpm>
  </devices></domain>`;
  assert.deepEqual(parsePlatform(xml).objects, [
    object("secret", "c1"),
    object("iscsi secret", "san"),
    object("volume secret", "a"),
    object("storage pool", "nas"),
    object("network filter", "clean-traffic"),
    object("secret", "t1"),
  ]);
});

Deno.test("the properties that tie a guest to certain hosts are read from libvirt's XML", () => {
  const live = parsePlatform(fixture("domain_xml/libvirt-9.0/bios-live.xml"));
  assert.equal(live.machine, "pc-i440fx-7.2");
  assert.equal(live.emulator, "/usr/bin/qemu-system-x86_64");
  assert.match(live.cpu, /^<cpu mode='maximum'[^]*<\/cpu>$/);
  assert.equal(live.unmovable.length, 1);
  assert.match(live.unmovable[0] ?? "", /^a qemu-vdagent channel, .*migrate it cold, or remove the channel/);
  assert.deepEqual([live.bound, live.local], [[], []]);
});

Deno.test("CPU features for which QEMU refuses a live migration are found beforehand", () => {
  const blockers = (inner: string) => parsePlatform(`<domain>${inner}</domain>`).unmovable.join();
  const cpu = (policy: string) => `<cpu><feature policy='${policy}' name='invtsc'/></cpu>`;
  for (const policy of ["require", "force"]) assert.match(blockers(cpu(policy)), /invtsc.*migrate it cold/);
  assert.equal(blockers(cpu("disable")), "");
  assert.equal(blockers(`${cpu("require")}<clock><timer name='tsc' frequency='2000000000'/></clock>`), "");
  assert.match(blockers("<features><hyperv mode='passthrough'/></features>"), /Hyper-V/);
  const inherits = (inner: string) => inheritsInvariantTsc(readXml(`<domain>${inner}</domain>`, "domain"));
  const without = cpu("disable").replace("<cpu", "<cpu migratable='off'");
  assert.deepEqual(["<cpu migratable='off'/>", "<cpu migratable='on'/>", without].map(inherits), [
    true,
    false,
    false,
  ]);
});

Deno.test("an older libvirt tells which settings of a VM it would drop", async () => {
  await using target = await Target.create();
  const check = async (version: number, setting: string) =>
    (await target.check({ ...target.fits, libvirt: { version, settings: ["os/type", setting] } })).join();
  assert.match(
    await check(12_008_000, "features/future"),
    /^settings,it loses .*9\.0\.0.*: features\/future$/,
  );
  assert.match(await check(12_008_000, "os/future"), /^lacking,it needs .*: os\/future$/);
  assert.equal(await check(9_000_000, "os/future"), "");
});

Deno.test("a guest under KVM only changes the vendor of its CPU while it is off", () => {
  const host = (vendor: string) => {
    const entry = hostEntry({});
    return { ...entry, def: { ...entry.def, cpuarch: { arch: "x86_64", vendor } } };
  };
  const obstacle = (live: boolean, domainType: string, vendor: string) =>
    vendorChange({ live, domainType }, host("Intel"), host(vendor));
  assert.match(
    String(obstacle(true, "kvm", "AMD")),
    /its CPU is from AMD, and the guest has booted on one from Intel/,
  );
  assert.equal(obstacle(true, "kvm", "Intel"), undefined);
  assert.equal(obstacle(false, "kvm", "AMD"), undefined);
  assert.equal(obstacle(true, "qemu", "AMD"), undefined);
});
