// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import type { Mode } from "../../../model/dry_run.ts";
import { VirtxError } from "../../../model/error.ts";
import { msg, safe } from "../../../model/message.ts";
import type { NetworkStep } from "../schema/networks.ts";
import type { HostNetworksOptions } from "./options.ts";

/** Has hosts take a step, by default all. Both results are by host UUID. */
export type AskHosts = <T>(step: NetworkStep, schema: z.ZodType<T>, hosts?: readonly string[]) => Promise<
  { readonly answers: ReadonlyMap<string, T>; readonly failures: ReadonlyMap<string, string> }
>;

export interface Change extends Mode {
  /** Refuses to replace an object. */
  readonly mustBeNew?: boolean;
  /** Allows references to objects that do not exist, for a client that changes several. */
  readonly defersReferences?: boolean;
  /** Only in a dry run: the name of an object that will have been deleted. */
  readonly replaces?: string | undefined;
}

const SyncedSchema = z.object({
  problem: z.string(),
  blocked: z.string().optional(),
  rejected: z.string().optional(),
});

/** Brings changes to all hosts. */
export class Rollout {
  constructor(private readonly o: HostNetworksOptions, readonly ask: AskHosts) {}

  /** Has all hosts apply the objects, and returns a warning about those that have not. */
  async spread({ isDryRun }: Mode, network?: string): Promise<string | undefined> {
    if (isDryRun) return undefined;
    const { answers, failures } = await this.ask({ step: "sync", network }, SyncedSchema);
    const problems = [
      ...failures,
      ...answers.entries().map(([host, { problem }]) => [host, problem] as const),
    ];
    return summary([
      ...problems.flatMap(([host, why]) => why ? `not in force on ${this.nameOf(host)}: ${why}` : []),
      ...[...answers].flatMap(([host, { blocked }]) => blocked ? `on ${this.nameOf(host)}, ${blocked}` : []),
      ...[...answers].flatMap(([host, { rejected }]) =>
        rejected ? `not in force on ${this.nameOf(host)}: ${rejected}` : []
      ),
    ]);
  }

  /** The hosts whose own firewall is in a network's way, each with the reason. */
  async blockades(
    network: string,
    hosts: readonly string[],
  ): Promise<readonly (readonly [string, string])[]> {
    const { answers } = await this.ask({ step: "sync", network }, SyncedSchema, hosts);
    return [...answers].flatMap(([host, { blocked }]) => blocked ? [[host, blocked] as const] : []);
  }

  nameOf(host: string): string {
    return this.o.inventory.host(host)?.def.name ?? host;
  }
}

export function existing<T>(found: T | undefined, kind: string, name: string): T {
  if (found === undefined) {
    throw new VirtxError("not_found", msg`There is no ${safe(kind)} ${JSON.stringify(name)}`);
  }
  return found;
}

export function summary(lines: readonly string[]): string | undefined {
  const more = lines.length > 3 ? [`and ${lines.length - 3} more`] : [];
  return [...lines.toSorted().slice(0, 3), ...more].join("; ") || undefined;
}
