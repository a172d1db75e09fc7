// SPDX-License-Identifier: GPL-2.0-or-later
import { Buffer } from "node:buffer";
import type { Tpm } from "../domain_xml/copies/left_behind.ts";
import { isDrill } from "../model/storage/drill.ts";
import { VirtxError } from "../model/error.ts";
import { msg, safe } from "../model/message.ts";
import { isUuid } from "../model/uuid.ts";
import { AtomicDirectory } from "../posix/atomic_directory.ts";
import { parentOf } from "../posix/files.ts";
import { LocalFiles } from "../posix/local_files.ts";
import { onStorage } from "../posix/storage_error.ts";
import type { Tree } from "../posix/tree.ts";
import { unlessMissing } from "../posix/unless_missing.ts";
import { KeyedMutex } from "../std/mutex.ts";
import { PRIVATE_FILE } from "./work_directories.ts";

const LOCAL_ROOT = "/var/lib/libvirt/swtpm", SHARED_DIRECTORY = ".virtxd/tpm";
const LOCAL_FILES = { "2.0": "tpm2/tpm2-00.permall", "1.2": "tpm1.2/tpm-00.permall" } as const;
/** A full TPM has under 200 KiB. */
const STATE_MAX_BYTES = 4 << 20;
/** How an encrypted copy begins. swtpm's own files begin with a small version number. */
const OPENING_BRACE = 0x7b;

/** Protects the copies on shared storage. `decrypt` returns undefined if a copy does not fit key or VM. */
export interface TpmCipher {
  encrypt(vm: string, state: Uint8Array): Promise<Uint8Array<ArrayBuffer>>;
  decrypt(vm: string, stored: Uint8Array<ArrayBuffer>): Promise<Uint8Array<ArrayBuffer> | undefined>;
}

/** A copy on shared storage. */
interface Copy {
  readonly name: string;
  readonly epoch: number;
  readonly host: string;
}

/**
 * The state of emulated TPMs. swtpm keeps it on the VM's host, which mirrors it to shared storage for the
 * next host. Each new host writes under a higher epoch, so a late write of a fenced host replaces nothing.
 * The methods do nothing for a VM without a TPM.
 */
export class TpmStates {
  /** Set in a secured cluster. */
  cipher: TpmCipher | undefined;
  /** Whether every host can read encrypted state in a backup. */
  mayEncryptBackups: () => boolean = () => false;
  readonly #local = new LocalFiles();
  readonly #turns = new KeyedMutex();

  /** @param tree /vms */
  constructor(
    private readonly tree: Tree,
    readonly host: string,
    private readonly root: string = LOCAL_ROOT,
  ) {}

  /** swtpm's file. It is replaced atomically at each change. */
  path({ vm, version }: Tpm): string {
    return `${this.root}/${vm}/${LOCAL_FILES[version]}`;
  }

  /** The state that the VM would start with here. Undefined if it has never run. */
  async read(tpm: Tpm | undefined): Promise<Uint8Array<ArrayBuffer> | undefined> {
    if (tpm === undefined) return undefined;
    const local = await this.#local.read(this.path(tpm), STATE_MAX_BYTES);
    return local?.length ? local : await this.#readCopy(tpm, (await this.#copies(tpm))[0]);
  }

