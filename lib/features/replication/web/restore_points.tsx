// SPDX-License-Identifier: GPL-2.0-or-later
/** A VM's replica as a restore point. Only the remote knows its earlier points, and can promote them. */
import type { Remote, Replica } from "../../../model/api.gen.ts";
import { ask } from "../../../page/live/api.ts";
import { useJson } from "../../../page/live/answers.ts";
import { useListed } from "../../../page/live/listed.ts";
import { cluster } from "../../../page/live/store.ts";
import type { VmTabProps } from "../../../page/parts/feature.ts";
import { type FoundPoints, type RestorePoint, way } from "../../../page/parts/restore_point.ts";

export function useReplicaPoints({ vm }: VmTabProps): FoundPoints {
  const isAsked = cluster.may("admin");
  const { value, error } = useListed("GET /replicas", isAsked ? {} : undefined);
  const replica = value?.items.find(({ uuid, role, synced }) =>
    uuid === vm.uuid && role === "source" && synced > 0
  );
  const remotes = useJson("GET /remotes", replica && {}).value?.items;
  return {
    points: replica ? [pointOf(replica, remotes?.find(({ name }) => name === replica.remote))] : [],
    isLoading: isAsked && !value && !error,
    gaps: error ? [`Its replica is left out. ${error}`] : [],
  };
}

function pointOf(
  { remote: name, synced, keep, obstacle }: Replica,
  remote: Remote | undefined,
): RestorePoint {
  const isShared = remote?.peershare === "admin";
  const open = async (): Promise<void> =>
    location.assign(
      isShared
        ? (await ask("POST /remotes/{name}/login", { name, body: {} })).url
        : `https://${remote?.address}/ui/replication/replicas`,
    );
  const hint = isShared
    ? "You are signed in there at once."
    : `You need a login of your own at ${remote?.address}.`;
  return {
    id: `replica ${name}`,
    taken: synced,
    title: "Replica",
    place: `Server ${name}`,
    note: keep > 0 ? "The latest; that server lists the earlier ones" : undefined,
    survives: "server",
    problem: obstacle || undefined,
    directions: (
      <p>
        Only <strong>{name}</strong>{" "}
        can restore it. Shut the VM down here, and choose Promote and a point in time there, under
        Replication. The VM then runs on that server. To take it there as it is now, use Move.
      </p>
    ),
    ways: remote ? [way({ label: `Open ${name}`, hint }, open)] : [],
  };
}
