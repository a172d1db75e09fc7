// SPDX-License-Identifier: GPL-2.0-or-later
import { replacePrivateFile } from "../../../../posix/private_file.ts";
import { readIfAny } from "../../../../posix/read_if_any.ts";
import { parseIfJson } from "../../../../std/json.ts";
import { Mutex } from "../../../../std/mutex.ts";
import type { Plan } from "../../schema/plans.ts";

/**
 * The cutovers that this host has begun, by record key, each as a plan of one VM. They are finished as root,
 * so they are kept on its own disk, where nobody can forge one.
 */
export class UnfinishedImports {
  readonly #turn = new Mutex();
  #plans: ReadonlyMap<string, Plan> | undefined;

  constructor(private readonly path: string) {}

  async all(): Promise<ReadonlyMap<string, Plan>> {
    if (this.#plans) return this.#plans;
    const stored = parseIfJson(await readIfAny(this.path) ?? "");
    return this.#plans ??= new Map(Object.entries<Plan>(Object(stored)));
  }

  async set(key: string, plan: Plan | undefined): Promise<void> {
    await this.#turn.run(async () => {
      const plans = new Map(await this.all());
      if (plan) plans.set(key, plan);
      else if (!plans.delete(key)) return;
      await replacePrivateFile(this.path, JSON.stringify(Object.fromEntries(plans)));
      this.#plans = plans;
    });
  }
}
