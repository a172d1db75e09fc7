// SPDX-License-Identifier: GPL-2.0-or-later
import { ACTIONS } from "../../../page/actions/actions.tsx";
import { isOff } from "../../../page/actions/definitions.ts";
import { call } from "../../../page/live/calls.ts";
import type { VmRow } from "../../../page/live/messages.ts";
import { vmWords } from "../../../page/parts/command_line.tsx";
import { flags } from "../../../page/parts/flags.ts";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import type { RemedyControls } from "../../../page/parts/remedy_control.ts";
import { form, onVm, rowButton, screen } from "../../../page/remedies/kinds.ts";
import { ADD_NETWORK } from "./networks.tsx";

export const REMEDIES: RemedyControls = {
  "firewall list": screen("Firewall", "networks/firewall"),
  "firewall update": rowButton("Edit group", "networks/firewall", "Edit"),
  "network adopt": onVm("Adopt NICs", ACTIONS.edit, adopt),
  "network check": rowButton("Check network", "networks/list", "Check"),
  "network create": form(ADD_NETWORK),
  "network list": screen("Networks", "networks/list"),
  "network update": rowButton("Edit network", "networks/list", "Edit"),
};

function adopt(vm: VmRow): void {
  const { uuid, name } = vm;
  showForm({
    title: `Adopt the NICs of ${name}`,
    action: "Adopt",
    initial: { guard: true as boolean },
    fields: () => [{
      key: "guard",
      label: "Anti-spoofing",
      hint: "Turn it off for a guest that bridges others.",
    }],
    plan: ({ guard }) => ({
      call: call("POST /vms/{uuid}/adopt-nics", { uuid, body: { guard } }),
      words: ["network", "adopt", ...vmWords([vm]), ...flags({ "no-guard": !guard })],
      effects: [
        "Each NIC on a plain bridge moves to a managed network on that bridge, which is created if needed.",
        "The guest stays on its LAN, and its firewall groups apply.",
        !isOff(uuid) && "This takes effect at its next start.",
      ],
      done: `The NICs of ${name} were adopted.`,
    }),
  });
}
