// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../../model/error.ts";
import { msg, safe } from "../../../../model/message.ts";
import { FOLDED_CHAIN_MAX } from "../../../../model/storage/backup.ts";
import { isAhead, timeOf } from "../../../../model/storage/backup_order.ts";
import { judgeBackup } from "../../../../model/storage/backup_verdict.ts";
import { SAFE_CHAIN_MAX, whyNoChain } from "../../../../model/storage/chain_limit.ts";
import type { Vmdef } from "../../../../model/vm.ts";
import { parseIfJson } from "../../../../std/json.ts";
import type { Manifest } from "../../../../storage/backups/backup_manifest.ts";
import type { BackupPlace, StoredBackup } from "../../../../storage/backups/backup_store.ts";
import { MANIFEST_MAX_BYTES, rootIn } from "../../../../storage/backups/layout.ts";
import { diskWithId } from "../../../../storage/backups/pairing.ts";
import { toMiB } from "../../../../storage/image.ts";
import { storedVmdef } from "../../../../storage/stored_vmdef.ts";
import type { OperationControl } from "../../../../vm/operations/operation_handle.ts";
import { AssociationsSchema } from "../../../../wire/associations.ts";
import type { SourceBackup } from "../../model/vault.ts";
import { type ArrivalJudgement, judgeArrival } from "../../model/vault_guard.ts";
import { CLUSTER_BYTES, type Description } from "../../schema/vault_protocol.ts";
import { Allowance, requireQuota } from "./allowance.ts";
import { measureChange } from "./data_change.ts";
import { copyDisk } from "./disk_copy.ts";
import { draftContent, type DraftImage, draftOf, openDraft, publishDraft } from "./drafts.ts";
import { type HeldBackup, type Holding, PINNED } from "./holdings.ts";
import type { VaultSite } from "./site.ts";
import type { SourceReader } from "./source_reader.ts";

/** How many of the latest backups are tried as the base. The very latest may lack disks. */
const BASE_CANDIDATES = 10;

/** One backup that is to come into the vault. */
export interface Arrival {
  readonly reader: SourceReader;
  readonly holding: Holding;
  readonly backup: SourceBackup;
  readonly description: Description;
  /** What the source's other VMs take. */
  readonly othersMiB: number;
  /** Set if a user has chosen it, so that it may be older than those in the vault. */
  readonly isChosen: boolean;
  readonly control: OperationControl;
}

type NewPlace = BackupPlace & Pick<Manifest, "follows">;

/**
 * Copies a backup of the source into images and a manifest of the vault's own making. It builds on the VM's
 * previous backup here, whatever the source's chains look like.
 * @throws VirtxError conflict: the source's answers are not valid; limit_exceeded, no_space
 */
export async function receiveBackup(site: VaultSite, arrival: Arrival): Promise<void> {
  const { store, clock, fault, log } = site;
  const { holding, holding: { source, vm }, backup, description, control } = arrival;
  const { vmdef, recorded } = checkedDefinition(description);
  const place = await choosePlace(site, arrival);
  const earlier = holding.sound.filter(({ stored }) => !arrival.isChosen || stored.name < place.name);
  const chosenBase = chooseBase(description, earlier.filter(({ stored }) => stored.pool === source.pool));
  const { base, addedMiB } = await withShortChain(site, arrival, chosenBase);
  await using _base = base && await store.hold(base.stored);
  const pairs = base ? pairedDisks(description.disks, base.stored) : [];
  const draft = draftOf(source, vm);
  const images = description.disks.map(({ bytes }, index): DraftImage => {
    const pair = pairs[index];
    return {
      bytes,
      // QEMU's filter cannot write the partial cluster at the end of another disk.
      isCompressed: source.compress && bytes % CLUSTER_BYTES === 0,
      base: base && pair && { backup: base.stored, disk: base.stored.manifest.disks.indexOf(pair) },
    };
  });
  const usedMiB = arrival.othersMiB + holding.backupsMiB + addedMiB;
  requireQuota(source, usedMiB, 1);
  const isResumed = await openDraft(store, draft, images);
  await using allowance = new Allowance(site, source, draft, usedMiB);
  await copyDisks(site, arrival, {
    draft,
    images,
    allowance,
    isResumed,
    since: isResumed ? undefined : base?.pulled.id,
  });
  await copyState(site, arrival, draft, base?.stored, allowance);
  await fault?.("vault.copied");

  const arrived = clock();
  const taken = Math.min(description.taken, arrived);
  // A user may fetch an earlier backup. Those that came before it were not compared with it.
  const successor = holding.sound[earlier.length];
  const copied = { name: place.name, vmdef, arrived, earlier, draft, images };
  const { anomaly, tracks, pinned } = await guard(site, arrival, copied);
  const finished = await store.finish(draft, {
    id: crypto.randomUUID(),
    taken,
    follows: place.follows,
    consistency: description.consistency,
    scheduled: false,
    pulled: {
      source: source.id,
      sourceName: source.name,
      ...backup,
      arrived,
      counted: Math.min(arrived, successor?.counted ?? arrived),
      anomaly,
      tracks,
      doubt: description.doubt,
    },
    ...recorded,
    omittedFiles: description.omitted,
    disks: description.disks.map((disk, index) => {
      const pair = pairs[index];
      if (!base || !pair) return { ...disk, why: "the vault has no earlier backup of it" };
      const { name, manifest: { id } } = base.stored;
      return { ...disk, why: "", parent: { name, id, ...pair.path !== disk.path && { path: pair.path } } };
    }),
  }, control.signal);
  for (const { file, checksum } of description.state) {
    if (!checksum || checksum === (await store.stateChecksum(finished, file))?.sha256) continue;
    throw new VirtxError("conflict", msg`its ${safe(file)} does not match its checksum`);
  }
  await fault?.("vault.finished");
  for (const { stored } of pinned) await store.writeState(stored, PINNED, new Uint8Array());
  if (successor) await store.writeState(draft, PINNED, new Uint8Array());
  await publishDraft(store, draft, place);
  log.info("backup pulled", { source: source.name, vm, name: place.name, anomaly: anomaly?.kind });
  await fault?.("vault.arrived");
}