  /**
   * Mirrors the local state.
   * @param isOwn asked once the epoch is chosen, so that it cannot exceed that of a later host
   * @returns false if the VM is another host's
   */
  async publish(tpm: Tpm | undefined, isOwn?: () => Promise<boolean>): Promise<boolean> {
    return await this.#withFile(tpm, async (tpm, path) => {
      const state = await this.#local.read(path, STATE_MAX_BYTES);
      if (!state?.length) return true;
      const stored = await this.seal(tpm.vm, state);
      const [last, ...older] = await this.#copies(tpm), isMine = last?.host === this.host;
      if (isOwn && !await isOwn()) return false;
      const name = isMine ? last.name : `${(last?.epoch ?? 0) + 1}_${this.host}_${tpm.version}`;
      await this.#directory(tpm).write(name, () => stored, PRIVATE_FILE);
      if (!isMine) { for (const { name } of older) await this.#directory(tpm).remove(name); }
      return true;
    }) ?? true;
  }

  /**
   * Takes the mirrored state for a VM that has no guest here.
   * @param when `arriving`: the VM was elsewhere, so local state is left from an earlier stay
   */
  async fetch(tpm: Tpm | undefined, when: "arriving" | "missing"): Promise<void> {
    await this.#withFile(tpm, async (tpm, path) => {
      // swtpm does not sync, so a power failure can leave an empty file.
      const exists = Boolean((await this.#local.lstat(path))?.size);
      if (exists && when === "missing") return;
      await this.#deleted.remove(tpm.vm);
      const [last] = await this.#copies(tpm);
      const state = exists && last?.host === this.host ? undefined : await this.#readCopy(tpm, last);
      if (state) await this.#write(path, state);
    });
  }

  /**
   * Gives a VM that is off the state from a backup or the trash.
   * @param state empty for a new TPM
   * @param keepsOld false if the caller has a copy of the present state
   */
  async install(tpm: Tpm | undefined, state: Uint8Array<ArrayBuffer>, keepsOld = true): Promise<void> {
    await this.#withFile(tpm, async (tpm, path) => {
      if (state.length > 0) return await this.#write(path, state, keepsOld);
      for (const { name } of await this.#copies(tpm)) await this.#directory(tpm).remove(name);
      if (keepsOld) await this.#keepOld(path, await this.#local.read(path, STATE_MAX_BYTES));
      await this.#local.unlink(path);
    });
  }

  /** State in the form in which shared storage may hold it. */
  async seal(vm: string, state: Uint8Array<ArrayBuffer>): Promise<Uint8Array<ArrayBuffer>> {
    return await this.cipher?.encrypt(vm, state) ?? state;
  }

  /** Whether {@link seal} encrypts, which it does in a secured cluster. */
  get encrypts(): boolean {
    return this.cipher !== undefined;
  }

  /** The reverse of {@link seal}. @throws VirtxError conflict: it does not fit the key or the VM */
  async unseal(vm: string, stored: Uint8Array<ArrayBuffer>): Promise<Uint8Array<ArrayBuffer>> {
    const state = await this.#opened(vm, stored);
    if (state) return state;
    throw new VirtxError("conflict", msg`it is damaged, or encrypted with a key that this cluster lacks`);
  }

  /** Whether the state under this UUID is that of a VM in the trash, and goes with it. */
  async isRetired(vm: string): Promise<boolean> {
    return await onStorage(
      msg`Cannot read the TPM state of VM ${vm}`,
      async () => await this.#deleted.read(vm, STATE_MAX_BYTES) !== undefined,
    );
  }

  /** Whether the VM's previous host has mirrored the state. 0.2.0 has left no mirrors. */
  async isMirroredBy(host: string, tpm: Tpm | undefined): Promise<boolean> {
    const copies = await this.#withFile(tpm, (tpm) => this.#copies(tpm));
    return copies?.some((copy, at) => copy.host === host && (at === 0 || copies[0]?.host === this.host)) ??
      false;
  }

  /** Decides about the state of a deleted VM: it stays, goes when the VM leaves the trash, or goes now. */
  async retire(tpm: Tpm | undefined, until: "forever" | "trash" | "now"): Promise<void> {
    await this.#withFile(tpm, async ({ vm }) => {
      if (until === "now") await this.#forget(vm, this.host);
      else if (until === "forever") await this.#deleted.remove(vm);
      else await this.#deleted.write(vm, () => new TextEncoder().encode(this.host));
    });
  }

  /** Removes the state of deleted VMs. @param gone picks those that neither exist nor are in the trash */
  async sweep(gone: (vms: readonly string[]) => Promise<readonly string[]>): Promise<void> {
    const vms = (await this.#deleted.names()).filter(isUuid);
    for (const vm of vms.length > 0 ? await gone(vms) : []) {
      await this.#turns.run(vm, async () => {
        const host = await this.#deleted.read(vm, STATE_MAX_BYTES); // a restore removes it first
        if (host) await this.#forget(vm, new TextDecoder().decode(host));
      });
    }
  }

  /** Removes the local state of a restore drill. */
  async dropDrill(uuid: string): Promise<void> {
    if (isDrill(uuid)) await unlessMissing(Deno.remove(`${this.root}/${uuid}`, { recursive: true }));
  }

  /** @param host the VM's last one. The marker stays until that has removed its local state */
  async #forget(vm: string, host: string): Promise<void> {
    const directory = this.#directory({ vm });
    for (const name of await directory.names()) await directory.remove(name);
    await this.tree.files.rmdirIfEmpty(this.tree.at(`${SHARED_DIRECTORY}/${vm}`));
    await unlessMissing(Deno.remove(`${this.root}/${vm}`, { recursive: true }));
    if (host === this.host) await this.#deleted.remove(vm);
  }

  async #withFile<T>(
    tpm: Tpm | undefined,
    task: (tpm: Tpm, path: string) => Promise<T>,
  ): Promise<T | undefined> {
    if (tpm === undefined) return undefined;
    const path = this.path(tpm);
    return await onStorage(
      msg`Cannot copy the TPM state of VM ${tpm.vm}`,
      () => this.#turns.run(tpm.vm, () => task(tpm, path)),
    );
  }

  /** libvirt sets the owner at the start. */
  async #write(path: string, state: Uint8Array<ArrayBuffer>, keepsOld = true): Promise<void> {
    const files = this.#local, directory = parentOf(path), old = await files.read(path, STATE_MAX_BYTES);
    if (old && Buffer.compare(state, old) === 0) return;
    for (const one of [this.root, parentOf(directory), directory]) {
      if (await files.mkdir(one, 0o711)) await files.setAccess(one, 0o711, undefined); // despite the umask
    }
    if (keepsOld) await this.#keepOld(path, old);
    await files.write(`${directory}.new`, state, PRIVATE_FILE);
    await files.rename(`${directory}.new`, path);
    await files.syncDirectory(directory);
  }

  /** Replaced state may hold the only key of a disk. */
  async #keepOld(path: string, old: Uint8Array<ArrayBuffer> | undefined): Promise<void> {
    const kept = `${parentOf(path)}.replaced-${crypto.randomUUID().slice(0, 8)}`;
    if (old) await this.#local.write(kept, old, PRIVATE_FILE);
  }

  async #opened(vm: string, stored: Uint8Array<ArrayBuffer>): Promise<Uint8Array<ArrayBuffer> | undefined> {
    return stored[0] === OPENING_BRACE ? await this.cipher?.decrypt(vm, stored) : stored;
  }

  /** The latest first. */
  async #copies(tpm: Tpm): Promise<readonly Copy[]> {
    return (await this.#directory(tpm).names()).flatMap((name) => {
      const [, epoch, host, version] = /^(\d{1,15})_([^_]+)_(.+)$/.exec(name) ?? [];
      return host && version === tpm.version ? [{ name, epoch: Number(epoch), host }] : [];
    }).sort((a, b) => b.epoch - a.epoch);
  }

  async #readCopy(tpm: Tpm, copy: Copy | undefined): Promise<Uint8Array<ArrayBuffer> | undefined> {
    const stored = copy && await this.#directory(tpm).read(copy.name, STATE_MAX_BYTES);
    if (stored === undefined) return undefined;
    const state = await this.#opened(tpm.vm, stored);
    if (state) return state;
    throw new VirtxError(
      "conflict",
      msg`/vms/${
        safe(SHARED_DIRECTORY)
      }/${tpm.vm} is damaged, or encrypted with a key that this cluster lacks;
        move it away to go on without it, then restore a backup`,
    );
  }

  get #deleted(): AtomicDirectory {
    return this.#directory({ vm: "deleted" });
  }

  #directory(tpm: Pick<Tpm, "vm">): AtomicDirectory {
    return new AtomicDirectory({ tree: this.tree, directory: `${SHARED_DIRECTORY}/${tpm.vm}` });
  }
}
