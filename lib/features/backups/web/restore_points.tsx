// SPDX-License-Identifier: GPL-2.0-or-later
/** A VM's backups as restore points: those in pools, in off-site targets and in vaults. */
import type { JSX } from "preact";
import type { Backup, BackupTarget, OffsiteBackup, VaultVm, VaultVmList } from "../../../model/api.gen.ts";
import { fileName } from "../../../model/definition/new_paths.ts";
import { isRestorable, isTrusted, judgeBackup } from "../../../model/storage/backup_verdict.ts";
import { survivalInPool, survivalInTarget } from "../../../model/storage/survival.ts";
import { allDisks, isWritten } from "../../../model/vm.ts";
import { useAnswer, useJson } from "../../../page/live/answers.ts";
import { ask, messageOf } from "../../../page/live/api.ts";
import { useListed } from "../../../page/live/listed.ts";
import { cluster } from "../../../page/live/store.ts";
import type { Choice } from "../../../page/parts/choices.tsx";
import { CopyButton } from "../../../page/parts/command_line.tsx";
import { dateText } from "../../../page/parts/dates.ts";
import type { VmTabProps } from "../../../page/parts/feature.ts";
import { browseFiles, whyNoFiles } from "../../../page/parts/file_browser.tsx";
import {
  type FoundPoints,
  PROTECTED,
  type RestorePoint,
  way,
  WAYS,
} from "../../../page/parts/restore_point.ts";
import { restore, restoreAsNew, restoreInIsolation } from "./backup_forms.tsx";
import { fetchBackup } from "./backup_targets.tsx";

/** Each listing of a target runs restic against its repository. */
const OFFSITE_MS = 600_000;
const VAULTS_MS = 60_000;

const ISOLATED_COPY = {
  label: "An isolated copy",
  hint: "A new VM that starts without any network, so that you can examine it.",
} as const;

type Listing = Omit<FoundPoints, "isLoading">;

export function useBackupPoints(props: VmTabProps): FoundPoints {
  const { uuid, host } = props.vm;
  const { value, error } = useListed("GET /vms/{uuid}/backups", { uuid, query: { partial: true } });
  const storage = useJson("GET /storage", { query: { host } });
  const pools = storage.value?.items ?? [];
  const isLoading = !value && !error || !storage.value && !storage.error;
  const pointOf = (backup: Backup): RestorePoint => {
    const { state, reason, missing } = judgeBackup(backup);
    const disks = allDisks(backup.vmdef).filter(isWritten).map(({ path }) => path);
    const check = backup.test?.passed ? "Booted in a test" : backup.verified && "Verified";
    const damage = !isRestorable(state) && `the backup is ${state}`;
    return {
      id: ["backup", backup.pool, backup.name].join(),
      taken: backup.taken,
      title: "Backup",
      place: `Pool ${backup.pool}`,
      note: [backup.description, check].filter(Boolean).join(" · "),
      survives: survivalInPool(backup.pool, disks, pools),
      problem: !isTrusted(state)
        ? reason || `it is ${state}`
        : backup.test?.passed === false
        ? "it did not boot in a test"
        : lackText(missing),
      ways: waysOf(props, (open) => open(backup), damage),
    };
  };
  return {
    points: isLoading ? [] : value?.items.map(pointOf) ?? [],
    isLoading,
    gaps: error
      ? [`Its backups are left out. ${error}`]
      : value?.missing?.map((pool) => `Pool ${pool} does not answer; its backups are left out`) ?? [],
  };
}

export function useOffsitePoints(props: VmTabProps): FoundPoints {
  const { uuid: vm } = props.vm;
  const { value, error } = useAnswer(cluster.may("admin") ? vm : undefined, async (signal) => {
    const { items: targets } = await ask("GET /backup-targets", { signal });
    return await Promise.all(
      targets.map((target) =>
        ask("GET /backup-targets/{name}/backups", { name: target.name, query: { vm }, signal }).then(
          ({ items }) => ({ target, backups: items, gaps: [] }),
          (error) => ({
            target,
            backups: [],
            gaps: [`Target ${target.name} is left out. ${messageOf(error)}`],
          }),
        )
      ),
    );
  }, { everyMs: OFFSITE_MS });
  const listings = value?.map(({ target, backups, gaps }) => ({
    points: backups.map((backup) => offsitePoint(props, target, backup)),
    gaps,
  }));
  return combined(listings, error && `Its off-site copies are left out. ${error}`);
}

