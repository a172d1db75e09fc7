// SPDX-License-Identifier: GPL-2.0-or-later
import type { DrainedVm, DrainOptions } from "../model/cluster/drain.ts";
import type { HostSettingsRecords } from "../registry/host_settings.ts";
import type { RollingRebootRecords } from "../registry/rolling_reboot.ts";
import { delay } from "../std/delay.ts";
import type { Storage } from "../storage/host/storage.ts";
import { newArchitecture } from "./new_architecture.ts";
import type { User } from "../model/access/principal.ts";
import { Advisor } from "./advisor.ts";
import { ClusterFacts, type ClusterFactsOptions } from "./cluster_facts.ts";
import { DrainFile } from "./drain/drain_file.ts";
import { Drains } from "./drain/drains.ts";
import { thisMachine } from "./drain/machine.ts";
import type { DrainedHost } from "./drain/ports.ts";
import { preview } from "./drain/preview.ts";
import { thisHost, type ThisHostOptions } from "./drain/this_host.ts";
import { OwnSurvey, type OwnSurveyOptions } from "./own_survey.ts";
import { rebootedHosts } from "./reboot/hosts.ts";
import { RollingReboots } from "./reboot/rolling_reboots.ts";
import { rebalanceOnce } from "./timed_rebalancing.ts";

/** Dependencies of {@link Scheduler}. */
export type SchedulerOptions = OwnSurveyOptions & Omit<ClusterFactsOptions, "own"> & ThisHostOptions & {
  readonly storage: Pick<Storage, "contents">;
  readonly hostSettings: HostSettingsRecords;
  readonly rollingReboot: RollingRebootRecords;
  /** Returns a user with the rights that it has now, or undefined if its login has ended. */
  readonly currentUser: (user: User) => User | undefined;
  /** Runs a task on the shared storage, and fails instead of hanging with it. */
  readonly onStorage: (what: string, task: () => Promise<void>) => Promise<void>;
  /** The file of the last drain, and one that the next boot removes. */
  readonly drainPath: string;
  readonly bootMarkPath: string;
};

/** The use cases of placement, plans and maintenance. This class only constructs their parts. */
export class Scheduler implements Disposable {
  readonly survey: OwnSurvey;
  readonly advisor: Advisor;
  readonly reboots: RollingReboots;
  readonly #o: SchedulerOptions;
  readonly #facts: ClusterFacts;
  readonly #host: DrainedHost;
  readonly #held = new DisposableStack();
  readonly #stopped = new AbortController();
  #drains: Promise<Drains> | undefined;

  constructor(options: SchedulerOptions) {
    this.#o = options;
    this.survey = new OwnSurvey(options);
    this.#facts = new ClusterFacts({ ...options, own: this.survey });
    const architecture = newArchitecture(options.storage.contents, options.monitor.uuid);
    this.advisor = new Advisor(this.#facts, options.inventory, architecture);
    this.#host = thisHost(options);
    this.reboots = new RollingReboots({
      records: options.rollingReboot,
      currentUser: options.currentUser,
      hosts: rebootedHosts({
        ...options,
        self: this.#host.uuid,
        drains: () => this.drains(),
        preview: (drain) => this.previewDrain(drain),
      }),
      clock: options.clock,
      pause: delay,
      stopped: this.#stopped.signal,
      log: options.log,
    });
  }

  [Symbol.dispose](): void {
    this.#stopped.abort();
    this.#held.dispose();
  }

  /** The drains of this host. The first call continues one that an earlier process has begun. */
  async drains(): Promise<Drains> {
    try {
      return await (this.#drains ??= this.#openDrains());
    } catch (error) {
      this.#drains = undefined; // an administrator may repair the file
      throw error;
    }
  }

  /** See {@link preview}. */
  async previewDrain(options: DrainOptions): Promise<DrainedVm[]> {
    return await preview(this.#host, await this.#facts.all(), options);
  }

  /** See {@link rebalanceOnce}. */
  async rebalance(moves: number): Promise<void> {
    await rebalanceOnce(this.advisor, this.#host, { moves, signal: this.#stopped.signal });
  }

  async #openDrains(): Promise<Drains> {
    const { hostSettings, onStorage, drainPath, bootMarkPath } = this.#o;
    const host = this.#host;
    const drains = new Drains({
      host,
      file: await DrainFile.open(drainPath),
      mark: (maintenance) =>
        onStorage(
          `${maintenance ? "drain" : "resume"} host "${host.nameOf(host.uuid)}"`,
          async () => void await hostSettings.change(host.uuid, (now) => ({ ...now, maintenance })),
        ),
      machine: thisMachine(bootMarkPath),
    });
    await drains.recover();
    if (this.#held.disposed) drains[Symbol.dispose]();
    else this.#held.use(drains);
    return drains;
  }
}
