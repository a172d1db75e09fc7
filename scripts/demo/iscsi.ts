// SPDX-License-Identifier: GPL-2.0-or-later
import { guestImage } from "../guest/image.ts";
import { GuestConsole } from "../lab/guest_console.ts";
import { IscsiTarget } from "../lab/iscsi_target.ts";
import { until } from "../lab/until.ts";
import { ROOT } from "../paths.ts";
import { print, silentProgress } from "../progress.ts";
import { type Cast, listed, quote, showCommand } from "./chapters.ts";
import { type DemoHost, heading, PATIENCE_MS } from "./demo_lab.ts";

const SIZE = "--cpu-model maximum --memory 128MiB";

/** Boots a VM from an iSCSI disk, moves it while it runs, and has a second start on its LUN refused. */
export async function iscsiDisk(cast: Cast): Promise<void> {
  const { one, two, three } = cast;
  heading("An iSCSI target on virt3 offers a LUN with the guest's system");
  const image = await guestImage(`${ROOT}/.lab/cache`, silentProgress);
  const target = await IscsiTarget.start(three.host, { luns: [{ number: 1, mib: 32, image }] });
  await showCommand(one, `virtx storage allow iscsi://${target.portal}/${target.name}/1`);
  await showCommand(one, `virtx storage iscsi discover ${target.portal}`);
  await showCommand(one, `virtx vm create --name db1 ${SIZE} --disk ${target.url(1)} --host virt1 --start`);
  const uuid = (await one.host.exec(["virtx", "vm", "get", "db1", "-o", "template={uuid}"])).trim();
  {
    await using terminal = await GuestConsole.open(one.host, uuid);
    quote(await terminal.expect(/^guest up:.*/m, PATIENCE_MS));
  }

  heading("Move it to virt2 while it runs: virt2 checks the LUN, and logs in under its own name");
  await fits(one, "virt2");
  await showCommand(one, "virtx vm migrate db1 --host virt2");
  {
    await using terminal = await GuestConsole.open(two.host, uuid);
    await terminal.send("status");
    quote(await terminal.expect(/guest status:.*/, PATIENCE_MS));
  }
  print(`  logged in at the target: ${(await target.initiators()).join(", ")}\n`);

  await doubleStart(cast, uuid);
  await two.host.exec(["virtx", "vm", "kill", uuid, "--yes"]);
  await two.host.exec(["virtx", "vm", "delete", uuid, "--yes"]);
}

async function doubleStart({ one, two }: Cast, uuid: string): Promise<void> {
  heading(
    "Somebody copies the VM to virt1 with virsh. Two guests would destroy the LUN, so it does not start",
  );
  const copy = crypto.randomUUID();
  const xml = await two.host.exec(["virsh", "dumpxml", "--inactive", uuid]);
  const stdin = xml.replaceAll(uuid, copy).replace("<title>db1<", "<title>copy<");
  await one.host.exec(["virsh", "define", "/dev/stdin"], { stdin });
  for (const vm of [uuid, copy]) await listed(one, vm);
  const { code, stderr } = await one.host.run(["virtx", "vm", "start", "copy"]);
  print(`\n  virt1# virtx vm start copy\n${stderr.replace(/^(?=.)/gm, "  ")}`);
  if (code === 0 || !stderr.includes(uuid)) throw new Error("The second start was not refused by name");
  await one.host.exec(["virtx", "vm", "delete", copy, "--yes"]);
}

/** Waits until a host can take the VM. Hosts learn within 5 s what an administrator has allowed. */
async function fits({ host }: DemoHost, target: string): Promise<void> {
  await until(`${target} to accept the VM`, async () => {
    const { code } = await host.run(["virtx", "vm", "migrate", "db1", "--host", target, "--dry-run"]);
    return code === 0 || undefined;
  }, PATIENCE_MS);
}
