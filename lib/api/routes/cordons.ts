// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import type { Peer } from "../../cluster/members/ports.ts";
import type { Cordon, HostSettings } from "../../model/cluster/host_settings.ts";
import type { Mode } from "../../model/dry_run.ts";
import { VirtxError } from "../../model/error.ts";
import { unknownHost } from "../../model/error_texts.ts";
import { mention, msg, safe } from "../../model/message.ts";
import type { Clock } from "../../std/clock.ts";
import { listed } from "../../std/listed.ts";
import * as z from "../../wire/zod.ts";
import { addObjectChange } from "../pipeline/object_change.ts";
import type { Endpoints } from "../pipeline/endpoints.ts";
import type { SchedulingUseCases } from "./placement.ts";

const CordonOptionsSchema = z.strictObject({
  reason: z.string().max(200).refine((text) => !/\p{Cc}/u.test(text), "must be one line of text").default("")
    .openapi({
      description: "A note for other administrators",
    }),
}).openapi("CordonOptions");

interface CordonServices {
  readonly endpoints: Endpoints;
  readonly inventory: Pick<Inventory, "host" | "hosts">;
  readonly peerOf: (host: string) => Peer | undefined;
  readonly hostUuid: string;
  readonly clock: Clock;
}

/** Operations that close a host to new VMs, and open it again. Any host answers them. */
export function addCordonOperations(
  { endpoints, inventory, peerOf, clock }: CordonServices,
  { hostSettings }: SchedulingUseCases,
): void {
  const shared = {
    path: "/hosts/{uuid}/cordon",
    tag: "Hosts",
    kind: hostSettings.kind,
    failures: ["not_found", "conflict", "storage", "unavailable", "timeout"],
  } as const;
  const nameOf = (host: string, verb: string): string => {
    const name = inventory.host(host)?.def.name;
    if (name === undefined) throw unknownHost(msg`${safe(verb)} host ${host}`);
    return name;
  };
  const isPrototype = (host: string): boolean => peerOf(host)?.prototype ?? false;
  const store = (host: string, cordon: Cordon | undefined, mode: Mode): Promise<HostSettings> =>
    endpoints.onStorage(
      msg`change the settings of a host`,
      () => hostSettings.change(host, (now) => ({ ...now, cordon }), mode),
    );

  addObjectChange(endpoints, {
    ...shared,
    id: "HostCordon",
    method: "put",
    summary: "Close a host to new VMs",
    description: "It keeps and starts the VMs that it has, but no VM is created there or migrated to it. " +
      "A failover uses it only if no other host can take the VM. This lasts until HostUncordon.",
    body: { schema: CordonOptionsSchema, optional: true, example: { reason: "to be retired" } },
  }, async ({ uuid, body: { reason } }, mode, by) => {
    const name = nameOf(uuid, "cordon");
    if (isPrototype(uuid)) {
      throw new VirtxError(
        "conflict",
        msg`Cannot cordon host "${mention.host(name, uuid)}": it runs openSUSE/virtx, which knows no cordons`,
      );
    }
    await store(uuid, { reason, by, since: clock() }, mode);
    const prototypes = [...inventory.hosts()].filter(({ uuid }) => isPrototype(uuid));
    if (prototypes.length === 0) return undefined;
    const names = listed(prototypes.map(({ def }) => def.name).sort());
    return `requests to ${names} may still choose host "${name}", because openSUSE/virtx knows no cordons`;
  });

  addObjectChange(endpoints, {
    ...shared,
    id: "HostUncordon",
    method: "delete",
    summary: "Open a cordoned host to new VMs again",
  }, async ({ uuid }, mode) => {
    const host = mention.host(nameOf(uuid, "uncordon"), uuid);
    const { maintenance } = await store(uuid, undefined, mode);
    return maintenance &&
      msg`host "${host}" is still in maintenance; run [virtx host resume ${host}]`;
  });
}
