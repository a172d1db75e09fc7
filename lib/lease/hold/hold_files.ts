// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The files by which virtxd and the hold service talk, so that each goes on while the other is down. They
 * last until the next boot. Their times are seconds on the monotonic clock.
 */
import * as z from "zod";

const Plan = z.object({
  host: z.string(),
  /** Where it answers. A host without Serf has no address. */
  address: z.string().optional(),
  timing: z.object({ ioTimeoutS: z.number(), fireTimeoutS: z.number() }),
  /** sanlock's name for this host's place in the lockspace. */
  place: z.string(),
  /** Signs the messages. */
  key: z.string(),
  /** How many ids the lockspace has given out. A host that knows fewer has overlooked a new one. */
  ids: z.number(),
  /** All other hosts. One without an address cannot promise. */
  peers: z.array(z.object({ host: z.string(), address: z.string().optional() })),
  /** The VMs that are held first. */
  preferred: z.array(z.string()),
});
/** What virtxd wants of the service. */
export type HoldPlan = z.infer<typeof Plan>;

const Process = z.object({ pid: z.number(), startedAt: z.string() });
/** With the time of its start, since a pid is reused. */
export type ProcessId = z.infer<typeof Process>;

const Guest = Process.extend({
  vm: z.string(),
  /** libvirt's file with its state. */
  statusFile: z.string(),
  /** `text` is how sanlock's client names a lease, with its version. */
  leases: z.array(z.object({ key: z.string(), text: z.string() })).readonly(),
});
export type HeldGuest = z.infer<typeof Guest>;

const State = z.object({
  service: Process,
  promisedAtS: z.number().optional(),
  guests: z.array(Guest),
  /** The hold that is under way, or else the last one. */
  hold: z.object({
    beganAtS: z.number(),
    endedAtS: z.number().optional(),
    expiresAtS: z.number().optional(),
    held: z.array(z.string()),
    killed: z.array(z.string()),
  }).optional(),
});
/** What the service has done. A guest is listed from before its release until it has its leases again. */
export type HoldState = z.infer<typeof State>;

const Join = z.object({ generation: z.number(), atS: z.number() });

/** Its calls block: the file is in memory, and the threads for files may all be waiting for the storage. */
class RunFile<T> {
  constructor(readonly path: string, private readonly schema: z.ZodType<T>) {}

  read(): T | undefined {
    try {
      return this.schema.parse(JSON.parse(Deno.readTextFileSync(this.path)));
    } catch (error) {
      if (error instanceof Deno.errors.NotFound) return undefined;
      throw error;
    }
  }

  write(value: T): void {
    Deno.writeTextFileSync(`${this.path}.new`, JSON.stringify(value), { mode: 0o600 });
    Deno.renameSync(`${this.path}.new`, this.path);
  }
}

export class HoldFiles {
  readonly plan: RunFile<HoldPlan>;
  readonly state: RunFile<HoldState>;
  /** When virtxd first saw this host's generation in the lockspace. */
  readonly join: RunFile<z.infer<typeof Join>>;

  /** @param directory one that exists, such as /run/virtxd */
  constructor(readonly directory: string) {
    this.plan = new RunFile(`${directory}/hold-plan.json`, Plan);
    this.state = new RunFile(`${directory}/hold-state.json`, State);
    this.join = new RunFile(`${directory}/hold-join.json`, Join);
  }
}
