// SPDX-License-Identifier: GPL-2.0-or-later
import type { Snapshot } from "../../model/api.gen.ts";
import { clone } from "../actions/copy_forms.tsx";
import { useListed } from "../live/listed.ts";
import { cluster } from "../live/store.ts";
import type { VmTabProps } from "../parts/feature.ts";
import { browseFiles, whyNoFiles } from "../parts/file_browser.tsx";
import { revert } from "./vm_snapshots.tsx";
import { type FoundPoints, PROTECTED, type RestorePoint, way, WAYS } from "../parts/restore_point.ts";

export function useSnapshotPoints({ vm, isProtected }: VmTabProps): FoundPoints {
  const { value, error } = useListed("GET /vms/{uuid}/snapshots", { uuid: vm.uuid });
  const pointOf = (snapshot: Snapshot): RestorePoint => {
    const { name, taken, description } = snapshot;
    const browse = (): void => browseFiles({ uuid: vm.uuid, vmName: vm.name, kind: "snapshot", name });
    return {
      id: `snapshot ${name}`,
      taken,
      title: `Snapshot “${name}”`,
      place: "With the VM's disks",
      note: description,
      survives: "mistake",
      ways: cluster.mayOperate(vm)
        ? [
          way(WAYS.whole, () => revert(vm, snapshot), isProtected && PROTECTED),
          way(WAYS.copy, () => clone(vm, name)),
          way(WAYS.files, browse, whyNoFiles()),
        ]
        : [],
    };
  };
  return {
    points: value?.items.map(pointOf) ?? [],
    isLoading: !value && !error,
    gaps: error ? [`Its snapshots are left out. ${error}`] : [],
  };
}
