// SPDX-License-Identifier: GPL-2.0-or-later
import { text } from "../../wire/fields.ts";
import { MessageListFieldsSchema } from "../../wire/message_fields.ts";
import * as z from "../../wire/zod.ts";

/** The answer of VmModernize. */
export const ModernizationSchema = z.object({
  steps: z.array(z.object({
    name: text(
      "kvm, uefi_variables, balloon, agent_channel, tablet, rng, pci_slots, genid or screen. " +
        "Later versions have more",
    ),
    what: text("What it does, in words"),
  })).openapi({ description: "None if the VM is up to date" }),
  obstacles: z.array(text("Why the steps cannot be taken now")),
  obstacles_fields: MessageListFieldsSchema,
  warnings: z.array(text("What no step can change")),
  warnings_fields: MessageListFieldsSchema,
}).openapi("Modernization");
