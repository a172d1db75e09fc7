// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import type { Logger } from "../../diagnostics/log.ts";
import { errorMessage } from "../../model/error.ts";
import { readPrivateFile, replacePrivateFile } from "../../posix/private_file.ts";
import { Coalescer } from "../../std/coalescer.ts";
import { parseIfJson } from "../../std/json.ts";
import { type Debt, DebtSchema } from "./debt.ts";

const StoredDebt = DebtSchema.extend({ vm: z.string() });
export type StoredDebt = Debt & { readonly vm: string };

/**
 * This host's debts, in a file on its own disk. That outlasts a reboot and an outage of the shared storage,
 * and nobody who can only write to the shared storage can have a VM started by it.
 */
export class DebtFile {
  #debts: readonly StoredDebt[] = [];
  readonly #writes = new Coalescer<"all">(() => replacePrivateFile(this.path, JSON.stringify(this.#debts)));

  constructor(private readonly path: string, private readonly log: Logger) {}

  /** Leaves out what it cannot read: a damaged file must not keep virtxd from starting. */
  async read(): Promise<readonly StoredDebt[]> {
    try {
      const entries = z.array(z.unknown()).parse(parseIfJson(await readPrivateFile(this.path) ?? "[]"));
      return entries.flatMap((entry) => StoredDebt.safeParse(entry).data ?? []);
    } catch (error) {
      this.log.error("cannot read which guests are owed", { path: this.path, reason: errorMessage(error) });
      return [];
    }
  }

  /** Returns whether they are on the disk. A full disk is no reason to refuse a restart or a snapshot. */
  async write(debts: readonly StoredDebt[]): Promise<boolean> {
    this.#debts = debts;
    try {
      await this.#writes.run("all");
      return true;
    } catch (error) {
      this.log.warn("cannot record which guests are owed", { path: this.path, reason: errorMessage(error) });
      return false;
    }
  }
}
