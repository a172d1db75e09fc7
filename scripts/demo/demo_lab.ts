// SPDX-License-Identifier: GPL-2.0-or-later
import { guestImage } from "../guest/image.ts";
import { secureCluster } from "../lab/bare_host.ts";
import type { LabHost } from "../lab/host.ts";
import { Lab } from "../lab/lab.ts";
import { until } from "../lab/until.ts";
import { ROOT } from "../paths.ts";
import { print, printedProgress as progress } from "../progress.ts";
import { giveAccess, Rest } from "./rest.ts";

/** The lab's name. */
export const LAB = "demo";
export const IMAGE_PATH = "/vms/ds/tiny-linux.qcow2";
const HOSTS = 3;
const PORT = 8080;
/**
 * Half of sanlock's default. With less, a busy machine could miss its renewals, and sanlock would end the
 * guests.
 */
const IO_TIMEOUT_S = 5;
/** HostState "active" of protocol.md §1. */
const ACTIVE = 1;
/** How long anything may take on a busy machine. It takes seconds on a quiet one. */
export const PATIENCE_MS = 180_000;

/** A host of the demo, and its API. */
export interface DemoHost {
  readonly host: LabHost;
  readonly rest: Rest;
}

/** Starts a new chapter. */
export function heading(text: string): void {
  print(`\n${text}\n`);
}

/** The executable and the guest's image, which take no privileges. */
export async function buildAll(): Promise<void> {
  await build();
  await guestImage(`${ROOT}/.lab/cache`, progress, { hasServices: true });
}

/**
 * Lets one demo at a time run on this machine; the kernel ends the lock with the process.
 * @returns undefined if another demo runs
 */
export async function lockDemo(): Promise<Disposable | undefined> {
  const file = await Deno.open("/run/lock/virtxd-demo", { write: true, create: true });
  if (await file.tryLock(true)) return file;
  file.close();
  return undefined;
}

/** The lab: virtxd lies on every host, and the guest's disk on the storage that they share. */
export async function prepare(): Promise<Lab> {
  const image = await guestImage(`${ROOT}/.lab/cache`, progress, { hasServices: true });
  await progress.step(`Lab ${LAB}: clean up after an earlier demo`, () => Lab.down(LAB));
  const lab = await Lab.up({ name: LAB, hosts: HOSTS, progress, bare: true, watchdog: true });
  const first = lab.host("virt1");
  await first.exec(["tee", "--append", "/etc/virtxd/virtxd.toml"], {
    stdin: `lease-io-timeout = ${IO_TIMEOUT_S}\n`,
  });
  await progress.step("Copy the guest image", () => first.install(image, IMAGE_PATH));
  return lab;
}

/** Makes the hosts a secure cluster, and returns the API of each. */
export async function beginCluster(lab: Lab): Promise<readonly DemoHost[]> {
  await secureCluster(lab.hosts, progress, ["--leases"]);
  const file = `.lab/${LAB}.curl`;
  const access = await progress.step(
    "Host virt1: virtx token create",
    () => giveAccess(lab.host("virt1"), `${ROOT}/${file}`),
  );
  return lab.hosts.map((host) => ({
    host,
    rest: new Rest({ url: `https://${host.address}:${PORT}`, root: ROOT, access }),
  }));
}

/** The executable, by the script that `deno task build` runs. */
async function build(): Promise<void> {
  const args = ["run", "--allow-all", `${ROOT}/scripts/build.ts`];
  const { code } = await new Deno.Command(Deno.execPath(), { args, stdout: "inherit", stderr: "inherit" })
    .output();
  if (code !== 0) throw new Error(`The executable could not be built: scripts/build.ts ended with ${code}`);
}

/** Waits until every host is in sanlock's lockspace. */
export async function waitForLeases(hosts: readonly DemoHost[]): Promise<void> {
  await progress.step("All hosts have joined sanlock's lockspace", async () => {
    for (const { host, rest } of hosts) {
      const isMember = async () => (await rest.get("/leases") as { timing?: unknown }).timing;
      await until(`${host.name} to join the lockspace`, isMember, PATIENCE_MS, 500);
    }
  });
}

/** Waits until every host is ready, and lists all hosts as active. */
export async function waitForAll(hosts: readonly DemoHost[]): Promise<void> {
  await progress.step(`All ${hosts.length} hosts are active`, async () => {
    for (const { host, rest } of hosts) {
      await rest.ready(PATIENCE_MS);
      await until(
        `${host.name} to list all hosts as active`,
        async () => {
          const { items } = await rest.get("/hosts") as { items: { fields: { cstate: number } }[] };
          return items.filter(({ fields }) => fields.cstate === ACTIVE).length === hosts.length || undefined;
        },
        PATIENCE_MS,
        100,
      );
    }
  });
}
