// SPDX-License-Identifier: GPL-2.0-or-later
import { powerFailure } from "../lab/faults/power.ts";
import { GuestConsole } from "../lab/guest_console.ts";
import { until } from "../lab/until.ts";
import { print, seconds } from "../progress.ts";
import { type Cast, showCommand } from "./chapters.ts";
import { type DemoHost, heading, PATIENCE_MS } from "./demo_lab.ts";

/** The wait for the lease comes on top of what a busy machine takes. */
const RESTART_MS = 3 * PATIENCE_MS;

/** The part of GET /ha that the demo follows. */
interface Status {
  readonly deadafter?: number;
  readonly hosts: readonly { readonly uuid: string; readonly state: string }[];
  readonly vms: readonly { readonly uuid: string; readonly state: string; readonly host: string }[];
}

/**
 * The guest's host loses power, and another one restarts the VM.
 * @returns powers the host on again when it is disposed
 */
export async function powerCut(cast: Cast, uuid: string): Promise<AsyncDisposable> {
  const { lab, two, three } = cast;
  heading("Enable high availability, and cut the power of virt2");
  await enable(cast, uuid);
  const began = performance.now();
  const outage = await powerFailure(lab, two.host);
  const tell = (text: string) => print(`  ${seconds(performance.now() - began).padStart(7)}  ${text}\n`);
  const heir = await follow(cast, uuid, tell);
  await using terminal = await GuestConsole.open(heir.host, uuid);
  await terminal.up(RESTART_MS);
  tell(`web1 has booted on ${heir.host.name}`);
  await showCommand(three, "virtx vm list");
  return outage;
}

/** On a busy machine no other host may answer in time, which is a reason to refuse. So this tries again. */
async function enable({ two, three }: Cast, uuid: string): Promise<void> {
  const command = ["virtx", "ha", "enable", "web1"];
  const output = await until(
    "high availability to be enabled",
    async () => {
      const { code, stdout, stderr } = await two.host.run(command);
      if (code === 0) return stdout;
      print(`  (not yet: ${stderr.trim()})\n`);
    },
    PATIENCE_MS,
    5_000,
  );
  print(`\n  virt2# ${command.join(" ")}\n  ${output}\n`);
  await until(
    "virt3 to watch the VM",
    async () => {
      const { vms } = await three.rest.get("/ha") as Status;
      return vms.some((vm) => vm.uuid === uuid && vm.state === "running") || undefined;
    },
    PATIENCE_MS,
    1_000,
  );
}

/** Tells what virt3 sees, until the VM runs on another host. Returns that host. */
async function follow(
  { one, two, three }: Cast,
  uuid: string,
  tell: (text: string) => void,
): Promise<DemoHost> {
  const told = new Set<string>();
  const tellOnce = (text: string) => {
    if (!told.has(text)) tell(text);
    told.add(text);
  };
  return await until(
    "another host to restart the VM",
    async () => {
      const { deadafter, hosts, vms } = await three.rest.get("/ha") as Status;
      if (deadafter !== undefined) {
        tellOnce(
          `web1 must never run twice: it waits until the BMC reports virt2 off, or ${deadafter} s for its lease to expire`,
        );
      }
      const lost = hosts.find((host) => host.uuid === two.host.record.uuid);
      if (lost !== undefined && lost.state !== "active") tellOnce(`virt2 is ${lost.state}`);
      const vm = vms.find((each) => each.uuid === uuid);
      const heir = [one, three].find(({ host }) => host.record.uuid === vm?.host);
      if (heir !== undefined) tellOnce(`${heir.host.name} takes over web1`);
      return vm?.state === "running" ? heir : undefined;
    },
    RESTART_MS,
    1_000,
  );
}