/** Has the guard compare the finished images with the last good copies, which need not be their base. */
async function guard(
  site: VaultSite,
  { holding: { source }, description, control }: Arrival,
  { name, vmdef, arrived, earlier, draft, images }: {
    readonly name: string;
    readonly vmdef: Vmdef;
    readonly arrived: number;
    readonly earlier: readonly HeldBackup[];
    readonly draft: BackupPlace;
    readonly images: readonly DraftImage[];
  },
): Promise<ArrivalJudgement<HeldBackup>> {
  const { store } = site;
  const arriving = { name, verdict: judgeBackup({ ...description, vmdef }), counted: arrived };
  return await judgeArrival(arriving, earlier, source, async ({ backup, disk }, position) => {
    // It is read again, because it may have been made a full backup for this arrival.
    const stored = await store.find(draft.vm, backup.name);
    await using _held = await store.hold(stored);
    const later = position === undefined ? undefined : await draftContent(store, draft, images, position);
    return await measureChange(site, await store.content(stored, disk.path), later, control.signal);
  });
}

/** Only the form is checked here. A restore or a drill then treats the definition like that of an import. */
export function checkedDefinition(
  { vmdef: text, associations = "", disks }: Description,
): { readonly vmdef: Vmdef; readonly recorded: Pick<Manifest, "vmdef" | "associations"> } {
  const recorded = {
    vmdef: parseIfJson(text),
    associations: AssociationsSchema.safeParse(parseIfJson(associations)).data,
  };
  const vmdef = storedVmdef(recorded.vmdef);
  const keys = disks.flatMap(({ path, id }) => id === undefined ? [path] : [path, id]);
  if (vmdef === undefined || new Set(keys).size < keys.length) {
    throw new VirtxError("conflict", msg`its definition is not valid`);
  }
  // A manifest that is too long would read as damaged.
  if (
    new TextEncoder().encode(JSON.stringify([recorded, disks], undefined, 2)).length > MANIFEST_MAX_BYTES / 4
  ) {
    throw new VirtxError("conflict", msg`its definition is too long`);
  }
  return { vmdef, recorded };
}

/**
 * A backup keeps its name, unless that is taken, lies in the future or would put it before earlier arrivals.
 */
async function choosePlace(
  { store, clock }: VaultSite,
  { holding, backup, isChosen }: Arrival,
): Promise<NewPlace> {
  const { vm, source: { pool } } = holding;
  const { name } = backup;
  const fresh = await store.plan(vm, pool, clock(), await store.history(vm, pool));
  const names = await Promise.all(store.pools.map((one) => store.tree.directories(`${rootIn(one)}/${vm}`)));
  const isInOrder = isChosen || holding.backups.every(({ stored }) => stored.name < name);
  const isUsable = timeOf(name) > 0 && !isAhead(name, clock()) && !names.flat().includes(name);
  return isInOrder && isUsable ? { pool, vm, name } : fresh;
}

