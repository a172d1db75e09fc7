// SPDX-License-Identifier: GPL-2.0-or-later
import { powerFailure } from "../lab/faults/power.ts";
import { GuestConsole } from "../lab/guest_console.ts";
import { until } from "../lab/until.ts";
import { print, seconds } from "../progress.ts";
import { type Cast, showCommand } from "./chapters.ts";
import { type DemoHost, heading, PATIENCE_MS, waitForAll } from "./demo_lab.ts";

/** The wait for the lease comes on top of what a busy machine takes. */
const RESTART_MS = 3 * PATIENCE_MS;

/** The part of GET /ha that the demo follows. */
interface Status {
  readonly deadafter?: number;
  readonly hosts: readonly { readonly uuid: string; readonly state: string; readonly why: string }[];
  readonly vms: readonly { readonly uuid: string; readonly state: string; readonly host: string }[];
}

/**
 * The guest's host loses its power, and the others restart the VM by themselves.
 * @returns the host that has the VM afterwards
 */
export async function powerCut(cast: Cast, uuid: string): Promise<DemoHost> {
  const { lab, one, two, three } = cast;
  heading("Give the first VM high availability");
  await enable(cast, uuid);
  await showCommand(three, "virtx ha status");
  heading("The power of virt2 fails, and with it the guest is gone");
  let heir: DemoHost;
  {
    const began = performance.now();
    await using _dark = await powerFailure(lab, two.host);
    const tell = (text: string) => print(`  ${seconds(performance.now() - began).padStart(7)}  ${text}\n`);
    heir = await follow(cast, uuid, tell);
    await using terminal = await GuestConsole.open(heir.host, uuid);
    await terminal.up(RESTART_MS);
    tell(`the guest is up on ${heir.host.name}`);
    heading(
      "Nobody has typed anything: the lease has proved the guest's end, and another host has restarted it",
    );
    await showCommand(three, "virtx ha status");
    heading("virt2 is switched on again, and gives up its old definition of the VM");
  }
  await waitForAll([one, two, three]);
  const isGone = async () =>
    !(await two.host.exec(["virsh", "list", "--all", "--uuid"])).includes(uuid) || undefined;
  await until("virt2 to give the VM up", isGone, RESTART_MS, 1_000);
  await until(
    "all hosts to have heard of that",
    async () => {
      const lists = await Promise.all(
        [one, two, three].map(({ rest }) => rest.get(`/vms?host=${two.host.record.uuid}`)),
      );
      return !JSON.stringify(lists).includes(uuid) || undefined;
    },
    PATIENCE_MS,
    500,
  );
  await showCommand(two, "virtx vm list");
  return heir;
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
  print(`\n  virt2# ${command.join(" ")}\n  ${output}`);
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
      if (deadafter !== undefined) tellOnce(`its lease ends ${deadafter} s after the last renewal`);
      const lost = hosts.find((host) => host.uuid === two.host.record.uuid);
      if (lost !== undefined && lost.state !== "active") tellOnce(`virt2 is ${lost.state}: ${lost.why}`);
      const vm = vms.find((each) => each.uuid === uuid);
      const heir = [one, three].find(({ host }) => host.record.uuid === vm?.host);
      if (heir !== undefined) tellOnce(`${heir.host.name} has claimed the VM`);
      return vm?.state === "running" ? heir : undefined;
    },
    RESTART_MS,
    1_000,
  );
}
