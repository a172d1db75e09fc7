// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../../model/error.ts";
import { msg } from "../../../../model/message.ts";
import type { Tree } from "../../../../posix/tree.ts";
import { decodeManifest } from "../../../../storage/backups/backup_manifest.ts";
import type { BackupPlace } from "../../../../storage/backups/backup_store.ts";
import {
  DAMAGED,
  directoryOf,
  FETCHED,
  MANIFEST,
  MANIFEST_MAX_BYTES,
  rootIn,
} from "../../../../storage/backups/layout.ts";
import { matchesChecksums, SUMS } from "../../../../storage/backups/checksums.ts";
import { refitTpmState, STORED_TPM_FILES, type TpmSealer } from "../../../../storage/backups/tpm_files.ts";
import { makeForGuests } from "../../../../storage/image_files.ts";
import { PRIVATE_FILE } from "../../../../storage/work_directories.ts";

interface Arrival {
  /** The ID of a damaged backup that is there. */
  readonly replaced: string | undefined;
  /** See {@link FETCHED}. */
  readonly origin: string;
  /** The plain form of its TPM state, if that is sealed. */
  readonly tpmState: Uint8Array<ArrayBuffer> | undefined;
}

/** Where restic restores backups before they move into their pool. A repository's content is untrusted. */
export class Staging {
  readonly #tree: Tree;
  readonly #host: string;
  readonly #tpm: TpmSealer;
  readonly #open = new Set<string>();

  /** @param tree /vms/ds */
  constructor(tree: Tree, host: string, tpm: TpmSealer) {
    this.#tree = tree;
    this.#host = host;
    this.#tpm = tpm;
  }

  /** An empty directory in a pool, until it is disposed. Removes those that a crash has left there. */
  async open(pool: string): Promise<AsyncDisposable & { readonly name: string }> {
    const own = `${rootIn(pool)}/fetch-${this.#host}`, name = `${own}/${crypto.randomUUID()}`;
    await makeForGuests(this.#tree, own);
    const remove = (name: string): Promise<void> => this.#remove(name).catch(() => {}); // the next fetch retries
    for (const id of await this.#tree.directories(own)) {
      if (!this.#open.has(`${own}/${id}`)) await remove(`${own}/${id}`);
    }
    this.#open.add(name);
    await this.#tree.make(name, 0o700);
    return { name, [Symbol.asyncDispose]: () => remove(name).finally(() => this.#open.delete(name)) };
  }

  /** Checks a restored backup and moves it into place, its manifest last. */
  async install(
    from: string,
    place: BackupPlace,
    { replaced, origin, tpmState }: Arrival,
    signal?: AbortSignal,
  ): Promise<void> {
    const tree = this.#tree, { files } = tree, to = directoryOf(place);
    const names = (await tree.missing(from)).length > 0 ? [] : await files.names(tree.at(from));
    const content = names.includes(MANIFEST) &&
      await files.read(tree.at(`${from}/${MANIFEST}`), MANIFEST_MAX_BYTES);
    const manifest = content ? decodeManifest(content) : "damaged";
    const damaged = (name: string): VirtxError =>
      new VirtxError("conflict", msg`${name} of backup ${place.name} is missing or damaged in the target`);
    if (manifest === "damaged") throw damaged(MANIFEST);
    if (manifest === undefined) {
      throw new VirtxError("conflict", msg`it was created by a newer version of virtxd`);
    }
    if ((replaced ?? manifest.id) !== manifest.id) {
      throw new VirtxError("conflict", msg`the pool has another backup named ${place.name}`);
    }
    for (const [name, checksum] of Object.entries(manifest.checksums ?? {})) {
      if (!await matchesChecksums(files, tree.at(`${from}/${name}`), checksum, { signal })) {
        throw damaged(name);
      }
    }
    await refitTpmState({ files, tpm: this.#tpm }, { directory: tree.at(from), manifest }, place, tpmState);
    const ready = await files.names(tree.at(from));
    await makeForGuests(tree, to);
    if (replaced === undefined) {
      await files.write(tree.at(`${to}/${FETCHED}`), new TextEncoder().encode(origin), PRIVATE_FILE);
    }
    for (const name of [...ready.filter((name) => name !== MANIFEST), MANIFEST]) {
      const file = tree.at(`${from}/${name}`);
      await files.setAccess(file, PRIVATE_FILE, undefined);
      await files.sync(file);
      await files.rename(file, tree.at(`${to}/${name}`));
      await files.unlink(tree.at(`${to}/${name}${DAMAGED}`));
      await files.syncDirectory(tree.at(to));
    }
    // The backup that was there may have had its TPM state in the other form.
    for (const name of replaced ? STORED_TPM_FILES.filter((name) => !ready.includes(name)) : []) {
      for (const suffix of ["", SUMS, DAMAGED]) await files.unlink(tree.at(`${to}/${name}${suffix}`));
    }
  }

  async #remove(directory: string): Promise<void> {
    const { files } = this.#tree, path = this.#tree.at(directory);
    for (const name of await this.#tree.directories(directory)) await this.#remove(`${directory}/${name}`);
    for (const name of await files.names(path)) await files.unlink(`${path}/${name}`);
    await files.rmdirIfEmpty(path);
  }
}
