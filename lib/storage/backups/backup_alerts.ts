// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import * as z from "zod";
import type { FaultCause } from "../../diagnostics/health.ts";
import { msg, safe } from "../../model/message.ts";
import { type Backup, BACKUP_NAME, describeDamage } from "../../model/storage/backup.ts";
import { OWN_DIRECTORY } from "../../model/paths.ts";
import { isUuid } from "../../model/uuid.ts";
import { AtomicDirectory } from "../../posix/atomic_directory.ts";
import type { Tree } from "../../posix/tree.ts";
import { parseIfJson } from "../../std/json.ts";

/** A failing pool can damage the backups of thousands of VMs. Hosts only read this many alerts. */
const READ_MAX = 10;
const ALERT_MAX_BYTES = 1 << 20;

/** `name` is the latest backup with the fault. */
const AlertSchema = z.object({
  vm: z.string().refine(isUuid),
  pool: z.string(),
  name: z.string().regex(BACKUP_NAME),
  reason: z.string(),
});
type Alert = z.infer<typeof AlertSchema>;

/** An index of faulty backups on the shared storage, so that every host reports them without a scan. */
export class BackupAlerts {
  readonly #directory: AtomicDirectory;
  readonly #fault: string;

  /** @param tree /vms/ds */
  constructor(tree: Tree, fault: "damaged" | "unrestorable" = "damaged") {
    this.#fault = fault;
    this.#directory = new AtomicDirectory({ tree, directory: `${OWN_DIRECTORY}/${fault}-backups` });
  }

  /** Raises, updates or clears the alert about damage. @param backups all of the VM in the pool */
  async set(vm: string, pool: string, backups: readonly Backup[]): Promise<void> {
    const last = backups.findLast(({ flaw }) => flaw !== "");
    if (last === undefined) return await this.put(vm, pool, undefined);
    const reason = `VM "${last.vmdef.name}" has damaged backups in ${pool}: ${describeDamage(backups)}`;
    await this.put(vm, pool, { name: last.name, reason });
  }

  /** @param found undefined clears the alert */
  async put(vm: string, pool: string, found: Pick<Alert, "name" | "reason"> | undefined): Promise<void> {
    const file = fileOf(vm, pool);
    if (found === undefined) return void await this.#directory.remove(file);
    const alert: Alert = { vm, pool, ...found };
    await this.#directory.write(file, () => new TextEncoder().encode(JSON.stringify(alert)));
  }

  /** The text of an alert's file, which names each damaged backup. Undefined if there is no alert. */
  async text(vm: string, pool: string): Promise<string | undefined> {
    const content = await this.#directory.read(fileOf(vm, pool), ALERT_MAX_BYTES);
    return content && new TextDecoder().decode(content);
  }

  /** The first alerts, the number of the others, and all of them as the causes of a problem. */
  async read(): Promise<
    { readonly alerts: readonly Alert[]; readonly more: number; readonly causes: FaultCause[] }
  > {
    const files = await this.#directory.names();
    const alerts = new Map<string, Alert>();
    for (const file of files.slice(0, READ_MAX)) {
      const content = await this.#directory.read(file, ALERT_MAX_BYTES);
      const alert = content && AlertSchema.safeParse(parseIfJson(content)).data;
      if (alert) alerts.set(file, alert);
    }
    const causes = files.map((file) => {
      const [vm = ""] = file.split(".");
      return {
        key: file,
        reason: alerts.get(file)?.reason ?? msg`VM ${vm} has ${safe(this.#fault)} backups`,
      };
    });
    return { alerts: [...alerts.values()], more: files.length - alerts.size, causes };
  }
}

function fileOf(vm: string, pool: string): string {
  return `${vm}.${createHash("sha256").update(pool).digest("hex").slice(0, 16)}`;
}
