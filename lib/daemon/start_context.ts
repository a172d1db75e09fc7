// SPDX-License-Identifier: GPL-2.0-or-later
import type { SecuringUseCases } from "../api/routes/cluster/securing.ts";
import type { Health } from "../diagnostics/health.ts";
import type { Logger } from "../diagnostics/log.ts";
import type { Metrics } from "../diagnostics/metrics.ts";
import { SHARED_ROOT, STATE_DIRECTORY } from "../model/paths.ts";
import type { CurrentCredentials } from "../pki/current_credentials.ts";
import type { TrustedAuthorities } from "../pki/trusted_authorities.ts";
import type { Clock } from "../std/clock.ts";
import type { FaultHook } from "../std/fault.ts";
import type { TimeScale } from "../std/time_scale.ts";
import type { LateMounts } from "../storage/late_mounts.ts";
import type { Config } from "./settings.ts";
import type { RecentLog } from "../diagnostics/recent_log.ts";

/** Until the next boot. */
const RUN_DIRECTORY = "/run/virtxd";

/** The directories in which the daemon keeps its files. */
export class Directories {
  readonly #testRoot: string | undefined;
  /** For files that are only valid until the next boot. */
  readonly run: string;

  /** @param testRoot a directory that replaces all others, for tests */
  constructor(testRoot: string | undefined, run: string = testRoot ?? RUN_DIRECTORY) {
    this.#testRoot = testRoot;
    this.run = run;
  }

  /** The same with a directory inside {@link run} in its place. */
  withRunBelow(name: string): Directories {
    return new Directories(this.#testRoot, `${this.run}/${name}`);
  }

  get testRoot(): string | undefined {
    return this.#testRoot;
  }

  /** The shared storage. */
  get shared(): string {
    return this.#testRoot ?? SHARED_ROOT;
  }

  /** For files that last. */
  get state(): string {
    return this.#testRoot ?? STATE_DIRECTORY;
  }

  /** The credentials of this host. */
  get pki(): string {
    return `${this.state}/pki`;
  }

  /** The path of a lasting file. In tests several hosts share the directory. */
  stateFile(hostUuid: string, name: string): string {
    return this.#testRoot === undefined ? `${this.state}/${name}` : `${this.state}/${hostUuid}.${name}`;
  }
}

/** What every step of the start needs. */
export interface StartContext {
  readonly config: Config;
  /** The version of virtxd. */
  readonly version: string;
  readonly directories: Directories;
  /** Undefined if this host is not secured. */
  readonly credentials: CurrentCredentials | undefined;
  /** Undefined if clients are not asked for certificates. */
  readonly clientAuthorities?: TrustedAuthorities | undefined;
  readonly clock: Clock;
  readonly timeScale: TimeScale;
  /** See TestHooks. */
  readonly rekeyRecords?: number | undefined;
  readonly log: Logger;
  readonly recentLog?: RecentLog | undefined;
  /** All parts report lasting faults here, and /readyz shows them. */
  readonly health: Health;
  /** All parts add their figures here, and /metrics shows them. */
  readonly metrics: Metrics;
  /** Makes this host a member of a secure cluster. */
  readonly securing?: SecuringUseCases | undefined;
  /** Called at the named steps of a change, for tests. */
  readonly fault: FaultHook | undefined;
  /** Undefined in tests, whose storage is a plain directory. */
  readonly lateMounts?: Pick<LateMounts, "poolsTried"> | undefined;
  /** Set only for the parts of the stand-in, which must not act: what it waits for. See stand_in.ts. */
  readonly standInReason?: string | undefined;
  /** Aborts the start. */
  readonly signal: AbortSignal;
}
