// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { type CommandOutput, must } from "../../../../scripts/command.ts";
import { type Ceph } from "../../../../scripts/lab/ceph.ts";
import type { LabHost } from "../../../../scripts/lab/host.ts";
import { untilJoined } from "../leased_lab.ts";
import { imagesOf, type TwoSites } from "../two_sites.ts";

/** Where the matrix runs: two hosts that share /vms and the file pool "fast". */
export interface Site {
  readonly hosts: readonly [string, string];
  virtx(host: string, args: string): Promise<CommandOutput>;
  /** Runs a script that must succeed. */
  shell(host: string, script: string): Promise<string>;
  /** Runs a script that gets a name for QEMU's tools. @param source as libvirt has it */
  onImage(host: string, source: string, script: (image: string) => string): Promise<string>;
  /** Gives access to the variables and TPM state of UEFI VMs. */
  labHost?(host: string): LabHost;
  readonly remote?: {
    readonly host: string;
    /** The disks of a replica's latest point, as sources. */
    disks(uuid: string): Promise<readonly string[]>;
  };
}

/** @param sites three hosts with leases */
export async function labSite(sites: TwoSites, ceph?: Ceph): Promise<Site> {
  const desk = (host: string) => sites.desk(Number(host.replace("virt", "")));
  const first = sites.desk(1);
  await untilJoined(sites.hosts);
  await first.shows("virtx host list --state active -o name", /virt3/);
  for (const n of [1, 3]) {
    await sites.desk(n).must("mkdir -p /vms/p /vms/ds/fast && mount --bind /vms/p /vms/ds/fast");
  }
  await first.must("virtx storage add fast");
  if (ceph) {
    await first.must(`echo ${ceph.login.key} | virtx storage add ${ceph.login.url}`);
    await first.shows("virtx storage check vms && echo usable", /^usable$/m);
  }
  return {
    hosts: ["virt1", "virt3"],
    virtx: (host, args) => desk(host).sh(`virtx ${args}`),
    shell: (host, script) => desk(host).must(`set -e; ${script}`),
    onImage: (host, source, script) =>
      source.startsWith("vms/")
        ? must(["bash", "-ec", script(`rbd:${source}:conf=${ceph?.config}`)])
        : desk(host).must(`set -e; ${script(source)}`),
    labHost: (host) => desk(host).host,
    remote: {
      host: "virt2",
      disks: async (uuid) => imagesOf({ uuid }, (await sites.points(2, { uuid })).at(-1) ?? assert.fail()),
    },
  };
}
