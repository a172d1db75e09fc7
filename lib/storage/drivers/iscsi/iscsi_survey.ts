// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../model/error.ts";
import { portalUrl } from "../../../model/storage/iscsi.ts";
import type { PoolFault } from "../../../model/storage/pool.ts";
import { awaitedLater } from "../../../std/background.ts";
import { forEachConcurrently } from "../../../std/concurrently.ts";
import { settlesWithin } from "../../../std/timeout.ts";
import { addressOf, type IscsiDisks, type SeenLun } from "./iscsi_disks.ts";

/** How long a list waits for a portal. Other hosts wait 3 s for the list. */
const WAIT_MS = 2_000;
/** How long the answer of a portal serves further lists, so that those cannot flood it with logins. */
const FRESH_MS = 5_000;
/** For how long an answer stands in for a newer one that is late. */
const STALE_MS = 15_000;
/** How many targets of a portal are asked at a time. */
const TARGETS = 4;

/** A path at a portal, with what this host finds there. */
export interface SurveyedLun {
  readonly path: string;
  /** If there is a fault, this is what was there before, if anything. */
  readonly lun: SeenLun | undefined;
  readonly fault: PoolFault | undefined;
}

/** What a portal shows to this host. */
export interface Discovery {
  readonly luns: readonly SurveyedLun[];
  /** The targets that do not tell their LUNs, each with the reason. */
  readonly closed: ReadonlyMap<string, string>;
}

/** The last answer of a portal, and the question that is open. */
interface Round {
  luns: readonly SurveyedLun[];
  /** When the answer came, by performance.now(). */
  at: number;
  open: Promise<void> | undefined;
}

/** Lists the LUNs of portals. It asks only when it is asked: targets log each connection. */
export class IscsiSurvey {
  readonly #disks: Pick<IscsiDisks, "portals" | "targets" | "luns">;
  readonly #now: () => number;
  readonly #rounds = new Map<string, Round>();

  /** @param now a monotonic clock in milliseconds */
  constructor(disks: Pick<IscsiDisks, "portals" | "targets" | "luns">, now = () => performance.now()) {
    this.#disks = disks;
    this.#now = now;
  }

  /**
   * Asks a portal for all its targets, and those for their LUNs.
   * @throws VirtxError if the portal does not answer, or refuses the discovery
   */
  async discover(portal: string): Promise<Discovery> {
    const targets = await this.#disks.targets(portal);
    const found = new Map<string, readonly SurveyedLun[]>();
    const closed = new Map<string, string>();
    await forEachConcurrently(TARGETS, targets, async (target) => {
      try {
        found.set(target, surveyed(await this.#disks.luns({ portal, target })));
      } catch (error) {
        closed.set(target, faultOf(error).reason);
      }
    });
    return { luns: targets.flatMap((target) => found.get(target) ?? []), closed };
  }

  /**
   * The LUNs of the allowed portals, and those that VMs have. It answers within 2 s, whatever the portals do.
   * @param used the paths of the disks of this host's VMs
   */
  async list(used: readonly string[]): Promise<readonly SurveyedLun[]> {
    const paths = Map.groupBy(used, (path) => addressOf(path).portal);
    const portals = new Set([...this.#disks.portals, ...paths.keys()]);
    for (const portal of this.#rounds.keys()) if (!portals.has(portal)) this.#rounds.delete(portal);
    return (await Promise.all([...portals].map((portal) => this.#listAt(portal, paths.get(portal) ?? []))))
      .flat();
  }

  async #listAt(portal: string, used: readonly string[]): Promise<readonly SurveyedLun[]> {
    const round = this.#rounds.get(portal) ?? { luns: [], at: -Infinity, open: undefined };
    this.#rounds.set(portal, round);
    const unknown = () => used.filter((path) => round.luns.every((lun) => lun.path !== path));
    if (this.#now() - round.at > FRESH_MS || unknown().length > 0) {
      const open = round.open ??= awaitedLater(this.#renew(round, portal, used));
      if (await settlesWithin(WAIT_MS, open)) await open;
    }
    const fault = { health: "silent", reason: `${portalUrl(portal)} has not answered yet` } as const;
    const isStale = this.#now() - round.at > STALE_MS;
    return [
      ...round.luns.map((lun) => isStale ? { ...lun, fault } : lun),
      ...unknown().map((path) => ({ path, lun: undefined, fault })),
    ];
  }

  async #renew(round: Round, portal: string, used: readonly string[]): Promise<void> {
    try {
      const before = new Map(round.luns.map(({ path, lun }) => [path, lun]));
      const luns = await this.#ask(portal, used, [...before.keys()]);
      round.luns = luns.map((now) => ({ ...now, lun: now.lun ?? before.get(now.path) }));
      round.at = this.#now();
    } finally {
      round.open = undefined;
    }
  }

  /** @param known the paths that the portal had before */
  async #ask(portal: string, used: readonly string[], known: readonly string[]): Promise<SurveyedLun[]> {
    const failed = (paths: Iterable<string>, fault: PoolFault) =>
      Array.from(paths, (path) => ({ path, lun: undefined, fault }));
    const luns: SurveyedLun[] = [];
    try {
      if (this.#disks.portals.includes(portal)) luns.push(...(await this.discover(portal)).luns);
    } catch (error) {
      const fault = faultOf(error);
      if (fault.health === "silent") return failed(new Set([...known, ...used]), fault);
    }
    // A portal can refuse discoveries, and still serve the disks of VMs.
    const others = used.filter((path) => luns.every((lun) => lun.path !== path));
    await forEachConcurrently(
      TARGETS,
      Map.groupBy(others, (path) => addressOf(path).target),
      async ([target, paths]) => {
        try {
          luns.push(
            ...surveyed(await this.#disks.luns({ portal, target }, paths.map((path) => addressOf(path).lun))),
          );
        } catch (error) {
          luns.push(...failed(paths, faultOf(error)));
        }
      },
    );
    return luns;
  }
}

function surveyed(luns: ReadonlyMap<string, SeenLun | string>): SurveyedLun[] {
  return Array.from(
    luns,
    ([path, lun]) =>
      typeof lun === "string"
        ? { path, lun: undefined, fault: { health: "unusable", reason: lun } }
        : { path, lun, fault: undefined },
  );
}

/** @throws the error, if it is a defect */
function faultOf(error: unknown): PoolFault {
  if (!(error instanceof VirtxError)) throw error;
  return { health: error.code === "storage_unavailable" ? "silent" : "unusable", reason: error.message };
}
