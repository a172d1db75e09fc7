// SPDX-License-Identifier: GPL-2.0-or-later
import type { FirewallExplanation } from "../../../model/api.gen.ts";
import { family } from "../../../model/definition/cloud_init.ts";
import { call } from "../../../page/live/calls.ts";
import { parsed } from "../../../page/objects/values.ts";
import { showForm, showReport } from "../../../page/parts/form_dialog.tsx";
import type { Offer } from "../../../page/parts/list.tsx";
import { Badge, capitalised } from "../../../page/parts/states.tsx";
import { parseService } from "../cli/firewall_rules.ts";
import { VERDICT_WORDS } from "../model/rules.ts";
import { uuidOf, vmNames } from "./vm_choice.ts";

const TONES = { allow: "good", drop: "bad", reject: "bad", unknown: "warn" } as const;

export const EXPLAIN: Offer = {
  label: "Explain a connection",
  may: "viewer",
  run() {
    const field = { hint: "A VM or an IP address", suggestions: vmNames(), isRequired: true, isHalf: true };
    showForm({
      title: "Explain a connection",
      action: "Explain",
      skipsDryRun: true,
      initial: { from: "", to: "", service: "" },
      fields: () => [
        { key: "from", label: "Source", ...field },
        { key: "to", label: "Destination", ...field },
        { key: "service", label: "Service", hint: "Such as tcp:443, udp:53 or icmp", isRequired: true },
      ],
      plan(values) {
        const end = (key: "from" | "to"): string =>
          parsed(values, key, (text) => family(text) !== 0 ? text : uuidOf(text)) ?? "";
        return {
          call: call("GET /firewall-explanation", {
            query: { from: end("from"), to: end("to"), ...parseService(values.service) },
          }),
          words: ["firewall", "explain", values.from, values.to, values.service],
          effects: ["The hosts are asked for the rules in force. No packet is sent."],
          done: "",
        };
      },
      after: ({ result }, { from, to, service }) => showPaths(`${from} to ${to}, ${service}`, result),
    });
  },
};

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
              <p>{reason}</p>
              <Badge tone={TONES[verdict]} text={capitalised(VERDICT_WORDS[verdict])} />
            </li>
          ))}
        </ul>
      </section>
    )),
  );
}
