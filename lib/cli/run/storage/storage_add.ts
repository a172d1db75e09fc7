// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../../client/cluster.ts";
import { poolPath } from "../../../client/pools.ts";
import { VirtxError } from "../../../model/error.ts";
import { networkAddress, parsePoolUrl } from "../../../model/network_pool.ts";
import { IMAGES_ROOT } from "../../../model/paths.ts";
import {
  defaultPoolName,
  looksLikeShare,
  nfsSource,
  parseNfsExport,
} from "../../../model/storage/nfs_export.ts";
import { lunId, poolNameProblem } from "../../../model/storage/pool.ts";
import { isUuid } from "../../../model/uuid.ts";
import { isPoolName, POOL_NAME_RULE, volumePoolPath } from "../../../model/storage/volume.ts";
import { eitherFlag } from "../../changes/either_flag.ts";
import { readPassword } from "../../changes/password_input.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { nameList } from "../../output/human.ts";
import { sanitize } from "../../output/sanitize.ts";
import { VERDICT_VIEW } from "../../views/pool_check.ts";
import { selectLun } from "../../changes/select_lun.ts";

/** The path of a LUN, or its world-wide name. */
const LUN = /^\/dev\/|^(?:naa\.|eui\.|(?:wwn-)?0x)?[0-9a-f]{16,32}$|^uuid\./;

/** The hosts may wait for the server, and then for the check. */
const MOUNT_MS = 420_000;

/** `storage add`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const ref = input.required("path");
  const isShare = looksLikeShare(ref);
  if (!isShare && input.string("host") !== undefined) {
    throw new VirtxError("invalid", "--host is only for an NFS export");
  }
  const cluster = await context.cluster();
  const isLun = !isShare && (input.string("name") !== undefined || LUN.test(ref) || isUuid(ref));
  const backupsOnly = eitherFlag(input, "backups-only", "no-backups-only");
  if (backupsOnly !== undefined && !isShare && (isLun || ref.includes("://"))) {
    throw new VirtxError("invalid", "--backups-only is only for file systems");
  }
  const { path, name, verdicts } =
    await (isShare
      ? ofExport(context, input, backupsOnly)
      : ref.includes("://")
      ? ofNetwork(context, input, cluster)
      : isLun
      ? ofVolumes(cluster, ref, input.string("name"))
      : ofFiles(cluster, ref, backupsOnly));
  await context.printer.list(VERDICT_VIEW, verdicts.map((verdict) => ({ ...verdict, path })));
  if (context.options.quiet) return ExitCode.ok;
  const use = backupsOnly
    ? `virtx vm backup VM --pool ${name} stores a backup there`
    : `--disk size=20GiB,pool=${name} creates a disk there`;
  context.err.line(sanitize(`${path}: added; ${use}`));
  const unchecked = verdicts.filter(({ verdict }) => verdict !== "ok");
  if (unchecked.length > 0) {
    const later = isShare
      ? "repeat this command to mount it there"
      : isLun
      ? "check later with virtx storage list"
      : "check later with virtx storage check";
    context.err.line(sanitize(`Not checked on ${nameList(unchecked)}: ${later}`));
  }
  return ExitCode.ok;
}

async function ofFiles(cluster: Cluster, ref: string, backupsOnly: boolean | undefined) {
  const path = poolPath(ref);
  const { hosts } = await cluster.call("POST /storage", { body: { path, backups_only: backupsOnly } });
  return { path, name: path.slice(IMAGES_ROOT.length + 1), verdicts: hosts };
}

async function ofExport(
  context: Context,
  input: Input,
  backupsOnly: boolean | undefined,
): ReturnType<typeof ofFiles> {
  const address = input.required("path");
  const share = parseNfsExport(address);
  if (typeof share === "string") throw new VirtxError("invalid", `${address} ${share}`);
  const name = input.string("name") ?? defaultPoolName(share);
  const problem = poolNameProblem(name);
  if (problem !== undefined) throw new VirtxError("invalid", `--name ${problem}`);
  const cluster = await context.cluster();
  const hostName = input.string("host");
  const host = hostName === undefined ? undefined : (await cluster.findHost(hostName)).uuid;
  const path = poolPath(name);
  const source = nfsSource(share);
  if (!context.options.quiet) context.err.line(sanitize(`Mounting ${source} at ${path}`));
  const body = { path, source, host, backups_only: backupsOnly };
  const { hosts } = await cluster.call("POST /storage", { body, timeoutMs: MOUNT_MS });
  return { path, name, verdicts: hosts };
}

async function ofVolumes(cluster: Cluster, ref: string, wanted: string | undefined) {
  if (wanted !== undefined && !isPoolName(wanted)) {
    throw new VirtxError("invalid", `--name: ${POOL_NAME_RULE}`);
  }
  const { source } = await selectLun(cluster, ref);
  const name = wanted ?? `lun-${source.replaceAll(/[^0-9a-z]/g, "").slice(-6)}`;
  const { hosts } = await cluster.call("POST /storage/{uuid}/pool", { uuid: lunId(source), body: { name } });
  return { path: volumePoolPath(name), name, verdicts: hosts };
}

async function ofNetwork(context: Context, input: Input, cluster: Cluster): ReturnType<typeof ofFiles> {
  const url = input.required("path"), { path } = parsePoolUrl(url), file = input.string("file");
  if (input.string("name") !== undefined) {
    throw new VirtxError("invalid", "--name is only for LVM pools and NFS exports");
  }
  const key = await readPassword(context, file);
  const { hosts } = await cluster.call("POST /network-pools", { body: { url, key }, timeoutMs: 120_000 });
  return { path, name: networkAddress(path).pool, verdicts: hosts };
}
