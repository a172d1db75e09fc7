// SPDX-License-Identifier: GPL-2.0-or-later
import { GuestConsole } from "../lab/guest_console.ts";
import { imagesOf } from "../lab/images.ts";
import type { Lab } from "../lab/lab.ts";
import { until } from "../lab/until.ts";
import { print } from "../progress.ts";
import { type DemoHost, heading, PATIENCE_MS } from "./demo_lab.ts";

/** Values of runstate and migration state of protocol.md §1. */
const POWEROFF = 2;
const MIGRATION = { cancelled: 3, completed: 8, failed: 9 } as const;

/**
 * How much memory the guest writes all the time, and how fast a migration may send. So there is time to watch
 * it.
 */
const DIRTY = { mib: 24, mibPerS: 8 };
const BANDWIDTH_MIB_PER_S = 24;

/** The guest of the demo, and the hosts by their roles. */
export interface Cast {
  readonly lab: Lab;
  /** The host on which the VM is created. */
  readonly one: DemoHost;
  /** The host to which it moves. */
  readonly two: DemoHost;
  /** The host that gets the requests, although it does not have the VM. */
  readonly three: DemoHost;
}

/**
 * Creates the VM by a request to its future host, boots it by a request to another host, and waits for a
 * message on its console.
 */
export async function createAndBoot({ one, three }: Cast): Promise<string> {
  heading("Create a VM on virt1: its first disk is there already, virtxd makes the second");
  const create = { method: "POST", path: "/vms", file: "scripts/demo/create.json" } as const;
  const uuid = String(await one.rest.show(create));
  await listed(three, uuid);
  heading("Boot it, with a cloud-init seed, by asking virt3");
  await three.rest.show({
    method: "POST",
    path: `/vms/${uuid}/runstate/boot`,
    file: "scripts/demo/boot.json",
  });
  heading("What the guest says on its serial console, on virt1");
  await using terminal = await GuestConsole.open(one.host, uuid);
  quote(await terminal.expect(/^guest up:.*/m, PATIENCE_MS));
  quote(await terminal.expect(/^guest says:.*/m));
  await terminal.send(`dirty ${DIRTY.mib} ${DIRTY.mibPerS}`);
  quote(await terminal.expect(/guest dirty:.*/));
  return uuid;
}

/** Shows that a host without any VM answers for the whole cluster. */
export async function lookAround({ three }: Cast, uuid: string): Promise<void> {
  heading("Ask virt3 for the hosts and all VMs, by the command line there, and for this VM, by REST");
  await showCommand(three, "virtx host list");
  await showCommand(three, "virtx vm list");
  await three.rest.show({ method: "GET", path: `/vms/${uuid}` });
}

interface MigrationInfo {
  readonly state: number;
  readonly progress: {
    readonly total: number;
    readonly transferred: number;
    readonly remaining: number;
    readonly rate: number;
  };
  readonly reason: string;
}

/** Moves the running guest, which continues to write to its memory. */
export async function migrate({ two, three }: Cast, uuid: string): Promise<void> {
  heading("Move it to virt2, encrypted, while it runs and writes to its memory, by asking virt3");
  const path = `/vms/${uuid}/runstate/migrate`;
  const options = { host: two.host.record.uuid, migration_type: 1, bandwidth: BANDWIDTH_MIB_PER_S };
  const request = { method: "POST", path, body: JSON.stringify(options) } as const;
  await three.rest.show(request);
  print(`\n  $ ${three.rest.curl({ method: "GET", path })}     # again and again\n`);
  await until("the migration to end", () => watch(three, path), PATIENCE_MS, 500);
  await until("virt3 to know where the VM is", async () => {
    const { host } = await three.rest.get(`/vms/${uuid}/runstate`) as { host: string };
    return host === two.host.record.uuid || undefined;
  }, PATIENCE_MS);
  heading("The guest has not noticed: its console, on virt2 by now");
  await using terminal = await GuestConsole.open(two.host, uuid);
  await terminal.send("status");
  quote(await terminal.expect(/guest status:.*/));
}

/** Shows the progress of a migration. Returns true if it has ended. */
async function watch({ rest }: DemoHost, path: string): Promise<true | undefined> {
  const { state, progress, reason } = await rest.get(path) as MigrationInfo;
  const { total, transferred, remaining, rate } = progress;
  print(
    `  state ${state}: ${transferred} MiB sent, ${remaining} of ${total} MiB to go, ${
      rate.toFixed(1)
    } MiB/s\n`,
  );
  if (state === MIGRATION.cancelled || state === MIGRATION.failed) {
    throw new Error(`The migration failed: ${reason}`);
  }
  return state === MIGRATION.completed || undefined;
}

/** The end of the VM: by its power button, then its disks. */
export async function shutDownAndDelete({ three }: Cast, uuid: string, { host }: DemoHost): Promise<void> {
  heading("Shut it down by the ACPI power button, by asking virt3");
  await using terminal = await GuestConsole.open(host, uuid);
  await three.rest.show({ method: "DELETE", path: `/vms/${uuid}/runstate/boot`, body: '{"force":0}' });
  quote(await terminal.expect(/^guest down:.*/m, PATIENCE_MS));
  await state(three, uuid, POWEROFF);
  heading("Delete it, with its disks, which wait in the trash for a day");
  await three.rest.show({ method: "DELETE", path: `/vms/${uuid}`, body: '{"deletestorage":true}' });
  const left = await imagesOf(three.host);
  if (left !== "") throw new Error(`Disks are left: ${left}`);
  print("  /vms/ds has no disk any more\n");
}

/** Waits until a host knows of a VM. */
export async function listed({ host, rest }: DemoHost, uuid: string): Promise<void> {
  await until(`${host.name} to know of the VM`, async () => {
    const { items } = await rest.get("/vms") as { items: { uuid: string }[] };
    return items.some((item) => item.uuid === uuid) || undefined;
  }, PATIENCE_MS);
}

/** Waits until a host shows a VM in a state. */
async function state({ host, rest }: DemoHost, uuid: string, wanted: number): Promise<void> {
  await until(`${host.name} to show the VM in runstate ${wanted}`, async () => {
    const { runstate } = await rest.get(`/vms/${uuid}/runstate`) as { runstate: number };
    return runstate === wanted || undefined;
  }, PATIENCE_MS);
}

/** Runs a command on a host, and shows both it and its output. */
export async function showCommand({ host }: DemoHost, command: string): Promise<void> {
  const output = await host.exec(command.split(" "));
  print(`\n  ${host.name}# ${command}\n${output.replace(/^(?=.)/gm, "  ")}`);
}

/** Shows what a guest has said. */
export function quote([text]: RegExpExecArray): void {
  print(`  > ${text.trim()}\n`);
}
