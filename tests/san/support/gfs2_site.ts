// SPDX-License-Identifier: GPL-2.0-or-later
import { installVirtxd, secureCluster } from "../../../scripts/lab/bare_host.ts";
import type { Lab } from "../../../scripts/lab/lab.ts";
import { SECOND_DISK } from "../../../scripts/lab/real_machine.ts";
import { silentProgress } from "../../../scripts/progress.ts";
import { startBmc } from "../../long/support/lab_bmc.ts";
import { manualBlock } from "../../stock/support/manual_steps.ts";
import type { StockHost } from "../../stock/support/stock_host.ts";
import { BMC_PASSWORD, type RedfishBmc } from "../../support/bmc.ts";

const PAGE = "storage/san.md";

/** Two emulated hosts with one shared disk, and a BMC each that really cuts the power. */
export interface Gfs2Site {
  readonly lab: Lab;
  readonly one: StockHost;
  readonly two: StockHost;
  readonly bmcs: readonly RedfishBmc[];
}

export async function startBmcs(lab: Lab, held: AsyncDisposableStack): Promise<readonly RedfishBmc[]> {
  return await Promise.all(
    lab.hosts.map(async (host) => held.use(await startBmc(host, () => lab.boot(host)))),
  );
}

async function onBoth({ one, two }: Gfs2Site, script: string): Promise<void> {
  await Promise.all([one.must(script), two.must(script)]);
}

/** Runs the manual's code blocks, with the lab's addresses. */
export async function setUpGfs2(site: Gfs2Site): Promise<void> {
  const { lab, one, two, bmcs } = site;
  const key = await one.must("corosync-keygen >&2; base64 -w0 /etc/corosync/authkey");
  await two.must(`echo ${key} | base64 -d | install -m 400 /dev/stdin /etc/corosync/authkey`);
  const services = manualBlock(PAGE, "corosync.conf")
    .replaceAll(/10\.0\.0\.(\d)/g, (_, n) => lab.host(`virt${n}`).address)
    .replaceAll(/ip=10\.0\.1\.(\d)/g, (_, n) => {
      const { hostname, port } = new URL(bmcs[n - 1]?.address ?? "");
      return `ip=${hostname} ipport=${port} systems_uri=/redfish/v1/Systems/System.Embedded.1`;
    })
    .replaceAll("SECRET", BMC_PASSWORD);
  await onBoth(site, services);
  const onLun = (text: string): string => manualBlock(PAGE, text).replaceAll("/dev/mapper/LUN", SECOND_DISK);
  await one.must(onLun("mkfs.gfs2"));
  await one.must(onLun("/etc/fstab"));
  await two.must(onLun("/etc/fstab"));
}

export async function setUpCluster(site: Gfs2Site): Promise<void> {
  await Promise.all(site.lab.hosts.map(installVirtxd));
  await onBoth(site, `mkdir -p /etc/virtxd; echo 'domain-type = "qemu"' >/etc/virtxd/virtxd.toml`);
  await secureCluster(site.lab.hosts, silentProgress, ["--leases"]);
  for (const host of [site.one, site.two]) await inLockspace(host);
}

/** While sanlock waits out its I/O timeouts, it marks the lockspace "ADD". */
export async function inLockspace(host: StockHost): Promise<void> {
  await host.shows("sanlock client gets", /^s \S+ *$/m);
}
