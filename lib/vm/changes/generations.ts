// SPDX-License-Identifier: GPL-2.0-or-later
import { Buffer } from "node:buffer";
import { tpmOf } from "../../domain_xml/copies/left_behind.ts";
import { ignoring } from "../../model/error.ts";
import { undoCommand } from "../../model/storage/trash.ts";
import { type MessageLike, msg, safe } from "../../model/message.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { type MachineState, partsOf } from "../../storage/state_copies.ts";
import { STATE_PARTS, statePartAt, TPM_PARTS } from "../../storage/state_files.ts";
import type { TrashEntry } from "../../storage/trash_entries.ts";

/** A VM by its UUID, and its name for the trash. */
interface Vm {
  readonly vm: string;
  readonly name: string;
}

/**
 * Keeps apart the generations of a VM: a deleted one, and those that backups and the trash bring back with
 * its UUID. UEFI variables and TPM state are found by that UUID, so a new generation takes their place.
 */
export class Generations {
  constructor(private readonly storage: Pick<Storage, "states" | "tpm" | "trash">) {}

  /**
   * Gives a VM that is about to be defined its state. What an earlier generation has left is kept first.
   * @param isRetired see TpmStates.isRetired, as it was before the state was fetched
   * @param from the entry of the trash that the VM comes from
   * @returns where that is kept, if a new entry has it
   */
  async takeOver(
    { vm, name }: Vm,
    state: MachineState,
    { isRetired, from }: { readonly isRetired: boolean; readonly from?: string },
  ): Promise<MessageLike | undefined> {
    const { states } = this.storage;
    await this.#completeLatest(vm, from);
    const id = crypto.randomUUID();
    const copies: string[] = [];
    // Also the parts that the VM inherits: it will change them, and take them along when it is deleted.
    for (const part of STATE_PARTS) {
      const content = state[part];
      if (part !== "uefi" && isRetired) continue;
      const left = await states.present(vm, part);
      // A deletion that keeps some disks leaves the state in place, and also puts it into its entry.
      const isOwn = from !== undefined && (content === undefined || Buffer.compare(left, content) === 0);
      if (left.length > 0 && !isOwn) copies.push(await states.save(vm, id, part, left));
    }
    const kept = await this.#keep({ vm, name }, id, copies);
    await states.install(vm, state, { keepsOld: false });
    return kept && msg`the disks that an earlier deletion of it kept may need ${safe(kept)}`;
  }

  /**
   * Takes care of the copies that a restore from the trash has put back. Those that differ from the VM's
   * state return to the trash, since the restored disks may need them.
   * @returns where they are kept, if any are
   */
  async keepUnused({ vm, name }: Vm, copies: readonly string[]): Promise<MessageLike | undefined> {
    const { states } = this.storage;
    const unused: string[] = [];
    for (const path of copies) {
      const isNeeded = async () => {
        const [[part, content] = []] = partsOf(await states.load(vm, path));
        return part !== undefined && content?.length && !await states.isPresent(vm, part, content);
      };
      // What cannot be decrypted now may be later.
      if (await isNeeded().catch(ignoring("conflict")) ?? true) unused.push(path);
      else await states.remove([path]);
    }
    const kept = await this.#keep({ vm, name }, crypto.randomUUID(), unused);
    return kept && msg`the restored disks may need ${safe(kept)}`;
  }

  /** An entry of 0.3 or before has no copy of the TPM state. The one under the UUID is the latest's. */
  async #completeLatest(vm: string, except: string | undefined): Promise<void> {
    const { states, tpm, trash } = this.storage;
    const { id, info } = latestDeletion(await trash.list(), vm) ?? {};
    const device = tpmOf(vm, info?.xml ?? "");
    if (id === undefined || id === except || info === undefined || device === undefined) return;
    const part = TPM_PARTS[device.version];
    if (info.files.some(({ path }) => statePartAt(path) === part)) return;
    if (info.host !== tpm.host && !await tpm.isMirroredBy(info.host, device)) return;
    const state = await states.present(vm, part);
    if (state.length === 0) return;
    const path = await states.save(vm, id, part, state);
    try {
      await trash.add(id, path).catch(ignoring("not_found"));
    } finally {
      await states.remove([path]);
    }
  }

  /** Moves copies into an entry that does not expire, and describes it. */
  async #keep({ vm, name }: Vm, id: string, copies: readonly string[]): Promise<MessageLike | undefined> {
    if (copies.length === 0) return undefined;
    const { tpm: { host }, trash } = this.storage;
    const { until } = await onStorage(msg`Cannot keep the firmware state of VM "${name}"`, async () => {
      const marked = await Array.fromAsync(copies, async (path) => ({ path, mark: await trash.mark(path) }));
      const files = marked.flatMap(({ path, mark }) => mark ? [{ path, mark }] : []);
      return await trash.put({ id, vm, name, host, xml: undefined, files, now: false, leftover: true });
    });
    const place = until === undefined
      ? msg`are in ${safe(copies.join(", "))}`
      : msg`stay in the trash (${undoCommand(id)} gives them to the VM)`;
    return msg`their own UEFI variables or TPM state, which ${place}`;
  }
}

/** The entry of the last time that a VM was deleted. */
export function latestDeletion(entries: readonly TrashEntry[], vm: string): TrashEntry | undefined {
  return entries.findLast(({ info }) => info?.vm === vm && info.xml !== undefined);
}
