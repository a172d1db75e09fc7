// SPDX-License-Identifier: GPL-2.0-or-later
import { useEffect, useMemo, useState } from "preact/hooks";
import { ask } from "./api.ts";
import { cluster } from "./store.ts";

/**
 * Returns a test of whether a VM is known to have deletion protection. Only its host can tell, so just the
 * VMs that are tested are read, one at a time.
 * @param list they are read again when this changes
 */
export function useProtection(list: unknown): (uuid: string) => boolean {
  const [known, setKnown] = useState<Readonly<Record<string, boolean>>>({});
  const round = useMemo(
    () => ({ asked: new Set<string>(), queue: Promise.resolve(), ended: new AbortController() }),
    [list],
  );
  useEffect(() => () => round.ended.abort(), [round]);
  const read = async (uuid: string): Promise<void> => {
    const { def } = await ask("GET /vms/{uuid}", { uuid, signal: round.ended.signal });
    const isOn = !!def.deletion_protection;
    setKnown((old) => isOn === !!old[uuid] ? old : { ...old, [uuid]: isOn });
  };
  return (uuid) => {
    const vm = cluster.vms.get(uuid);
    if (!vm || !cluster.mayOperate(vm) || !cluster.answers(vm.host)) return false;
    // After a failure, the dry run of the form still tells.
    if (!round.asked.has(uuid)) round.queue = round.queue.then(() => read(uuid)).catch(() => {});
    round.asked.add(uuid);
    return !!known[uuid];
  };
}
