// SPDX-License-Identifier: GPL-2.0-or-later
/** What the CLI and the web UI say of vaults. */
import { amount, counted } from "../../../cli/output/human.ts";
import type { VaultPullResult, VaultVm } from "../../../model/api.gen.ts";
import type { Backup } from "../../../model/storage/backup.ts";
import { LABEL } from "../../../model/placement_rules.ts";

/** What the vault has to run. @param host a host's name, which stands for the source */
export function addCommand(host: string | undefined, token: string, address: string): string {
  return `virtx vault add ${host && LABEL.test(host) ? host : "site"} ${token} ${address}`;
}

export function spaceText({ size, quota }: { readonly size: number; readonly quota: number }): string {
  return quota ? `${amount(size)} of ${amount(quota)}` : amount(size);
}

export function drillText({ tested, passed }: VaultVm, timeText: (time: number) => string): string {
  return tested ? `${passed ? "passed" : "failed"} ${timeText(tested)}` : "never";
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
