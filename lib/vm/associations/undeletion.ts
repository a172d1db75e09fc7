// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect } from "../../diagnostics/defect.ts";
import { copyNotes } from "../../model/definition/second_vm.ts";
import type { Effect } from "../../model/effect.ts";
import { errorDetail } from "../../model/error.ts";
import { messageAt, type MessageLike, msg, safe } from "../../model/message.ts";
import type { VmHooks, VmSubject } from "../interfaces/hooks.ts";
import { reportEffects } from "../operations/effect_reports.ts";
import type { VmAssociations } from "./associations.ts";
import { type Succession, succession } from "./succession.ts";

export interface UndeletionOptions {
  readonly associations: VmAssociations;
  readonly hooks: Pick<VmHooks, "networks">;
}

/** What a VM regains and loses when it leaves the trash. Under another name or UUID, it is a copy. */
export function undeletion(
  { associations, hooks }: UndeletionOptions,
  deleted: VmSubject,
  vm: VmSubject,
): Succession {
  const isCopy = vm.uuid !== deleted.uuid || vm.def.name !== deleted.def.name;
  const { check, before, after } = succession(associations, deleted, vm, isCopy);
  const notes = async (): Promise<readonly MessageLike[]> => [
    ...await networkWarnings(hooks, vm),
    ...isCopy ? copyNotes(deleted.def, vm.def).map(safe) : [],
  ];
  const change = { uuid: vm.uuid, before: undefined, after: vm.def };
  let effects: readonly Effect[] = [];
  return {
    async check() {
      await associations.effectsOf(change);
      return [...await notes(), ...await check()];
    },
    async before() {
      effects = await associations.effectsOf(change);
      await before();
    },
    async after() {
      reportEffects(effects);
      return [...await notes(), ...await after()];
    },
  };
}

/** A lost address or network is no reason to refuse: the disks would expire in the trash. */
async function networkWarnings(
  { networks }: UndeletionOptions["hooks"],
  { uuid, def }: VmSubject,
): Promise<readonly MessageLike[]> {
  try {
    return (await networks?.obstacles(uuid, def, undefined, true) ?? []).map((obstacle) =>
      msg`it cannot start: ${messageAt(obstacle, "message")}; change its NIC with [virtx vm update --net]`
    );
  } catch (error) {
    if (isDefect(error)) throw error;
    return [msg`cannot tell whether its addresses are free: ${errorDetail(error)}`];
  }
}
