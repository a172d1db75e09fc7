// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { bridgeProblems } from "../../../lib/doctor/bridge_problems.ts";
import { clusterProblems } from "../../../lib/doctor/cluster_problems.ts";
import { credentialProblems } from "../../../lib/doctor/credential_problems.ts";
import { parseDoctorArguments } from "../../../lib/doctor/doctor.ts";
import { capabilityProblems } from "../../../lib/doctor/hypervisor_problems.ts";
import { sameClientWarnings } from "../../../lib/storage/nfs_client.ts";
import {
  mountProblems,
  sameClientProblems,
  storageAdvice,
  storageProblems,
} from "../../../lib/doctor/storage_problems.ts";
import type { HostItem } from "../../../lib/client/hosts.ts";
import { HostState } from "../../../lib/model/enums.ts";
import { Libc } from "../../../lib/posix/libc.ts";
import { LocalFiles } from "../../../lib/posix/local_files.ts";
import { Tree } from "../../../lib/posix/tree.ts";
import type { Problem } from "../../../lib/setup/problems.ts";
import { fixture } from "../../support/fixtures.ts";
import { numberedUuid } from "../../support/vm_info.ts";
import { AccessHosts } from "../access/support/access_hosts.ts";
import { securedHost } from "../pki/support/credentials.ts";

const DAY_MS = 86_400_000;

/** What is wrong and what to do, as one text. */
function text(problems: readonly Problem[]): string {
  return problems.map(({ what, todo }) => `${what} -> ${todo}`).join("\n");
}

Deno.test("doctor takes no argument but the format", () => {
  assert.deepEqual(parseDoctorArguments([]), { kind: "diagnose", json: false });
  for (const args of [["-o", "json"], ["-ojson"], ["--output", "json"], ["--output=json"]]) {
    assert.deepEqual(parseDoctorArguments(args), { kind: "diagnose", json: true }, args.join(" "));
  }
  assert.deepEqual(parseDoctorArguments(["--help"]), { kind: "help" });
  for (const args of [["-o", "yaml"], ["virt1"], ["--json"]]) {
    assert.equal(parseDoctorArguments(args).kind, "mistake", args.join(" "));
  }
});

Deno.test("ways of mounting the shared storage that lose data are found", () => {
  const mounted = (type: string, options: string, { path = "/vms", root = "/" } = {}) =>
    "21 1 8:1 / / rw shared:1 - ext4 /dev/sda1 rw\n" +
    `36 21 0:50 ${root} ${path} rw,relatime shared:20 - ${type} nas:/vms ${options}\n`;
  assert.equal(text(mountProblems(mounted("nfs4", "rw,vers=4.2,hard,local_lock=none"), true)), "");
  assert.match(text(mountProblems(mounted("nfs", "rw,soft,timeo=30"), true)), /option soft: .*writes of VMs/);
  assert.match(text(mountProblems(mounted("nfs4", "rw,softerr"), true)), /option softerr/);
  assert.match(text(mountProblems(mounted("nfs", "rw,nolock"), true)), /option nolock: QEMU does not notice/);
  assert.match(text(mountProblems(mounted("nfs", "rw,local_lock=all"), true)), /option local_lock=all/);
  assert.match(text(mountProblems(mounted("xfs", "rw"), true)), /single-host file system \(xfs\)/);
  assert.equal(text(mountProblems(mounted("xfs", "rw"), false)), "");
  assert.equal(text(mountProblems(mounted("ext4", "rw", { root: "/srv/vms" }), true)), ""); // nobody can tell
  assert.match(
    text(mountProblems(mounted("nfs", "vers=3"), true)),
    /option vers=3: if a host loses its power/,
  );
  assert.match(text(mountProblems(mounted("nfs4", "vers=4.0"), true)), /option vers=4\.0: .*twice/);
  assert.equal(text(mountProblems(mounted("nfs4", "vers=4.1,hard"), true)), "");
  assert.match(
    text(mountProblems(mounted("nfs4", "vers=4.2,noac"), true)),
    /noac: .* -> write "nas:\/vms \/vms nfs vers=4\.2,hard 0 0" in \/etc\/fstab, .*umount \/vms && mount \/vms$/,
  );
  const pool = mounted("nfs4", "vers=4.2", {}) + mounted("nfs4", "softerr", { path: "/vms/ds/fast" });
  assert.match(text(mountProblems(pool, true)), /^\/vms\/ds\/fast is mounted with the option softerr/);
  assert.match(
    text(mountProblems(mounted("nfs", "soft", { path: "/vms/ds" }), true)),
    /^\/vms\/ds is mounted/,
  );
  assert.equal(text(mountProblems(mounted("nfs", "soft", { path: "/vms2" }), true)), "");
  assert.equal(text(mountProblems("", true)), "");
});

