// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The soak: two sites with every background activity, first undisturbed and then with one fault after the
 * other. It goes on after a violation, so that one run shows them all. See lib/docs/internals/testing.md.
 */
import type { TrackedOperation } from "../../../lib/model/api.gen.ts";
import { errorMessage } from "../../../lib/model/error.ts";
import { delay } from "../../../lib/std/delay.ts";
import { ROOT } from "../../../scripts/paths.ts";
import { Announcements, comesTrue } from "./announcements.ts";
import { Copies } from "./copies.ts";
import { activitiesOf, DueRuns } from "./due_runs.ts";
import { type Fault, FAULTS } from "./faults.ts";
import type { Form } from "./forms.ts";
import { Journal } from "./journal.ts";
import { checkLeftovers, DaemonGrowth } from "./leaks.ts";
import { LongBackups } from "./long_backups.ts";
import { observe } from "./observation.ts";
import { Records } from "./records.ts";
import { Scene } from "./scene.ts";

const MINUTE_MS = 60_000;
const IDLE_MS = 2 * MINUTE_MS;
/** A job that is disabled would not finish a fold that has had to wait for a reader. */
const HARDLY_EVER = "0 0 29 2 *";

/** A run that has not seen these has proved nothing. */
const REQUIRED_WORK = [
  "backup read",
  "vault backup read",
  "off-site backup read",
  "replica point read",
  "SnapshotCreate",
];

/** Runs a soak, and returns its violations. */
export async function runSoak(form: Form): Promise<readonly string[]> {
  await using scene = await Scene.up(form);
  return await new Soak(scene).run();
}

class Soak {
  readonly #scene: Scene;
  readonly #journal = new Journal();
  readonly #announcements: Announcements;
  readonly #copies: Copies;
  readonly #records: Records;
  readonly #growth: DaemonGrowth;

  constructor(scene: Scene) {
    this.#scene = scene;
    this.#announcements = new Announcements(scene, this.#journal);
    this.#copies = new Copies(scene, this.#journal);
    this.#records = new Records(scene, this.#journal);
    this.#growth = new DaemonGrowth(scene, this.#journal);
  }

  async run(): Promise<readonly string[]> {
    const journal = this.#journal;
    journal.note(`the jobs begin, at ${new Date().toISOString()}`);
    await this.#scene.startJobs();
    const over = new AbortController();
    await Promise.all([this.#watch(over.signal), this.#injectFaults().finally(() => over.abort())]);
    this.#growth.judge();
    await this.#attempt("the final checks", () => this.#finish());
    for (const work of REQUIRED_WORK) {
      if (!journal.tally.has(work)) journal.violation(`no "${work}" was counted`);
    }
    journal.note([...journal.tally].map(([what, count]) => `${what}: ${count}`).sort().join(", "));
    if (journal.violations.length > 0) await this.#keepLogs();
    return journal.violations;
  }

  async #watch(over: AbortSignal): Promise<void> {
    const scene = this.#scene;
    const dueRuns = new DueRuns(activitiesOf(scene), this.#journal, Date.now());
    const longBackups = new LongBackups(scene, this.#journal);
    while (!over.aborted) {
      const began = Date.now();
      try {
        await this.#growth.sample();
        const observation = await observe(scene);
        this.#records.check(observation);
        dueRuns.check(observation);
        longBackups.check(observation);
        await this.#copies.check(observation);
      } catch (error) {
        if (!this.#journal.hadOutage(began, Date.now())) {
          this.#journal.violation(`the sites cannot be observed: ${errorMessage(error)}`);
        }
      }
      await delay(1_000 * scene.form.pollSeconds);
    }
  }

  /** Shares the time that the faults do not need among the pauses after them. */
  async #injectFaults(): Promise<void> {
    const { minutes, quietMinutes, faults: pattern } = this.#scene.form;
    const end = Date.now() + minutes * MINUTE_MS;
    const faults = FAULTS.filter(({ name }) => pattern.test(name));
    await delay((faults.length > 0 ? quietMinutes : minutes) * MINUTE_MS);
    for (const [index, fault] of faults.entries()) {
      await this.#inject(fault);
      const rest = faults.slice(index + 1);
      const neededMs = rest.reduce((sum, { minutes }) => sum + minutes * MINUTE_MS, 0);
      await delay(Math.max(0, (end - Date.now() - neededMs) / (rest.length + 1)));
    }
  }

  async #inject(fault: Fault): Promise<void> {
    const scene = this.#scene;
    const journal = this.#journal;
    const announcements = this.#announcements;
    const began = Date.now();
    journal.note(`FAULT: ${fault.name}`);
    using _excused = journal.excuse(fault);
    await this.#attempt(fault.name, () =>
      fault.inject({
        scene,
        journal,
        announced: async (...causes) =>
          void await Promise.all(causes.map((one) => announcements.started(one, began))),
        resolved: async (...causes) =>
          void await Promise.all(causes.map((one) => announcements.ended(one, began))),
      }));
    // The slowest retry is the next run of the off-site job.
    if (fault.isOutage) await announcements.recovered((2 * scene.form.snapshotMinutes + 1) * MINUTE_MS);
    journal.note(`over: ${fault.name}`);
  }

