// SPDX-License-Identifier: GPL-2.0-or-later
/** At the source: what its vaults say that they hold, and the problems that follow from it. */
import * as z from "zod";
import type { Fault, Health } from "../../../../diagnostics/health.ts";
import { type MessageLike, msg, safe } from "../../../../model/message.ts";
import { OWN_DIRECTORY } from "../../../../model/paths.ts";
import { tooOldError } from "../../../../peers/other_clusters.ts";
import { AtomicDirectory } from "../../../../posix/atomic_directory.ts";
import { GapReports } from "../../../../scheduler/jobs/gap_reports.ts";
import { timeText } from "../../../../scheduler/jobs/timing.ts";
import { parseIfJson } from "../../../../std/json.ts";
import { Receipt } from "../../schema/vault_protocol.ts";
import type { HeldVmList, StoredVault } from "../../schema/vaults.ts";
import type { VaultSite } from "./site.ts";

const DIRECTORY = `${OWN_DIRECTORY}/vault-receipts`;
const RECEIPT_MAX_BYTES = 2 << 20;
/** A receipt counts for so long, or until two further pulls are due. */
const CURRENT_MS = 86_400_000;

const StoredReceipt = Receipt.extend({ time: z.int() });
type StoredReceipt = z.infer<typeof StoredReceipt>;

type Site = Pick<VaultSite, "tree" | "vaults" | "inventory" | "hostUuid" | "clock"> & {
  readonly health?: Health | undefined;
};

/** The receipts of this cluster's vaults. */
export class Receipts {
  readonly #site: Site;
  readonly #directory: AtomicDirectory;
  readonly #reports: GapReports;
  /**
   * By the vault's ID, with only the failed drills as items. Every host polls them, and they can be large.
   */
  readonly #polled = new Map<string, { readonly modifiedAt: number; readonly receipt: StoredReceipt }>();
  /** The IDs of the vaults whose last request to this host was refused for their version. */
  readonly #tooOld = new Set<string>();

  constructor(site: Site) {
    this.#site = site;
    this.#directory = new AtomicDirectory({ tree: site.tree, directory: DIRECTORY });
    this.#reports = new GapReports(site.health);
  }

  async keep({ id }: StoredVault, receipt: Receipt): Promise<void> {
    const content = new TextEncoder().encode(JSON.stringify({ ...receipt, time: this.#site.clock() }));
    await this.#directory.write(id, () => content);
    this.#polled.delete(id);
    await this.report();
  }

  noteVersion({ id }: StoredVault, isTooOld: boolean): void {
    if (isTooOld) this.#tooOld.add(id);
    else this.#tooOld.delete(id);
  }

  async forget({ id }: StoredVault): Promise<void> {
    await this.#directory.remove(id);
    this.#polled.delete(id);
    await this.report();
  }

  /** What the vault held after its last pull, by its own account. */
  async held({ id }: StoredVault): Promise<HeldVmList> {
    const receipt = await this.#read(id);
    const { time, more, items, every, ended } = receipt;
    return { time, expires: expiryOf(receipt), detailed: every !== undefined, more: more && !ended, items };
  }

  /** Why the vault cannot be relied on now, if so. */
  async trouble({ id }: StoredVault): Promise<MessageLike | undefined> {
    const receipt = await this.#poll(id);
    const failed = this.#failedDrills(receipt).length;
    return this.#lapse(id, receipt) ??
      (failed > 0 ? msg`VMs whose last drill has failed: ${failed}` : undefined);
  }

  /** Reports the vaults that have stopped pulling, and the failed drills of this host's VMs. */
  async report(): Promise<void> {
    const { vaults, inventory, hostUuid } = this.#site;
    const drills = new Map<string, Fault>();
    const lapses = new Map<string, Fault>();
    for (const vault of [...vaults.cached.values()]) {
      if (vault?.keyDigest === undefined) continue;
      const { id, name } = vault;
      const receipt = await this.#poll(id);
      const lapse = this.#lapse(id, receipt);
      if (lapse) {
        const reason = msg`vault "${name}": ${lapse}`;
        lapses.set(id, { code: "vault_silent", subject: `object:vaults/${name}`, reason });
      }
      for (const { vm, tested } of this.#failedDrills(receipt)) {
        if (inventory.vm(vm)?.host !== hostUuid) continue;
        const reason = msg`its backup in vault "${name}" did not boot in the drill of ${
          safe(timeText(tested))
        }`;
        drills.set(`${id} ${vm}`, { code: "vault_drill_failed", subject: `vm:${vm}`, reason });
      }
    }
    this.#reports.replace("vault_drill_failed", drills);
    this.#reports.replace("vault_silent", lapses);
  }

  /** A vault that only pulls on request is never late. */
  #lapse(id: string, receipt: StoredReceipt): MessageLike | undefined {
    if (this.#tooOld.has(id)) return tooOldError(msg`it`).detail;
    const since = safe(timeText(receipt.time));
    if (receipt.ended) return msg`it has deleted this source at ${since}, and pulls no more`;
    const isLate = receipt.every && this.#site.clock() > expiryOf(receipt);
    return isLate ? msg`no pull has ended since ${since}` : undefined;
  }

  /** Without further drills, no failure would ever end. */
  #failedDrills({ items, test }: StoredReceipt): StoredReceipt["items"] {
    return test === 0 ? [] : items.filter(({ vm }) => this.#site.inventory.vm(vm));
  }

  async #poll(id: string): Promise<StoredReceipt> {
    const { tree } = this.#site;
    const modifiedAt = (await tree.files.lstat(tree.at(`${DIRECTORY}/${id}`)))?.modifiedAt ?? 0;
    const known = this.#polled.get(id);
    if (known?.modifiedAt === modifiedAt) return known.receipt;
    const whole = await this.#read(id);
    const receipt = { ...whole, items: whole.items.filter(({ tested, passed }) => tested > 0 && !passed) };
    this.#polled.set(id, { modifiedAt, receipt });
    return receipt;
  }

  async #read(id: string): Promise<StoredReceipt> {
    const content = await this.#directory.read(id, RECEIPT_MAX_BYTES);
    return content && StoredReceipt.safeParse(parseIfJson(content)).data ||
      { time: 0, more: false, items: [] };
  }
}

function expiryOf({ time, every = 0, ended }: StoredReceipt): number {
  return time === 0 || ended ? 0 : time + Math.max(CURRENT_MS, 2_000 * every);
}
