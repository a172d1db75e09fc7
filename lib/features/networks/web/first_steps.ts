// SPDX-License-Identifier: GPL-2.0-or-later
import { nameList } from "../../../cli/output/human.ts";
import { problemsOfObject } from "../../../client/object_problems.ts";
import { ask } from "../../../page/live/api.ts";
import { cluster } from "../../../page/live/store.ts";
import type { FirstStep } from "../../../page/parts/feature.ts";
import { addFirstNetwork } from "./networks.tsx";

const FAULTS: readonly string[] = ["network_failed", "network_blocked"];

export const STEPS: readonly FirstStep[] = [{
  id: "network",
  title: "Give VMs a network",
  async check(signal) {
    const { items } = await ask("GET /networks", { signal });
    const problems = items.length > 0 ? (await ask("GET /problems", { signal })).items : [];
    const working = items.filter(({ name }) =>
      !problemsOfObject(problems, `networks/${name}`)?.some(({ code }) => FAULTS.includes(code))
    );
    if (working.length > 0) return { isDone: true, text: `VMs can use ${nameList(working)}.` };
    if (items.length > 0) {
      return {
        isDone: false,
        text: `VMs cannot use ${nameList(items)} now.`,
        link: ["Show why", "/ui/networks"],
      };
    }
    if (cluster.vms.values().some(({ addresses }) => !!addresses?.length)) {
      return { isDone: true, text: "Your VMs use networks of the hosts." };
    }
    return {
      isDone: false,
      text: "A private network that reaches the internet, or a bridge to your LAN.",
      offers: [{ label: "Add network", may: "admin", run: addFirstNetwork }],
    };
  },
}];
