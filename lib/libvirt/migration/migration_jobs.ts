// SPDX-License-Identifier: GPL-2.0-or-later
import { withDomain } from "../bindings/domain.ts";
import type { DomainJob } from "../bindings/job.ts";
import { migrate, type MigrationOptions, type MigrationOutcome } from "./migration.ts";
import type { Scheduler } from "../calls/scheduler.ts";
import { remoteUri } from "../calls/uri.ts";
import { restoreBitmaps } from "./bitmaps.ts";
import type { Remotes } from "./remotes.ts";

/** Options of {@link MigrationJobs}. */
export interface MigrationJobsOptions {
  readonly scheduler: Scheduler;
  readonly remotes: Pick<Remotes, "ask">;
  /** The name of a domain for people. */
  readonly nameOf: (uuid: string) => string;
  /** Whether this host and the targets prove by certificates who they are. */
  readonly areSecured: () => boolean;
}

/** The migrations of this host's domains to other hosts. */
export class MigrationJobs {
  readonly #o: MigrationJobsOptions;

  constructor(options: MigrationJobsOptions) {
    this.#o = options;
  }

  /** Whether the memory of guests that leave or arrive is sent by TLS. */
  get areEncrypted(): boolean {
    return this.#o.areSecured();
  }

  /**
   * Migrates a domain to another host and waits for the end, without a deadline. The signal aborts it. See
   * {@link migrate} for the state of the domain if this throws.
   */
  async run(uuid: string, options: MigrationOptions, signal?: AbortSignal): Promise<MigrationOutcome> {
    const { scheduler, remotes, nameOf } = this.#o;
    const secured = this.#o.areSecured();
    const defineAtTarget = (xml: string): Promise<boolean> =>
      remotes.ask(options.address, (libvirt) => libvirt.defineNew(uuid, xml));
    const targetQemuVersion = (): Promise<number> =>
      remotes.ask(options.address, (libvirt) => libvirt.hypervisorVersion());
    const control = { secured, signal, abort: () => this.abort(uuid), defineAtTarget, targetQemuVersion };
    const what = `migrate ${nameOf(uuid)} to ${remoteUri(options.address, secured)}`;
    let begun = false;
    try {
      return await scheduler.use("migrations", what, (connection) => {
        begun = true;
        return withDomain(connection, uuid, async (domain) => {
          await scheduler.keepLastPlaces(domain);
          return await migrate(domain, options, control);
        });
      }, { signal });
    } catch (error) {
      if (signal?.aborted && !begun) return "aborted";
      throw error;
    }
  }

  /** Repairs the dirty bitmaps of a guest that has stayed here after a live migration. May be repeated. */
  restoreBitmaps(uuid: string): Promise<void> {
    return this.#o.scheduler.change("restore the bitmaps of", uuid, restoreBitmaps);
  }

  /** Aborts a migration. Resolves when libvirt has accepted the request, not when the migration has ended. */
  abort(uuid: string): Promise<void> {
    return this.#o.scheduler.change("abort the job of", uuid, (domain) => domain.abortJob());
  }

  /** Returns the last successful job. On the target, this is the migration that brought the domain. */
  completed(uuid: string): Promise<DomainJob | undefined> {
    return this.#o.scheduler.change("get the completed job of", uuid, (domain) => domain.completedJob());
  }

  /**
   * Sets how long the guest may be stopped at the end of its migration. It can be called before or during the
   * migration.
   */
  setMaxDowntime(uuid: string, ms: number): Promise<void> {
    return this.#o.scheduler.change("set the downtime of", uuid, (domain) => domain.setMaxDowntime(ms));
  }

  /**
   * Switches a migration to post-copy: the guest runs on the target from now on. The migration must have been
   * started with `postCopy`. This cannot be undone.
   */
  startPostCopy(uuid: string): Promise<void> {
    return this.#o.scheduler.change("start post-copy of", uuid, (domain) => domain.startPostCopy());
  }
}
