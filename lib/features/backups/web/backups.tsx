// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { age, amount, counted, nameList } from "../../../cli/output/human.ts";
import { CONSISTENCY_WORDS } from "../../../cli/views/consistency.ts";
import type { Backup, BackupList } from "../../../model/api.gen.ts";
import { fileName } from "../../../model/definition/new_paths.ts";
import { usedMiB } from "../../../model/storage/backup.ts";
import { isRestorable, isTrusted, judgeBackup } from "../../../model/storage/backup_verdict.ts";
import { ACTIONS, offerOf } from "../../../page/actions/actions.tsx";
import { ProtectionNote } from "../../../page/actions/protection_note.tsx";
import { DELETED, useAbsence } from "../../../page/live/absences.ts";
import { useJson } from "../../../page/live/answers.ts";
import { useListed } from "../../../page/live/listed.ts";
import { go, parameter } from "../../../page/live/location.ts";
import { cluster, compareNames } from "../../../page/live/store.ts";
import { isIsolated } from "../../../page/live/vm_problems.ts";
import { dateText, twoLines } from "../../../page/objects/common.tsx";
import { Ago, Note } from "../../../page/parts/basics.tsx";
import type { VmTabProps } from "../../../page/parts/feature.ts";
import { List, type Offer } from "../../../page/parts/list.tsx";
import { Badge, capitalised } from "../../../page/parts/states.tsx";
import { Tile } from "../../../page/parts/tile.tsx";
import { PROTECTED } from "../../../page/parts/restore_point.ts";
import { STORED_MS } from "../../../page/screens/vm_tiles.tsx";
import { isUuid } from "../../../model/uuid.ts";
import { originOf } from "../client/vault_texts.ts";
import { defaultBackup, needsNaming } from "../model/default_backup.ts";
import { browseFiles } from "../../../page/parts/file_browser.tsx";
import {
  keep,
  remove,
  restore,
  restoreAsNew,
  restoreInIsolation,
  upload,
  verify,
  verifyAll,
  vmNameOf,
} from "./backup_forms.tsx";
import { isFaulty, Timeline, TIMELINE_DAYS } from "./timeline.tsx";

/** Listing all backups reads every manifest. With many VMs, it is only done on request. */
const ALL_MS = 300_000;
const MANY_VMS = 500;
const QUERY = { partial: true };

/** All backups by VM. A VM that is gone has no page, so `?vm=UUID` shows its backups here. */
export function Backups(): JSX.Element {
  const uuid = parameter("vm");
  return isUuid(uuid) ? <BackupsOfVm key={uuid} uuid={uuid} isProtected={false} /> : <BackupsByVm />;
}

export function VmBackups({ vm, isProtected, isIsolated = false }: VmTabProps): JSX.Element {
  return <BackupsOfVm uuid={vm.uuid} isProtected={isProtected} isIsolated={isIsolated} />;
}

/** One way to restore a backup, and a menu. An isolated VM is suspect, and so is its backup. */
function useOffers(isProtected: boolean, isKnownIsolated = false): (backup: Backup) => readonly Offer[] {
  const targets = useJson("GET /backup-targets", cluster.may("admin") ? {} : undefined).value?.items ?? [];
  const absence = useAbsence();
  return (backup) => {
    const isSuspect = isKnownIsolated || isIsolated(backup.vm);
    const host = cluster.vms.get(backup.vm)?.host;
    const fitsInPlace = host === undefined
      ? absence(backup.vm) === DELETED
      : cluster.answers(host) && !isProtected;
    const may = cluster.mayRestore(backup.vm, backup.vmdef);
    const isSound = may && isRestorable(judgeBackup(backup).state);
    const mayBrowse = isSound && (cluster.link.user?.scope?.file_restore || "admin");
    return [
      {
        label: "Restore",
        may: may && fitsInPlace,
        whyNot: may && isProtected && PROTECTED,
        isMinor: isSuspect || isProtected,
        run: () => restore(backup),
      },
      {
        label: "Restore as new",
        may,
        isMinor: fitsInPlace || isSuspect,
        run: () => restoreAsNew(backup),
      },
      {
        label: "Restore in isolation",
        may,
        isMinor: !isSuspect,
        run: () => restoreInIsolation(backup),
      },
      {
        label: "Files",
        may: mayBrowse,
        isMinor: true,
        run: () =>
          browseFiles({
            uuid: backup.vm,
            vmName: vmNameOf(backup),
            kind: "backup",
            name: backup.name,
            taken: backup.taken,
          }),
      },
      {
        label: backup.protected ? "Edit protection" : "Keep",
        may: "admin",
        isMinor: true,
        run: () => keep(backup),
      },
      { label: "Verify", may, isMinor: true, run: () => verify(backup) },
      {
        label: "Upload",
        may: isSound && targets.length > 0,
        whyNot: cluster.may("admin") && targets.length === 0 && "there is no off-site target",
        isMinor: true,
        run: () => upload(backup, targets),
      },
    ];
  };
}