/**
 * For each disk of a new backup, the disk of an earlier one on which it can build. A wrong guess only costs
 * time and space, since the source confirms a pair before it sends changes.
 */
function pairedDisks(
  disks: Description["disks"],
  base: StoredBackup,
): readonly (Manifest["disks"][number] | undefined)[] {
  const byId = disks.map(({ id }) => id === undefined ? undefined : diskWithId(base, id));
  return disks.map(({ path, bytes }, index) => {
    const earlier = byId[index] ??
      base.manifest.disks.find((one) => one.path === path && !byId.includes(one));
    return earlier && earlier.bytes <= bytes ? earlier : undefined;
  });
}

/** The latest of those that have the most of its disks. */
function chooseBase({ disks }: Description, earlier: readonly HeldBackup[]): HeldBackup | undefined {
  const candidates = earlier.slice(-BASE_CANDIDATES);
  const counts = candidates.map(({ stored }) => pairedDisks(disks, stored).filter((pair) => pair).length);
  return candidates[counts.lastIndexOf(Math.max(...counts))];
}

/** Makes the base a full backup if one more link would give a chain that this host cannot boot. */
async function withShortChain(
  { store, backups, hypervisor }: VaultSite,
  { holding, othersMiB, control }: Arrival,
  base: HeldBackup | undefined,
): Promise<{ readonly base: HeldBackup | undefined; readonly addedMiB: number }> {
  if (base === undefined) return { base, addedMiB: 0 };
  const { stored } = base;
  // A drill and a live restore add an image.
  const linksMax = whyNoChain(FOLDED_CHAIN_MAX, hypervisor.libvirtVersion)
    ? SAFE_CHAIN_MAX - 1
    : FOLDED_CHAIN_MAX - 1;
  const chains = await Array.fromAsync(stored.manifest.disks, ({ path }) => store.chain(stored, path));
  if (chains.every(({ length }) => length < linksMax)) return { base, addedMiB: 0 };
  const contents = await Array.fromAsync(stored.manifest.disks, ({ path }) => store.content(stored, path));
  const addedMiB = contents.reduce((sum, { physicalMiB }) => sum + physicalMiB, 0);
  requireQuota(holding.source, othersMiB + holding.backupsMiB, addedMiB);
  await backups.folds.flatten(stored, control);
  return { base: { ...base, stored: await store.find(stored.vm, stored.name) }, addedMiB };
}

/** @param since the source's ID of the base, unless an earlier attempt has written to the images */
async function copyDisks(
  { store, images: nbd }: VaultSite,
  { reader, holding: { vm }, backup, control }: Arrival,
  { draft, images, allowance, isResumed, since }: {
    readonly draft: BackupPlace;
    readonly images: readonly DraftImage[];
    readonly allowance: Allowance;
    readonly isResumed: boolean;
    readonly since: string | undefined;
  },
): Promise<void> {
  const total = toMiB(images.reduce((sum, { bytes }) => sum + bytes, 0));
  let doneBytes = 0;
  let offset = 0;
  control.follow(() => ({ done: toMiB(doneBytes + offset), total, rate: 0, timeleft: 0 }));
  for (const [disk, { bytes, isCompressed, base }] of images.entries()) {
    await using image = await nbd.open(await draftContent(store, draft, images, disk), {
      access: "write",
      compresses: isCompressed,
    });
    await store.guard(draft, (signal) =>
      copyDisk({
        reader,
        vm,
        backup,
        disk,
        since: since && base ? { id: since, disk: base.disk } : undefined,
        image,
        clearsFirst: isCompressed && isResumed,
        signal,
        admit: (bytes) => allowance.admit(bytes),
        onProgress: (reached) => offset = reached,
      }), control.signal);
    doneBytes += bytes;
    offset = 0;
  }
}

/** UEFI variables are larger than many an increment, so those that have not changed come from the base. */
async function copyState(
  { store }: VaultSite,
  { reader, holding: { vm }, backup, description }: Arrival,
  draft: BackupPlace,
  base: StoredBackup | undefined,
  allowance: Allowance,
): Promise<void> {
  for (const [file, checksum] of new Map(description.state.map(({ file, checksum }) => [file, checksum]))) {
    const isUnchanged = checksum !== undefined && checksum === base?.manifest.checksums?.[file]?.sha256;
    const content = base && isUnchanged && await store.readState(base, file) ||
      await reader.state(vm, { backup, file });
    await allowance.admit(content.length);
    await store.saveState(draft, file, content);
  }
}
