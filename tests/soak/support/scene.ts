// SPDX-License-Identifier: GPL-2.0-or-later
/** Sets up two sites with every background activity. */
import type { LabHost } from "../../../scripts/lab/host.ts";
import { addressTowards, SMTP_LOGIN } from "../../support/smtp_server.ts";
import { FuseStorage } from "../../lab/support/fuse_storage.ts";
import { installServingGuest } from "../../lab/support/lab_daemon.ts";
import { untilJoined } from "../../lab/support/leased_lab.ts";
import { TwoSites } from "../../lab/support/two_sites.ts";
import { createClockDisk, SMALLEST_DISK_MIB } from "./clock_guest.ts";
import type { Form } from "./forms.ts";
import { Inbox, ResticServer, type SiteName } from "./receivers.ts";

/** The backup pool of the first site. It is small, so that it can be filled. */
export const POOL = "/vms/ds/p";
const POOL_IMAGE = "/vms/pool.img";
export const RESTIC_PASSWORD = "soak-password";
export const BACKUPS_KEPT = 3;
export const SNAPSHOTS_KEPT = 2;
export const VERIFY_MINUTES = 7;
export const DRILL_MINUTES = 15;
export const LONG_BACKUP_MINUTES = 15;

/** The host at which each site is asked. No fault ends its daemon. */
export const HOST_OF: Readonly<Record<SiteName, number>> = { a: 1, b: 2 };

/** These depend on what else the machine does. */
export const MACHINE_PROBLEMS: readonly string[] = ["pool_slow", "host_disk_full", "host_memory_low"];

/** A migration may wait for a long backup. */
const COMMAND_MS = 600_000;

const CLUSTER_SETTINGS = 'lease-io-timeout = 5\nrebalance-interval = "2m"\n';

/** Site "a" is virt1, and in the full form virt3. Site "b" is virt2. */
export class Scene implements AsyncDisposable {
  /** The UUIDs of the VMs, by name. */
  readonly uuids = new Map<string, string>();

  private constructor(
    readonly form: Form,
    readonly sites: TwoSites,
    readonly inbox: Inbox,
    readonly restic: ResticServer,
    private readonly held: AsyncDisposableStack,
  ) {}

  /** Returns when the guests run and have replicas. {@link startJobs} begins the rest. */
  static async up(form: Form): Promise<Scene> {
    await using starting = new AsyncDisposableStack();
    const sites = starting.use(
      await TwoSites.up(3, {
        sanlock: true,
        async beforeStart(host) {
          if (host.name === "virt2") return;
          starting.use(await mountPool(host));
          await host.exec(["install", "-D", "/dev/stdin", "/etc/virtxd/virtxd.toml"], {
            stdin: CLUSTER_SETTINGS,
          });
        },
      }),
    );
    const address = await addressTowards(sites.hosts.host(1).address);
    const inbox = starting.use(await Inbox.start(address));
    const restic = starting.use(await ResticServer.start(address));
    const held = starting.move();
    const scene = new Scene(form, sites, inbox, restic, held);
    try {
      await scene.#setUp(address);
      return scene;
    } catch (error) {
      await held.disposeAsync();
      throw error;
    }
  }

  /** The numbers of the hosts that run VMs. */
  get sourceHosts(): readonly number[] {
    return [1, 3];
  }

  /** The names of the VMs with the clock guest. */
  get names(): readonly string[] {
    return this.form.vms.map(({ name }) => name);
  }

  uuid(name: string): string {
    const uuid = this.uuids.get(name);
    if (uuid === undefined) throw new Error(`The soak has no VM "${name}"`);
    return uuid;
  }

  /** The name of a VM, or else its UUID. */
  nameOf(uuid: string): string {
    return this.uuids.entries().find(([, known]) => known === uuid)?.[0] ?? uuid;
  }

  host(n: number): LabHost {
    return this.sites.hosts.host(n);
  }

  /** Runs shell lines at a site, which must all succeed. */
  async run(site: SiteName, lines: string): Promise<string> {
    const { code, stdout, stderr } = await this.sites.desk(HOST_OF[site]).sh(`set -e\n${lines}`, COMMAND_MS);
    if (code !== 0) throw new Error(`${lines}: exit code ${code}\n${stderr}${stdout}`);
    return stdout;
  }

  /** The items of one of the API's lists. */
  async list<Item>(site: SiteName, path: string): Promise<readonly Item[]> {
    return (await this.sites.hosts.daemon(HOST_OF[site]).json<{ items: Item[] }>("GET", path)).items;
  }

  /** Cuts the power of a host. It boots with its pool when the result is disposed. */
  async cutPower(n: number): Promise<AsyncDisposable> {
    return await this.sites.powerCut(n, async () => void this.held.use(await mountPool(this.host(n))));
  }