function pathOfBackups(vm: string): string {
  return cluster.vms.has(vm) ? `/ui/vms/${vm}/backups` : `/ui/backups/list?vm=${vm}`;
}

function BackupsByVm(): JSX.Element {
  const [waits, setWaits] = useState(cluster.vms.size > MANY_VMS);
  const { value, error } = useListed("GET /backups", waits ? undefined : { query: QUERY }, ALL_MS);
  const absence = useAbsence();
  const offersOf = useOffers(false);
  const rows = value && Array.from(Map.groupBy(value.items, ({ vm }) => vm).values()).flatMap((backups) => {
    const latest = backups.at(-1);
    return latest ? { latest, backups, name: vmNameOf(latest) } : [];
  }).sort((a, b) => compareNames(a.name, b.name));
  return (
    <List
      title="Latest backup of each VM"
      rows={waits ? [] : rows}
      error={error}
      name={({ name }) => name}
      id={({ latest }) => latest.vm}
      empty={waits
        ? "Listing all backups takes a while. Each VM has its own under Restore points."
        : emptyText(value)}
      columns={[
        [
          "VM",
          ({ name, latest: { vm }, backups }) =>
            cluster.vms.has(vm) ? <a href={pathOfBackups(vm)}>{name}</a> : twoLines(
              <a href={pathOfBackups(vm)}>{name}</a>,
              `${capitalised(originOf(backups) ?? absence(vm))}, ${vm.slice(0, 8)}`,
            ),
        ],
        ["Latest", ({ latest }) => takenOf(latest)],
        [`Last ${TIMELINE_DAYS} days`, ({ backups }) => <Timeline backups={backups} />],
        ["Kept", ({ backups }) => twoLines(counted(backups.length, "backup"), amount(usedMiB(backups)))],
        [
          "State",
          ({ latest }) => (
            <>
              {stateOf(latest)}{" "}
              {judgeBackup(latest).missing.length > 0 && <Badge tone="warn" text="partial" />}
            </>
          ),
        ],
      ]}
      actions={[{ label: "List all", may: waits, run: () => setWaits(false) }]}
      rowActions={({ latest, backups }) => {
        const backup = defaultBackup(backups, !cluster.vms.has(latest.vm)) ?? latest;
        return needsNaming(judgeBackup(backup).state)
          ? [{ label: "Choose a backup", may: true, run: () => go(pathOfBackups(latest.vm)) }]
          : offersOf(backup);
      }}
      selectionActions={(chosen) => {
        const own = chosen.map(({ latest }) => latest).filter(({ vm, vmdef }) =>
          cluster.mayRestore(vm, vmdef)
        );
        return [{ label: "Verify", may: own.length > 0, run: () => verifyAll(own) }];
      }}
    >
      {value && <VmsWithoutBackup list={value} />}
      <ListNotes list={value} />
    </List>
  );
}

/** The list has no row for these, so it would look complete. */
function VmsWithoutBackup({ list: { items, missing } }: { readonly list: BackupList }): JSX.Element | null {
  const saved = new Set(items.map(({ vm }) => vm));
  const lacking = cluster.vmsByName.filter((vm) =>
    !saved.has(vm.uuid) && (!cluster.isTeam || cluster.isOwn(vm))
  );
  if (items.length === 0 || lacking.length === 0 || missing?.length) return null;
  return <Note tone="warn">No backup of {nameList(lacking)}.</Note>;
}

