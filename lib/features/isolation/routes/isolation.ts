// SPDX-License-Identifier: GPL-2.0-or-later
import type { RouteContext } from "../../../api/route_context.ts";
import { respondChanged } from "../../../api/routes/vms/vms.ts";
import { respondJson } from "../../../http/respond.ts";
import { VirtxError } from "../../../model/error.ts";
import type { Vmdef } from "../../../model/vm.ts";
import { type ChangeOutcome, type UpdateRequest, withWarning } from "../../../vm/interfaces/use_cases.ts";
import { definitionTag } from "../../../vm/local/definition_tag.ts";
import type { OperationControl } from "../../../vm/operations/operation_handle.ts";
import { int32, text, timestamp } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import type { IsolationStatuses } from "../server/status.ts";
import { allWarnings, mention, type MessageLike, msg, safe } from "../../../model/message.ts";

/** How often the definition is read again because another update got in between. */
const RETRIES = 3;

const VmIsolationSchema = z.object({
  state: z.enum(["connected", "isolated", "leaking"]).openapi({
    description: "leaking: it should be isolated, but a NIC of its guest or its definition can pass traffic",
  }),
  since: timestamp("When it was isolated").optional(),
  leaks: z.array(text("Which NIC can pass traffic, and why")),
  passthrough: int32("How many host devices an isolated VM keeps. Any of them may be a NIC"),
}).openapi("VmIsolation");

const COMMON = { path: "/vms/{uuid}/isolation", tag: "VMs" } as const;

const PASSTHROUGH_WARNING = msg`it keeps its passthrough devices; if one is a NIC, pause or stop the VM`;

const CHANGES = [
  {
    isolated: true,
    id: "VmIsolate",
    method: "post",
    summary: "Isolate a VM from all networks",
    description:
      "Sets the link of each NIC down at once, also of NICs that it gets later. That holds until " +
      "VmReconnect: through restarts, updates, migrations, failovers, reverts and restores in place. The " +
      "definition keeps showing the links that the VM has otherwise. Consoles and the guest agent still work.",
  },
  {
    isolated: false,
    id: "VmReconnect",
    method: "delete",
    summary: "End the isolation of a VM",
    description: "Each NIC gets the link that the definition has for it.",
  },
] as const;

/** Nothing else changes, so whatever else is pending for the guest stays so. */
function updateFor(vmdef: Vmdef, isolated: boolean): UpdateRequest {
  return { vmdef, isolated, deletestorage: false, apply: "next" };
}

export function addIsolationOperations(api: RouteContext, statuses: IsolationStatuses): void {
  const { endpoints, tracking, vms } = api;

  const update = async (
    uuid: string,
    isolated: boolean,
    control: OperationControl,
  ): Promise<ChangeOutcome> => {
    for (let left = RETRIES;; left--) {
      const { def } = await vms.get(uuid);
      try {
        return await vms.update(uuid, updateFor(def, isolated), control, (tag) => tag === definitionTag(def));
      } catch (error) {
        if (left === 0 || !(error instanceof VirtxError) || error.kind !== "stale") throw error;
      }
    }
  };
  const change = async (
    uuid: string,
    isolated: boolean,
    control: OperationControl,
  ): Promise<ChangeOutcome> => {
    const outcome = await update(uuid, isolated, control);
    const { leaks, passthrough } = await statuses.read(uuid);
    if (leaks.length > 0) {
      const what = msg`VM "${
        mention.vm(api.inventory.vm(uuid)?.name ?? uuid, uuid)
      }" is only partly isolated`;
      throw new VirtxError("conflict", msg`${what}: ${safe(leaks.join(", and "))}; pause or stop it`);
    }
    return withWarning(outcome, passthrough > 0 ? PASSTHROUGH_WARNING : undefined);
  };
  /** A NIC without a link is no refusal here, since the run still disconnects the others. */
  const foreseenWarnings = async (uuid: string): Promise<readonly MessageLike[]> => {
    const { leaks, passthrough } = await statuses.foresee(uuid);
    return [
      ...leaks.map((leak) => msg`it will only be partly isolated: ${safe(leak)}`),
      ...passthrough > 0 ? [PASSTHROUGH_WARNING] : [],
    ];
  };

  endpoints.add({
    ...COMMON,
    id: "VmIsolationGet",
    access: "viewer",
    method: "get",
    summary: "Get whether a VM is isolated",
    description: "It is read from libvirt, for the definition and for the guest.",
    answers: { 200: { description: "Its isolation", schema: VmIsolationSchema } },
    at: ({ uuid }) => api.inventory.vm(uuid)?.host,
    failures: ["not_found", "unimplemented", "unavailable", "unreachable", "timeout"],
  }, async ({ uuid }) => respondJson(200, await statuses.read(uuid)));

  for (const { isolated, ...operation } of CHANGES) {
    endpoints.add({
      ...COMMON,
      ...operation,
      access: "operator",
      answers: {
        204: { description: "libvirt has confirmed it", headers: { Warning: "What may surprise" } },
      },
      at: ({ uuid }) => api.inventory.vm(uuid)?.host,
      tracked: true,
      timeoutClass: "storage",
      failures: [
        "not_found",
        "stale",
        "cancelled",
        "conflict",
        "refused",
        "unimplemented",
        "unavailable",
        "timeout",
        "storage",
      ],
      async dryRun({ uuid }) {
        const { warnings } = await vms.check.update(uuid, updateFor((await vms.get(uuid)).def, isolated));
        return allWarnings([...warnings ?? [], ...isolated ? await foreseenWarnings(uuid) : []]);
      },
    }, (input) =>
      tracking.answer(input, {
        run: (uuid, control) => change(uuid, isolated, control),
        needsStorage: true,
        answer: (outcome) => respondChanged(outcome, 204),
      }));
  }
}