function offsitePoint(props: VmTabProps, target: BackupTarget, copy: OffsiteBackup): RestorePoint {
  const { vm: uuid, name, taken } = copy;
  const findHere = async (): Promise<Backup | undefined> =>
    (await ask("GET /vms/{uuid}/backups", { uuid, query: { partial: true } })).items
      .find((one) => one.name === name && one.taken === taken && isRestorable(judgeBackup(one).state));
  const withBackup = async (open: (backup: Backup) => void | Promise<void>): Promise<void> => {
    const present = await findHere();
    if (present) return await open(present);
    await fetchBackup(target.name, copy, undefined, async () => {
      const fetched = await findHere();
      if (fetched) await open(fetched);
    });
  };
  return {
    id: `off-site ${target.name} ${copy.snapshot}`,
    taken,
    title: "Off-site copy",
    place: `Target ${target.name}`,
    note: target.url.startsWith("/") ? "A directory, which may be on this server" : undefined,
    survives: survivalInTarget(target, cluster.now),
    problem: copy.state === "suspect"
      ? "it is suspect"
      : copy.state === "partial"
      ? lackText(copy.lacks)
      : undefined,
    directions: <p>It is first downloaded to a pool, unless that backup is still here.</p>,
    ways: waysOf(props, withBackup),
  };
}

export function useVaultPoints({ vm: { uuid } }: VmTabProps): FoundPoints {
  const { value, error } = useAnswer(cluster.may("admin") ? uuid : undefined, async (signal) => {
    // Those with a source are the clusters that this server pulls from.
    const vaults = (await ask("GET /vaults", { signal })).items.filter(({ source }) => !source);
    return await Promise.all(vaults.map(async ({ name }): Promise<Listing> => {
      const receipt = await ask("GET /vaults/{name}/vms", { name, signal });
      const held = receipt.items.find(({ vm, taken }) => vm === uuid && taken > 0);
      return {
        points: held ? [vaultPoint(name, receipt, held)] : [],
        gaps: !held && receipt.more ? [`Vault ${name} has more VMs than it can report`] : [],
      };
    }));
  }, { everyMs: VAULTS_MS });
  return combined(value, error && `Its copies in vaults are left out. ${error}`);
}

function vaultPoint(vault: string, { time, expires = Infinity }: VaultVmList, held: VaultVm): RestorePoint {
  return {
    id: `vault ${vault}`,
    taken: held.taken,
    title: "Vault copy",
    place: `Vault ${vault}`,
    note: "The latest; the vault lists the earlier ones",
    survives: "attack",
    problem: expires < cluster.now
      ? `the vault has not confirmed it since ${dateText(time)}`
      : held.tested > 0 && !held.passed
      ? "its last drill has failed"
      : undefined,
    directions: <VaultDirections vault={vault} vm={held.vm} />,
    ways: [],
  };
}

/** This cluster knows neither a vault's address nor a login there, so that an attacker here finds none. */
function VaultDirections({ vault, vm }: { readonly vault: string; readonly vm: string }): JSX.Element {
  const path = `/ui/backups/list?vm=${vm}`;
  return (
    <>
      <p>
        Only the vault can restore it, since this server has no access there. Sign in to the web UI of{" "}
        <strong>{vault}</strong>, and choose the VM under Backups, or add this to its address:
      </p>
      <div class="command secret">
        <samp>{path}</samp>
        <CopyButton text={path} what="path" />
      </div>
    </>
  );
}

/** @param withBackup calls its argument once the backup is in a pool */
function waysOf(
  { vm, isProtected }: VmTabProps,
  withBackup: (open: (backup: Backup) => void | Promise<void>) => void | Promise<void>,
  damage?: string | false,
): readonly Choice[] {
  if (!cluster.mayOperate(vm)) return [];
  const browse = ({ name, taken }: Backup): void =>
    browseFiles({ uuid: vm.uuid, vmName: vm.name, kind: "backup", name, taken });
  const absence = !cluster.answers(vm.host) && "the VM's host does not answer";
  return [
    way(WAYS.whole, () => withBackup(restore), isProtected && PROTECTED, absence),
    way(WAYS.copy, () => withBackup(restoreAsNew)),
    way(ISOLATED_COPY, () => withBackup(restoreInIsolation)),
    way(WAYS.files, () => withBackup(browse), damage, whyNoFiles()),
  ];
}

function lackText(paths: readonly string[] = ["some disks"]): string | undefined {
  return paths.length > 0 ? `it lacks ${paths.map(fileName).join(", ")}` : undefined;
}

function combined(listings: readonly Listing[] | undefined, failure: string | undefined): FoundPoints {
  return {
    points: listings?.flatMap(({ points }) => points) ?? [],
    isLoading: cluster.may("admin") && !listings && !failure,
    gaps: failure ? [failure] : listings?.flatMap(({ gaps }) => gaps) ?? [],
  };
}
