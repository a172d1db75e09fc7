// SPDX-License-Identifier: GPL-2.0-or-later
import type { FirewallExplanation } from "../../../model/api.gen.ts";
import { family } from "../../../model/definition/cloud_init.ts";
import { call } from "../../../page/live/calls.ts";
import { countIn, parsed, uuidOf } from "../../../page/objects/values.ts";
import { showForm, showReport } from "../../../page/parts/form_dialog.tsx";
import type { Offer } from "../../../page/parts/list.tsx";
import { maySee } from "../../../page/parts/sections.ts";
import { Badge, capitalised } from "../../../page/parts/states.tsx";
import { VERDICT_WORDS } from "../model/rules.ts";
import { VmField } from "../../../page/widgets/vms.tsx";
import { hasPorts } from "./rule_row.ts";
import { PROTOCOL_CHOICES } from "./rule_rows.tsx";
import { advised } from "../../../page/parts/advice.tsx";

const TONES = { allow: "good", drop: "bad", reject: "bad", unknown: "warn" } as const;

export const EXPLAIN: Offer = {
  label: "Explain a connection",
  get may() {
    return maySee({ needs: "all VMs" });
  },
  run() {
    const field = { hint: "A VM or an IP address", widget: VmField, isRequired: true, isHalf: true };
    showForm({
      title: "Explain a connection",
      action: "Explain",
      skipsDryRun: true,
      initial: { from: "", to: "", protocol: "tcp", port: "" },
      fields: ({ protocol }) => [
        { key: "from", label: "Source", ...field },
        { key: "to", label: "Destination", ...field },
        {
          key: "protocol",
          label: "Protocol",
          isHalf: true,
          options: PROTOCOL_CHOICES.filter(([name]) => name !== "any"),
        },
        hasPorts(protocol) && { key: "port", label: "Port", isRequired: true, isHalf: true },
      ],
      plan(values) {
        const end = (key: "from" | "to"): string =>
          parsed(values, key, (text) => family(text) !== 0 ? text : uuidOf(text, "VM")) ?? "";
        const port = countIn(values, "port");
        return {
          call: call("GET /firewall-explanation", {
            query: {
              from: end("from"),
              to: end("to"),
              protocol: values.protocol,
              ...port !== undefined && { port },
            },
          }),
          words: ["firewall", "explain", values.from, values.to, serviceText(values)],
          effects: ["The hosts are asked for the rules in force. No packet is sent."],
          done: "",
        };
      },
      after: ({ result }, values) =>
        showPaths(`${values.from} to ${values.to}, ${serviceText(values)}`, result),
    });
  },
};

function serviceText({ protocol, port }: { readonly protocol: string; readonly port: string }): string {
  return port ? `${protocol}:${port}` : protocol;
}

function showPaths(title: string, { paths }: FirewallExplanation): void {
  showReport(
    title,
    paths.map(({ family, source, destination, verdict, steps }, at) => (
      <section key={at}>
        <h3>
          {family.replace("ip", "IP")}
          {source && destination && `, ${source} to ${destination}`}: {VERDICT_WORDS[verdict]}
        </h3>
        <ul class="steps">
          {steps.map(({ stage, verdict, reason }) => (
            <li key={stage}>
              <p>{advised(reason)}</p>
              <Badge tone={TONES[verdict]} text={capitalised(VERDICT_WORDS[verdict])} />
            </li>
          ))}
        </ul>
      </section>
    )),
  );
}