Deno.test("a long lease time of an NFS server is advised against, and a twin among its clients is a problem", () => {
  const advice = (seconds: number) =>
    text(storageAdvice({
      readKernelFile: () => "36 21 0:50 / /vms rw - nfs4 nas:/vms rw,vers=4.2\n",
      findKernelFile: () =>
        `device nas:/vms mounted on /vms with fstype nfs4\n\tnfsv4:\tsessions,lease_time=${seconds},lease_expired=0\n`,
    }));
  assert.match(advice(90), /^The NFS server of \/vms keeps .* for 90 s, .* -> set its lease time to 20 s/);
  assert.equal(advice(20), "");

  const look = { health: "ok" as const, reason: "", flaws: [], source: "", latency: 0, ts: 0 };
  const warnings = [...sameClientWarnings("/vms", "nfs4_unique_id x", "b"), { code: "full", message: "" }];
  const pools = [{ hosts: [{ ...look, host: "a", warnings }, { ...look, host: "c", warnings: [] }] }];
  assert.match(
    text(sameClientProblems(pools, "a")),
    /^The NFS .* this host for b, .* -> give each host [^\n]*$/,
  );
  assert.equal(text(sameClientProblems(pools, "c")), "");
});

Deno.test("a bridge whose hardware address depends on its guests is found", () => {
  const bridge = (assigned: string, port: Readonly<Record<string, string>>) => {
    const files: Readonly<Record<string, string>> = {
      "/proc/net/dev": "Inter-|   Receive\n face |bytes\n    lo: 0\n   br0: 0\n  port: 0\n",
      "/sys/class/net/br0/bridge/bridge_id": "8000.525400000001\n",
      "/sys/class/net/br0/addr_assign_type": `${assigned}\n`,
      "/sys/class/net/br0/address": "52:54:00:00:00:01\n",
      ...port,
    };
    return text(bridgeProblems({ findKernelFile: (path) => files[path] }));
  };
  const inBridge = { "/sys/class/net/port/master/uevent": "DEVTYPE=bridge\nINTERFACE=br0\nIFINDEX=3\n" };
  const tap = { ...inBridge, "/sys/class/net/port/tun_flags": "0x5002\n" };
  assert.match(bridge("0", tap), /br0 has no NIC .*ip link set br0 address 52:54:00:00:00:01/);
  assert.match(bridge("1", {}), /br0 has no NIC/);
  assert.equal(bridge("3", tap), "");
  assert.equal(bridge("0", inBridge), "");
});

Deno.test("a certificate that the other hosts refuse is explained", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  const { authority } = hosts;
  const { credentials } = await securedHost({ authority, host: numberedUuid(5), now: Date.now() - DAY_MS });
  const { host, issued } = credentials;
  const storage = new Tree(hosts.dir.path, new LocalFiles());
  const problems = async (now: number, uuid = host) =>
    text(await credentialProblems(credentials, { uuid }, storage, now));
  assert.match(await problems(issued + 31 * DAY_MS), /expired on .* -> start virtxd.* virtx host invite/);
  assert.match(await problems(issued - DAY_MS), /valid only from .* -> timedatectl/);
  assert.match(await problems(issued, crypto.randomUUID()), /is that of host .*, but this is/);
  assert.equal(await problems(issued), "");
  await signer.access.revokeHost(host);
  assert.match(await problems(issued), /^This host was removed from its cluster -> run virtx host invite/);
});

Deno.test("a host without KVM or without UEFI firmware is told how to get them", async () => {
  const capabilities = fixture("domain_xml/libvirt-9.0/capabilities.xml");
  const offered = fixture("domain_xml/libvirt-9.0/domcapabilities-q35.xml");
  const problems = async (
    { kvm = true, uefi = true, qemu = 9_000_000, flags = "fpu vmx", chosen = false },
  ) => {
    const hypervisor = {
      driver: "QEMU",
      capabilities: () =>
        Promise.resolve(kvm ? capabilities : capabilities.replaceAll("<domain type='kvm'/>", "")),
      domainCapabilities: () => Promise.resolve(uefi ? offered : offered.replace("<value>efi</value>", "")),
      hypervisorVersion: () => Promise.resolve(qemu),
    };
    const libc = { findKernelFile: () => `processor\t: 0\nflags\t\t: ${flags}\n` };
    return text(await capabilityProblems(hypervisor, libc, chosen ? "qemu" : "auto"));
  };
  assert.equal(await problems({}), "");
  assert.match(await problems({ kvm: false }), /is slow: this host has no \/dev\/kvm -> modprobe kvm_intel$/);
  assert.match(await problems({ kvm: false, flags: "fpu svm" }), / -> modprobe kvm_amd$/);
  assert.match(await problems({ kvm: false, flags: "fpu" }), / -> enable virtualization in the firmware/);
  assert.match(await problems({ kvm: false, qemu: 7_002_000 }), /can crash after a live migration/);
  assert.equal(await problems({ kvm: false, chosen: true }), "");
  assert.match(
    await problems({ uefi: false }),
    /^VMs with UEFI cannot be created .* -> apt-get install ovmf$/,
  );
});

