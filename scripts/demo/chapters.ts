// SPDX-License-Identifier: GPL-2.0-or-later
import type { Lab } from "../lab/lab.ts";
import { until } from "../lab/until.ts";
import { print } from "../progress.ts";
import { type DemoHost, heading, IMAGE_PATH, PATIENCE_MS } from "./demo_lab.ts";

/** The hosts by their roles. */
export interface Cast {
  readonly lab: Lab;
  /** The host on which the VM is launched. */
  readonly one: DemoHost;
  /** The host to which it migrates. */
  readonly two: DemoHost;
  /** The host on which the commands are typed. */
  readonly three: DemoHost;
}

/** Returns the VM's UUID. It uses the lab's bridge, since an overlay needs more of this machine's kernel. */
export async function launch({ one, three }: Cast): Promise<string> {
  heading("Launch a VM");
  print("  A tiny Linux keeps the demo fast. On a real host, virtx launch debian is all it takes.\n");
  await showCommand(three, `virtx image add tiny-linux ${IMAGE_PATH}`);
  const hardware =
    "--cpus 1 --cpu-model maximum --memory 256MiB --disk 1GiB --disk size=64MiB,bus=virtio-scsi";
  await three.host.exec(`virtx preset set tiny ${hardware} --net bridge=br0`.split(" "));
  await three.host.exec(["mount", "-t", "tmpfs", "-o", "mode=700", "home", "/root"]); // for the new SSH key
  const address = one.host.address.replace(/\d+$/, "100/24");
  await showCommand(
    three,
    `virtx launch tiny-linux web1 --preset tiny --host virt1 --user root --address ${address}`,
  );
  await showCommand(three, "virtx vm exec web1 -- uname -snr");
  return await uuidOf(three, "web1");
}

export async function migrate({ two, three }: Cast, uuid: string): Promise<void> {
  heading("Live-migrate it to virt2");
  await showCommand(three, "virtx vm migrate web1 --host virt2");
  await until("virt3 to know where the VM is", async () => {
    const { host } = await three.rest.get(`/vms/${uuid}/runstate`) as { host: string };
    return host === two.host.record.uuid || undefined;
  }, PATIENCE_MS);
  await showCommand(three, "virtx vm list");
}

export async function showApi({ three: { rest } }: Cast): Promise<void> {
  heading("Every host also serves the REST API");
  print(`\n  $ ${rest.curl("/images")}\n  ${JSON.stringify(await rest.get("/images"))}\n`);
}

export async function uuidOf({ host }: DemoHost, vm: string): Promise<string> {
  return (await host.exec(["virtx", "vm", "get", vm, "-o", "template={uuid}"])).trim();
}

/** Runs a command on a host, and shows both it and its output. */
export async function showCommand({ host }: DemoHost, command: string): Promise<void> {
  print(`\n  ${host.name}# ${command}\n`);
  const output = await host.exec(command.split(" "), { timeoutMs: PATIENCE_MS });
  print(output.replace(/^(?=.)/gm, "  "));
}