function BackupsOfVm(
  { uuid, isProtected, isIsolated }: {
    readonly uuid: string;
    readonly isProtected: boolean;
    readonly isIsolated?: boolean;
  },
): JSX.Element {
  const { value, error } = useListed("GET /vms/{uuid}/backups", { uuid, query: QUERY });
  const offersOf = useOffers(isProtected, isIsolated);
  const vm = cluster.vms.get(uuid);
  const backups = value?.items ?? [];
  const latest = backups.at(-1);
  const deletion = (backup: Backup): Offer => {
    const isCharged = backup.charged !== undefined && cluster.link.user?.scope?.limits?.disk !== undefined;
    return {
      label: "Delete",
      may: !backup.protected && (isCharged && cluster.mayRestore(uuid, backup.vmdef) || "admin"),
      whyNot: cluster.may("admin") && backup.protected && "it is protected",
      isDangerous: true,
      isMinor: true,
      run: () => remove(backup, backups),
    };
  };
  return (
    <List
      title={latest && !vm ? `Backups of ${vmNameOf(latest)}` : "Backups"}
      rows={value?.items.toReversed()}
      error={error}
      name={(backup) => `${vmNameOf(backup)} ${dateText(backup.taken)}`}
      id={({ pool, name }) => `${pool} ${name}`}
      empty={emptyText(value)}
      columns={[
        ["Taken", takenOf],
        ["Kind", kindOf],
        ["On storage", ({ disks, pool, charged }) =>
          twoLines(
            amount(disks.reduce((sum, { physical }) => sum + physical, 0)),
            pool + (charged ? ", counts towards the quota" : ""),
          )],
        ["State", stateOf],
      ]}
      actions={vm ? [{ ...offerOf(ACTIONS.backup, vm), label: "Back up now" }] : []}
      rowActions={(backup) => [...offersOf(backup), deletion(backup)]}
    >
      {latest && (
        <p class="row hint">
          Last {TIMELINE_DAYS} days <Timeline backups={backups} />
        </p>
      )}
      <ListNotes list={value} />
      {vm && isProtected && latest && <ProtectionNote vm={vm} prevents="a restore in place" />}
    </List>
  );
}

/** The age of a VM's last backup, for its overview. */
export function LastBackupTile({ vm: { uuid } }: VmTabProps): JSX.Element {
  const { value, error } = useListed("GET /vms/{uuid}/backups", { uuid, query: QUERY }, STORED_MS);
  const latest = value?.items.at(-1);
  const isUnknown = error !== undefined || !latest && !!value?.missing?.length;
  return (
    <Tile
      path={`/ui/vms/${uuid}/restore-points`}
      title="Last backup"
      value={latest ? `${age(latest.taken, cluster.now)} ago` : value && !isUnknown ? "None" : undefined}
      note={latest && dateText(latest.taken)}
      warning={isUnknown ? "Unknown" : latest &&
        (isFaulty(latest)
          ? "It may not restore"
          : judgeBackup(latest).missing.length > 0 && "It lacks disks")}
    />
  );
}

function emptyText(list: BackupList | undefined): string {
  return list?.missing?.length ? "No backups in the other pools." : "No backups yet.";
}

function ListNotes({ list }: { readonly list: BackupList | undefined }): JSX.Element {
  return (
    <>
      {list && list.items.length > 1 && (
        <p class="hint">{list.items.length} backups take {amount(usedMiB(list.items))}.</p>
      )}
      {list?.missing?.map((pool) => (
        <Note key={pool} tone="warn">
          Pool {pool} does not answer on this host; its backups are left out.
        </Note>
      ))}
    </>
  );
}

/** The CLI and the server's messages use a backup's name, so the tooltip has it. */
function takenOf(
  { name, taken, job, scheduled, description, pulled, protected: isKept }: Backup,
): JSX.Element {
  return twoLines(
    <span title={`Backup ${name}`}>
      {dateText(taken)} {isKept && <span class="badge info">Protected</span>}
    </span>,
    <>
      <Ago time={taken} />
      {job ? `, job ${job}` : scheduled && ", scheduled"}
      {pulled && `, from ${pulled.source}`}
      {description && ` · ${description}`}
    </>,
  );
}

function kindOf(backup: Backup): JSX.Element {
  const { missing: omitted, skipped } = judgeBackup(backup);
  const isIncremental = backup.disks.some(({ parent }) => parent);
  return (
    <>
      {omitted.length > 0
        ? <Badge tone="warn" text={isIncremental ? "partial, incremental" : "partial"} />
        : isIncremental
        ? "Incremental"
        : "Full"}
      {omitted.length > 0 && <span class="hint">Without {omitted.map(fileName).join(", ")}</span>}
      {skipped.length > 0 && <span class="hint">Skips {skipped.map(fileName).join(", ")}</span>}
      <span class="hint">Guest {CONSISTENCY_WORDS[backup.consistency]}</span>
    </>
  );
}

function stateOf(backup: Backup): JSX.Element {
  const { test, verified } = backup;
  const { state, reason } = judgeBackup(backup);
  if (isFaulty(backup)) {
    return (
      <>
        <Badge tone="bad" text={isTrusted(state) ? "did not boot" : state} />
        <span class="problem">{reason || test?.reason}</span>
      </>
    );
  }
  const time = test?.time ?? verified;
  return time
    ? (
      <>
        <Badge tone="good" text={test ? "booted" : "verified"} />
        <span class="hint">
          <Ago time={time} />
        </span>
      </>
    )
    : <Badge tone="off" text="not verified" />;
}
