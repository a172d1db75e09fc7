// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { settlesWithin } from "../../../lib/std/timeout.ts";
import { Hypervisor } from "../../../lib/libvirt/hypervisor.ts";
import type { DomainJob } from "../../../lib/libvirt/bindings/job.ts";
import type {
  LiveMigrationOptions,
  MigrationOptions,
  MigrationOutcome,
} from "../../../lib/libvirt/migration/migration.ts";
import type { Identity } from "../../../lib/libvirt/migration/tls_reach.ts";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { GuestConsole } from "../../../scripts/lab/guest_console.ts";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { until } from "../../../scripts/lab/until.ts";
import { installGuestImage } from "./lab_daemon.ts";
import { type SecuredHosts, secureLab } from "./secured_hosts.ts";
import { startPlainGuest } from "./plain_guest.ts";
import { TestLab } from "./test_lab.ts";

const IMAGE = "/vms/ds/guest.qcow2";

/** Opens virtxd's view of a host's libvirt. The errors that it logs are added to `leaks`. */
async function connect(
  host: LabHost,
  identity: () => Identity | undefined,
  leaks: string[],
): Promise<Hypervisor> {
  const uri = `qemu+unix:///system?socket=${await host.path("/run/libvirt/libvirt-sock")}`;
  const log = { ...silentLogger, error: (message: string) => void leaks.push(message) };
  return await Hypervisor.open({ uri, log, identity });
}

/** Two hosts, with the lab's guest running on the first, and virtxd's view of the first one's libvirt. */
export class MigrationLab implements AsyncDisposable {
  readonly #migrations: Promise<MigrationOutcome>[] = [];
  readonly #over = new AbortController();

  private constructor(
    readonly lab: TestLab,
    readonly guest: string,
    public hypervisor: Hypervisor,
    readonly leaks: string[],
    /** Undefined if the hosts are not secured. */
    readonly secured: SecuredHosts | undefined,
  ) {}

  /** @param secured whether both hosts get certificates of one cluster */
  static async up({ secured = false } = {}): Promise<MigrationLab> {
    await using undo = new AsyncDisposableStack();
    const lab = undo.use(await TestLab.up({ hosts: 2, certified: false })); // secureLab adds them, if wanted
    const hosts = secured ? await secureLab(lab) : undefined;
    const host = lab.host();
    await installGuestImage(host, IMAGE);
    const guest = await startPlainGuest(host, { firmware: "bios", disk: IMAGE });
    {
      await using terminal = await GuestConsole.open(host, guest);
      await terminal.up();
    }
    const leaks: string[] = [];
    const hypervisor = await connect(host, () => hosts?.identityOf(host), leaks);
    undo.move();
    return new MigrationLab(lab, guest, hypervisor, leaks, hosts);
  }

  get source(): LabHost {
    return this.lab.host(1);
  }

  get target(): LabHost {
    return this.lab.host(2);
  }

  /** The options of a migration to the target. It is live if there are options for that. */
  options(live?: LiveMigrationOptions): MigrationOptions {
    const { address } = this.target;
    return live ? { address, live } : { address };
  }

  /**
   * Migrates the guest. If a test fails before it awaits the outcome, the migration is aborted and awaited
   * when this is disposed.
   */
  migrate(options: MigrationOptions, signal?: AbortSignal): Promise<MigrationOutcome> {
    const either = AbortSignal.any([this.#over.signal, ...signal ? [signal] : []]);
    const outcome = this.hypervisor.migrations.run(this.guest, options, either);
    outcome.catch(() => {}); // nor shall it be its failure that ends the test run
    this.#migrations.push(outcome);
    return outcome;
  }

  /**
   * Migrates the guest live from either host, with any identity. A process has one {@link Hypervisor} at a
   * time, so {@link hypervisor} is a new one afterwards.
   */
  async migrateAs(identity: Identity | undefined, from: LabHost, to: LabHost): Promise<MigrationOutcome> {
    await this.hypervisor[Symbol.asyncDispose]();
    try {
      await using other = await connect(from, () => identity, this.leaks);
      return await other.migrations.run(this.guest, { address: to.address, live: {} });
    } finally {
      this.hypervisor = await connect(this.source, () => this.secured?.identityOf(this.source), this.leaks);
    }
  }

  /** Moves the guest back to the source with virsh, if it runs on the target. */
  async comeBack(): Promise<void> {
    if ((await this.target.run(["virsh", "domstate", this.guest])).code !== 0) return;
    const how = ["--live", "--p2p", "--persistent", "--undefinesource"];
    const there = `qemu+tcp://${this.source.address}/system`;
    await this.target.exec(["virsh", "migrate", ...how, this.guest, there], { timeoutMs: 120_000 });
  }

  /**
   * The job of the last migration, once this number of bytes of memory has been sent. Fails as soon as the
   * migration fails.
   */
  progress(bytes: number): Promise<DomainJob> {
    const moving = this.#migrations.at(-1);
    return until("memory to be sent", async () => {
      if (moving && await settlesWithin(0, moving)) {
        throw new Error(`The migration is over before ${bytes} bytes were sent: it has ${await moving}`);
      }
      const job = await this.hypervisor.job(this.guest);
      return job && (job.memoryProcessed ?? 0) >= bytes ? job : undefined;
    }, 120_000);
  }

  /** The hosts of the guest with its state according to virsh, and its number of QEMU processes there. */
  async whereabouts(): Promise<string[]> {
    const found = await Promise.all([this.source, this.target].map(async (host) => {
      const state = await host.run(["virsh", "domstate", this.guest]);
      const { stdout } = await host.run(["pgrep", "--count", "--full", `guest=${this.guest}`]);
      const processes = Number(stdout);
      if (state.code !== 0 && processes === 0) return [];
      return [`${host.name}: ${state.stdout.trim()}, ${processes} QEMU`];
    }));
    return found.flat();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#over.abort();
    await Promise.allSettled(this.#migrations);
    await this.hypervisor[Symbol.asyncDispose]();
    await this.lab[Symbol.asyncDispose]();
    assert.deepEqual(this.leaks, []);
  }
}
