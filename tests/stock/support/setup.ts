// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { layOut } from "../../../scripts/distribution/contents.ts";
import { buildDeb, DEB_NAME } from "../../../scripts/distribution/deb.ts";
import { joinCommand } from "../../../scripts/lab/bare_host.ts";
import { installLine } from "../../../scripts/lab/real_image.ts";
import { until } from "../../../scripts/lab/until.ts";
import type { Desk } from "../../long/support/desk.ts";

/** Packages the built executable. Returns the path of the .deb. */
export async function packageIn(directory: string): Promise<string> {
  await layOut(`${directory}/root`);
  return await buildDeb(`${directory}/root`, directory);
}

export async function installPackage(desk: Desk, deb: string): Promise<void> {
  await desk.host.install(deb, `/root/${DEB_NAME}`);
  await desk.must(await installLine("./virtxd"));
  // Emulated hosts have no KVM.
  await desk.must(`mkdir -p /etc/virtxd; echo 'domain-type = "qemu"' >/etc/virtxd/virtxd.toml`);
}

/** The second host runs alone before it joins. --force lets setup extend our virtxd.toml. */
export async function formCluster(one: Desk, two: Desk): Promise<void> {
  const [said] = await Promise.all([one.must("virtxd init --leases --force"), two.must("virtxd install")]);
  await two.must([...joinCommand(said), "--force"].join(" "));
  // join returns while sanlock still waits out its I/O timeouts. Until then it marks the lockspace "ADD".
  await until(
    "the lockspace",
    async () => /^s \S+$/.test((await two.must("sanlock client gets")).trim()) || undefined,
    two.host.patienceMs,
    5_000,
  );
}

export async function assertStock(desk: Desk, release: number): Promise<void> {
  const said = await desk.must(`cut -d. -f1 /etc/debian_version
    findmnt --noheadings --output FSTYPE /vms
    sed 's/ *#.*//; /^$/d' /etc/libvirt/qemu.conf
    realpath "$(systemctl show virtxd --value --property FragmentPath)"
    realpath /etc/systemd/system/multi-user.target.wants/virtxd.service`);
  const unit = "/usr/lib/systemd/system/virtxd.service";
  assert.deepEqual(said.split("\n"), [`${release}`, "nfs4", 'lock_manager = "sanlock"', unit, unit]);
  await desk.must("virtxd doctor >&2");
}