  async startJobs(): Promise<void> {
    const { snapshotMinutes } = this.form;
    const all = this.names.map((name) => `--vm ${name}`).join(" ");
    const job = (name: string, minutes: number): string =>
      `virtx backup job set ${name} --pool p --schedule '*/${minutes} * * * *' --keep-last ${BACKUPS_KEPT}`;
    await this.run(
      "a",
      `${job("long", LONG_BACKUP_MINUTES)} --vm big --full-every 1 --bandwidth 1MiB
      virtx backup job run long
      ${job("minutely", 1)} ${all}
      ${job("offsite", 2 * snapshotMinutes)} --vm web --compress --target far
      virtx backup job run offsite
      virtx snapshot job set regular ${all} --schedule '*/${snapshotMinutes} * * * *' --keep-last ${SNAPSHOTS_KEPT}
      virtx vm update web --backup-verify ${VERIFY_MINUTES}m`,
    );
    await this.run("a", `virtx vm update linux --backup-test ${DRILL_MINUTES}m`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.held.disposeAsync();
  }

  async #setUp(address: string): Promise<void> {
    await untilJoined(this.sites.hosts, this.sourceHosts);
    await this.sites.desk(1).shows("virtx storage add p --backups-only >&2 && echo added", /added/);
    await Promise.all([this.#createVms(), this.#addCopies()]);
    const { replicationSeconds } = this.form;
    const settings = `--to b --every ${replicationSeconds}s --verify ${VERIFY_MINUTES}m`;
    await this.run("a", `virtx vm replicate ${this.names.join(" ")} ${settings}`);
    for (const name of this.names) await this.sites.until(1, name, ({ synced }) => synced > 0);
    await Promise.all([this.#addReceivers("a", address), this.#addReceivers("b", address)]);
  }

  async #createVms(): Promise<void> {
    const create = async (name: string, disk: string, flags: string): Promise<void> => {
      const line = `virtx vm create -q --name ${name} --cpu-model maximum --disk path=${disk},man=managed`;
      this.uuids.set(name, (await this.run("a", `${line} ${flags}`)).trim());
    };
    for (const { name, host, restart } of this.form.vms) {
      const disk = `/vms/ds/${name}/disk.qcow2`;
      // The long job copies 1 MiB/s.
      const sizeMiB = SMALLEST_DISK_MIB +
        (name === "big" ? this.form.longBackupSeconds : this.form.fillerMiB);
      await createClockDisk(this.host(host), disk, sizeMiB);
      const autostart = restart === "autostart" ? "--autostart yes" : "";
      await create(name, disk, `--host virt${host} --memory 64MiB --start ${autostart}`);
    }
    const protectedVms = this.form.vms.filter(({ restart }) => restart === "ha").map(({ name }) => name);
    await this.run("a", `virtx ha enable ${protectedVms.join(" ")} --accept-no-watchdog`);
    // Only a guest with an agent can pass a drill. It stays off, which saves CPU time.
    await installServingGuest(this.host(1), "/vms/ds/linux.qcow2");
    await create("linux", "/vms/ds/linux.qcow2", "--host virt1 --memory 256MiB");
    await this.run("a", "virtx vm backup linux --pool p");
  }

  async #addCopies(): Promise<void> {
    const target = `virtx backup target add far ${this.restic.url} --keep-last ${BACKUPS_KEPT}`;
    await this.run("a", `echo ${RESTIC_PASSWORD} | ${target}`);
    const { token, address } = JSON.parse(await this.run("a", "virtx vault invite cellar -o json"));
    const settings = `--every 1m --test none --keep-last ${BACKUPS_KEPT} --keep-daily 2`;
    await this.run("b", `virtx vault add a ${token} ${address} ${settings}`);
  }

  async #addReceivers(site: SiteName, address: string): Promise<void> {
    const { smtp, webhook } = this.inbox;
    await this.host(HOST_OF[site]).install(smtp.dir.at("ca.pem"), "/tmp/ca.pem");
    const filter = MACHINE_PROBLEMS.map((code) => `--except ${code}`).join(" ");
    const login = `--user ${SMTP_LOGIN.user} <<< '${SMTP_LOGIN.password}'`;
    await this.run(
      site,
      `virtx notify add mail ${smtp.url} --to ${site}@example.org --trust /tmp/ca.pem ${filter} ${login}
      virtx notify add hook http://${address}:${webhook.addr.port}/${site} ${filter}`,
    );
  }
}

/** All hosts mount the same ext4. Through FUSE, virtxd takes it for shared. */
async function mountPool(host: LabHost): Promise<FuseStorage> {
  const script =
    `[ -e ${POOL_IMAGE} ] || { truncate --size=4G ${POOL_IMAGE}; mkfs.ext4 -q -m 0 ${POOL_IMAGE}; }
    mkdir -p /mnt/pool ${POOL}
    mount -o loop ${POOL_IMAGE} /mnt/pool`;
  await host.exec(["sh", "-ec", script]);
  return await FuseStorage.mount(host, { from: "/mnt/pool", at: POOL });
}
