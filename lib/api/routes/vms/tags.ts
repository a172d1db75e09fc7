// SPDX-License-Identifier: GPL-2.0-or-later
import { type FieldIssue, fieldIssue, VirtxError } from "../../../model/error.ts";
import { allWarnings, msg } from "../../../model/message.ts";
import { unknownVm } from "../../../model/error_texts.ts";
import { CUSTOM_FIELDS_MAX } from "../../../model/limits.ts";
import type { Vmdef, VmUpdateOptions } from "../../../model/vm.ts";
import { isSameData } from "../../../std/json.ts";
import { KeyedMutex } from "../../../std/mutex.ts";
import type { ChangeOutcome, Consent, VmUseCases } from "../../../vm/interfaces/use_cases.ts";
import { definitionTag } from "../../../vm/local/definition_tag.ts";
import type { OperationControl } from "../../../vm/operations/operation_handle.ts";
import { text } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import type { Inventory, VmEntry } from "../../../cluster/inventory/inventory.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import type { Tracking } from "../../pipeline/tracking.ts";
import { CustomField } from "../../schema/vms.ts";
import { respondChanged } from "./vms.ts";

interface TagServices {
  readonly endpoints: Endpoints;
  readonly tracking: Tracking;
  readonly vms: VmUseCases;
  readonly inventory: Inventory;
  readonly definitionOf: (vm: VmEntry) => Promise<Vmdef>;
}

/** How often the definition is read again because an update got in between. */
const RETRIES = 3;

const TagChangeSchema = z.strictObject({
  set: z.array(CustomField).max(CUSTOM_FIELDS_MAX).optional().openapi({
    description: "Each is added, or replaces the tag of that name",
  }),
  remove: z.array(text("The name of a tag, which the VM need not have")).max(CUSTOM_FIELDS_MAX).optional(),
}).openapi("TagChange");
type TagChange = z.output<typeof TagChangeSchema>;

function checkTagChange({ set = [], remove = [] }: TagChange): FieldIssue[] {
  return set.flatMap(({ name }, at) => {
    const field = `set[${at}].name`;
    if (remove.includes(name)) return fieldIssue(field, msg`cannot be both set and removed`);
    return set.findIndex((other) => other.name === name) < at ? fieldIssue(field, msg`is given twice`) : [];
  });
}

function updateFor(def: Vmdef, { set = [], remove = [] }: TagChange): VmUpdateOptions {
  const values = new Map([...def.custom, ...set].map(({ name, value = "" }) => [name, value]));
  for (const name of remove) values.delete(name);
  const custom = Array.from(values, ([name, value]) => ({ name, value }));
  // Tags take effect at once anyway, and this mode never touches a guest.
  return { vmdef: { ...def, custom }, deletestorage: false, apply: "next" };
}

/** Changes tags without the rest of the definition, so that one request fits every VM of a batch. */
export function addTagOperation({ endpoints, tracking, vms, inventory, definitionOf }: TagServices): void {
  const turns = new KeyedMutex();
  const retag = async (
    uuid: string,
    change: TagChange,
    consent: Consent,
    control: OperationControl,
  ): Promise<ChangeOutcome> => {
    for (let left = RETRIES;; left--) {
      const { def } = await vms.get(uuid);
      const update = updateFor(def, change);
      if (isSameData(update.vmdef.custom, def.custom)) return {};
      try {
        return await vms.update(uuid, { ...update, consent }, control, (tag) => tag === definitionTag(def));
      } catch (error) {
        if (left === 0 || !(error instanceof VirtxError) || error.kind !== "stale") throw error;
      }
    }
  };

  endpoints.add({
    id: "VmTag",
    access: "operator",
    method: "post",
    path: "/vms/{uuid}/tags",
    tag: "VMs",
    summary: "Set and remove tags of a VM",
    description:
      "Its other custom fields stay. The result is checked like a VmUpdate. The VM may be running.",
    body: {
      schema: TagChangeSchema,
      rules: checkTagChange,
      example: { set: [{ name: "env", value: "prod" }], remove: ["trial"] },
    },
    answers: { 204: { description: "Done", headers: { Warning: "What may surprise" } } },
    at: "vm",
    tracked: true,
    timeoutClass: "storage",
    failures: ["stale", "cancelled", "conflict", "refused", "unavailable", "timeout", "storage"],
    async performs({ uuid, body }) {
      const vm = inventory.vm(uuid);
      if (vm === undefined) throw unknownVm(uuid, "tag");
      return { update: updateFor(await definitionOf(vm), body) };
    },
    async dryRun({ uuid, body }) {
      const { def } = await vms.get(uuid);
      const update = updateFor(def, body);
      if (isSameData(update.vmdef.custom, def.custom)) return undefined;
      return allWarnings((await vms.check.update(uuid, update)).warnings ?? []);
    },
  }, (input) => {
    // The request names the tags that it removes.
    const consent = input.consent === "none" ? "removals" : input.consent;
    return tracking.answer(input, {
      run: (uuid, control) => turns.run(uuid, () => retag(uuid, input.body, consent, control)),
      needsStorage: true,
      answer: (outcome) => respondChanged(outcome, 204),
    });
  });
}
