// SPDX-License-Identifier: GPL-2.0-or-later
import { BackupCatalog, type BackupStoreOptions } from "./catalog.ts";
import { BackupChains } from "./chains.ts";
import { BackupContents } from "./contents.ts";
import { BackupIntegrity } from "./integrity.ts";
import { BackupRemoval } from "./removal.ts";
import { BackupWriter } from "./writer.ts";
import { BackupHolds } from "./holds.ts";
import { BackupFolding } from "./folding.ts";
import { SalvagedDisks, type SalvageTools } from "./salvaged_disks.ts";
import { KeyedMutex } from "../../std/mutex.ts";

export type { BackupPlace, StoredBackup } from "./layout.ts";
export type { Compression, NewBackupImage, Stage } from "./writer.ts";

/**
 * The backups in the pools of files. Each is a directory with a qcow2 image of each disk, and a manifest.
 * That is written last and removed first, so a directory without it is no backup. An incremental image names
 * its parent by a relative path: a copy of a VM's directory can be read by qemu-img alone. The errors only
 * give the reason.
 */
export class BackupStore extends BackupCatalog {
  readonly #chains: BackupChains;
  readonly #integrity: BackupIntegrity;
  readonly #contents: BackupContents;
  readonly #salvaged: SalvagedDisks;
  readonly #writer: BackupWriter;
  readonly #removal: BackupRemoval;
  readonly #holds: BackupHolds;
  readonly #folding: BackupFolding;
  readonly #manifestLocks = new KeyedMutex();

  constructor(options: BackupStoreOptions & SalvageTools) {
    super(options);
    const base = { ...options, catalog: this };
    this.#chains = new BackupChains(base);
    this.#integrity = new BackupIntegrity({ ...base, chains: this.#chains });
    this.#holds = new BackupHolds(base);
    const parts = { ...base, chains: this.#chains, integrity: this.#integrity, holds: this.#holds };
    this.#contents = new BackupContents(parts);
    this.#salvaged = new SalvagedDisks({ ...parts, contents: this.#contents });
    this.#writer = new BackupWriter(parts);
    this.#removal = new BackupRemoval(parts);
    this.#folding = new BackupFolding({ ...parts, manifestLocks: this.#manifestLocks });
  }

  describe: BackupChains["describe"] = (...args) => this.#chains.describe(...args);
  verifiedAt: BackupChains["verifiedAt"] = (...args) => this.#chains.verifiedAt(...args);
  chain: BackupChains["chain"] = (...args) => this.#chains.chain(...args);
  remains: BackupChains["remains"] = (...args) => this.#chains.remains(...args);

  verify: BackupIntegrity["verify"] = (...args) => this.#integrity.verify(...args);
  review: BackupIntegrity["review"] = (...args) => this.#integrity.review(...args);
  reviewSome: BackupIntegrity["reviewSome"] = (...args) => this.#integrity.reviewSome(...args);
  reviewRest: BackupIntegrity["reviewRest"] = (...args) => this.#integrity.reviewRest(...args);
  reviewIfGone: BackupIntegrity["reviewIfGone"] = (...args) => this.#integrity.reviewIfGone(...args);

  content: BackupContents["content"] = (...args) => this.#contents.content(...args);
  images: BackupContents["images"] = (...args) => this.#contents.images(...args);
  overlay: BackupContents["overlay"] = (...args) => this.#contents.overlay(...args);
  matchesDisk: BackupContents["matchesDisk"] = (...args) => this.#contents.matchesDisk(...args);
  isIdentical: BackupContents["isIdentical"] = (...args) => this.#contents.isIdentical(...args);
  readState: BackupContents["readState"] = (...args) => this.#contents.readState(...args);
  stateChecksum: BackupContents["stateChecksum"] = (...args) => this.#contents.stateChecksum(...args);
  extents: BackupContents["extents"] = (...args) => this.#contents.extents(...args);
  bytes: BackupContents["bytes"] = (...args) => this.#contents.bytes(...args);

  salvage: SalvagedDisks["begin"] = (...args) => this.#salvaged.begin(...args);
  salvagedContent: SalvagedDisks["content"] = (...args) => this.#salvaged.content(...args);

  plan: BackupWriter["plan"] = (...args) => this.#writer.plan(...args);
  createImage: BackupWriter["createImage"] = (...args) => this.#writer.createImage(...args);
  createStage: BackupWriter["createStage"] = (...args) => this.#writer.createStage(...args);
  removeStage: BackupWriter["removeStage"] = (...args) => this.#writer.removeStage(...args);
  writtenMiB: BackupWriter["writtenMiB"] = (...args) => this.#writer.writtenMiB(...args);
  stagedMiB: BackupWriter["stagedMiB"] = (...args) => this.#writer.stagedMiB(...args);
  discardStages: BackupWriter["discardStages"] = (...args) => this.#writer.discardStages(...args);
  saveState: BackupWriter["saveState"] = (...args) => this.#writer.saveState(...args);
  finish: BackupWriter["finish"] = (...args) => this.#writer.finish(...args);
  recordTest: BackupWriter["recordTest"] = (...args) => this.#writer.recordTest(...args);

  hold: BackupHolds["hold"] = (...args) => this.#holds.hold(...args);
  requireUnprotected: BackupHolds["requireUnprotected"] = (backup) => this.#holds.requireUnprotected(backup);
  fold: BackupFolding["fold"] = (...args) => this.#folding.fold(...args);
  finishFold: BackupFolding["finishFold"] = (...args) => this.#folding.finishFold(...args);
  isInUse: BackupFolding["isInUse"] = (...args) => this.#folding.isInUse(...args);

  delete: BackupRemoval["delete"] = (backup, mode) =>
    this.#manifestLocks.run(backup.vm, () => this.#removal.delete(backup, mode));
  expire: BackupRemoval["expire"] = (backup) =>
    this.#manifestLocks.run(backup.vm, () => this.#removal.expire(backup));
  sweep: BackupRemoval["sweep"] = (...args) => this.#removal.sweep(...args);
  discard: BackupRemoval["discard"] = (...args) => this.#removal.discard(...args);
}
