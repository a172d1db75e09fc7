// SPDX-License-Identifier: GPL-2.0-or-later
/** What the CLI and the web UI say of vaults. */
import { parseSelector } from "../../../cli/changes/selector.ts";
import { selectorText, storedSelector } from "../../../cli/changes/stored_selector.ts";
import { amount, counted } from "../../../cli/output/human.ts";
import type { Vault, VaultPullResult, VaultUpdateOptions, VaultVm } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import type { Backup } from "../../../model/storage/backup.ts";
import { drillOutcome } from "../../../model/storage/drill.ts";
import { LABEL } from "../../../model/placement_rules.ts";

/** What the vault has to run. @param host a host's name, which stands for the source */
export function addCommand(host: string | undefined, token: string, address: string): string {
  return `virtx vault add ${host && LABEL.test(host) ? host : "site"} ${token} ${address}`;
}

export function spaceText({ size, quota }: { readonly size: number; readonly quota: number }): string {
  return quota ? `${amount(size)} of ${amount(quota)}` : amount(size);
}

/** What there is to know about a VM's backups, apart from an alert. */
export function notesOf({ incomplete, note }: VaultVm): string {
  return [note, incomplete && `lacks ${incomplete.lacks.join(" and ")}`].filter(Boolean).join("; ");
}

/** What `vault accept` would end, or empty. */
export function acceptable({ alert, overdue, note }: VaultVm): string {
  return alert || overdue && note || "";
}

/** Parses a vault's selector. `all` selects every VM. @throws VirtxError invalid */
export function vaultSelector(text: string, subject: string): VaultUpdateOptions["selector"] {
  if (text === "all") return {};
  const { name, vlanid, custom, ...others } = storedSelector(parseSelector(text, (ref) => ref, subject));
  if (Object.values(others).every((filter) => filter === undefined)) return { name, vlanid, custom };
  throw new VirtxError(
    "invalid",
    `${subject} cannot have a host or a state, since a vault only sees backups; use name, vlanid or a tag`,
  );
}

export function selectionText({ selector = {}, exclude = [] }: NonNullable<Vault["source"]>): string {
  return selectorText(selector) + (exclude.length > 0 ? ` except ${exclude.length}` : "");
}

export function drillText({ tested, passed }: VaultVm, timeText: (time: number) => string): string {
  return drillOutcome({ time: tested, passed }, timeText);
}

export function pullText({ pulled, bytes, pruned }: VaultPullResult): string {
  const news = pulled === 0
    ? "no new backups"
    : `${counted(pulled, "backup")} pulled, ${amount(bytes / 2 ** 20)} sent`;
  return pruned === 0 ? news : `${news}; ${pruned} pruned`;
}

/** Where the VM is whose latest backup a vault has pulled. */
export function originOf(backups: readonly Pick<Backup, "pulled">[]): string | undefined {
  const source = backups.at(-1)?.pulled?.source;
  return source && `from ${source}`;
}