  /** Ends all activities, and checks what they have left. */
  async #finish(): Promise<void> {
    const scene = this.#scene;
    const names = scene.names.join(" ");
    this.#journal.note("the jobs end");
    await scene.run(
      "a",
      `for job in long minutely offsite; do virtx backup job set $job --schedule '${HARDLY_EVER}'; done
      virtx snapshot job set regular --disable
      virtx vm update web --backup-verify none`,
    );
    await scene.run("a", "virtx vm update linux --backup-test none");
    const stopped = Date.now();
    await scene.run("a", `virtx vm stop ${names} --force`);
    await this.#untilIdle();
    await scene.run(
      "a",
      `virtx replica sync ${names}; virtx vm replicate ${names} --to b --every 1d --verify none`,
    );
    await scene.run("b", "virtx vault update a --every none; virtx vault pull a");
    await this.#untilIdle();
    const disks = await this.#disks();
    await this.#attempt("reading the copies", () => this.#copies.checkAtEnd(disks, stopped));
    await this.#attempt(
      "pruning the target",
      () => scene.run("a", "virtx backup target check far --read-all --prune"),
    );
    await checkLeftovers(scene, this.#journal, disks);
    await this.#announcements.allResolved();
    this.#records.check(await observe(scene));
  }

  async #untilIdle(): Promise<void> {
    let running: readonly TrackedOperation[] = [];
    const isIdle = async (): Promise<boolean> => {
      running = await this.#scene.list<TrackedOperation>("a", "/operations?state=running");
      return running.length === 0;
    };
    // A backup that reads from a snapshot goes on when its guest has stopped.
    if (await comesTrue(isIdle, IDLE_MS + 1_000 * this.#scene.form.longBackupSeconds)) return;
    for (const { op, vm } of running) {
      this.#journal.violation(`${op} of ${this.#scene.nameOf(vm)} does not end`);
    }
  }

  /** The top layer of each VM's disk, as libvirt has it. */
  async #disks(): Promise<ReadonlyMap<string, string>> {
    const scene = this.#scene;
    const disks = new Map<string, string>();
    for (const name of scene.names) {
      for (const n of scene.sourceHosts) {
        const { stdout } = await scene.host(n).run(["virsh", "domblklist", scene.uuid(name)]);
        const path = /\/vms\/\S+/.exec(stdout)?.[0];
        if (path !== undefined) disks.set(name, path);
      }
      if (!disks.has(name)) this.#journal.violation(`no host has ${name}`);
    }
    return disks;
  }

  async #attempt(what: string, step: () => Promise<unknown>): Promise<void> {
    await step().catch((error) => this.#journal.violation(`${what}: ${errorMessage(error)}`));
  }

  async #keepLogs(): Promise<void> {
    const { lab } = this.#scene.sites.lab;
    const directory = `${ROOT}/.lab/soak/${lab.name}`;
    await Deno.mkdir(directory, { recursive: true });
    for (const { name, disk } of lab.hosts) {
      await Deno.copyFile(`${disk}/var/log/virtxd.log`, `${directory}/${name}.log`);
    }
    this.#journal.note(`the daemons' logs are in ${directory}`);
  }
}