Deno.test("little free space is found, for the host's own state and on the shared storage", async () => {
  using libc = Libc.open();
  const facts = await libc.fileSystem("/");
  assert.ok(facts);
  const problems = async (freeMiB: Readonly<Record<string, number>>) => {
    const fileSystem = (path: string) => {
      const mib = freeMiB[path];
      return Promise.resolve(mib === undefined ? undefined : { ...facts, available: mib * 2 ** 20 });
    };
    return text(await storageProblems({ readKernelFile: () => "", fileSystem }, true));
  };
  assert.equal(await problems({ "/var/lib/virtxd": 100, "/vms": 1_024 }), "");
  assert.match(
    await problems({ "/var/lib/virtxd": 99.5 }),
    /^Only 99 MiB are free in \S+virtxd -> free some space/,
  );
  assert.match(
    await problems({ "/vms": 1_023 }),
    /^Only 1023 MiB are free in \/vms -> run virtx trash empty/,
  );
});

Deno.test("faults of other hosts are reported once, with what to do", () => {
  const host = (name: string, more: Partial<HostItem> = {}): HostItem => ({
    uuid: name,
    name,
    cpuarch: { arch: "x86_64", vendor: "" },
    cpudef: { model: "", nodes: 1, sockets: 1, cores: 1, threads: 1 },
    cstate: HostState.active,
    conditions: [],
    memoryavailable: 0,
    hpavailable: 0,
    memorytotal: 0,
    hptotal: 0,
    cputotal: 0,
    vms: 0,
    osid: "",
    osv: "",
    ts: 0,
    seen: 0,
    api: "",
    storage: "11111111-0000",
    version: "0.2.0",
    gone: false,
    signer: false,
    unsigned: false,
    runs: "",
    ...more,
  });
  const told = { version: "0.2.0", hosts: [host("a")], faults: [], auditFlaw: "", allowedDevices: [] };
  assert.equal(text(clusterProblems(told, "0.2.0")), "");
  assert.match(
    text(clusterProblems(told, "0.3.0")),
    /0.2.0 runs, but 0.3.0 is installed -> systemctl restart/,
  );
  assert.match(text(clusterProblems({ ...told, auditFlaw: "at entry 7" }, "0.2.0")), /changed at entry 7/);
  const recertification = {
    phase: "trust" as const,
    waiting: ["virt3 is unreachable"],
    signsFrom: 0,
    fingerprint: "",
  };
  assert.match(
    text(clusterProblems({ ...told, recertification }, "0.2.0")),
    /CA is being rotated: distributing the new CA to all hosts.* virt3 is unreachable -> start .* virtx host remove/,
  );
  assert.equal(
    text(clusterProblems({ ...told, recertification: { ...recertification, waiting: [] } }, "0.2.0")),
    "",
  );
  const libvirt = { part: "libvirt", reason: "libvirt is unreachable", since: 0 } as const;
  const hosts = [
    host("a"),
    host("b", { cstate: HostState.failed }),
    host("c", { conditions: [libvirt] }),
    host("d", { cstate: HostState.left, gone: true, conditions: [{ ...libvirt, part: "serf" }] }),
    host("e", { version: "0.1.0" }),
    host("f", { storage: "22222222-0000" }),
  ];
  const faults = [
    { reason: "host c is degraded: libvirt is unreachable", elsewhere: true },
    { reason: "the storage /vms has not answered for 12 s", elsewhere: false },
  ];
  assert.deepEqual(
    text(clusterProblems({ ...told, hosts, faults }, "0.2.0")).split("\n").map((line) => line.slice(0, 45)),
    [
      "the storage /vms has not answered for 12 s ->",
      "Host b is degraded: failed -> start b",
      "Host c is degraded: libvirt is unreachable ->",
      "Host d is gone: Serf no longer knows it -> st",
      "The storage at /vms is not the same on all ho",
      "The hosts have different versions of virtxd: ",
    ],
  );
});
